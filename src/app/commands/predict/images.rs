//! Prints, sorts and lists the answers for photos.

use std::{
    mem,
    path::{Path, PathBuf},
};

use super::{
    answers::Answers, arrays::Arrays, destination::Destination, photo_list::PhotoList,
    sorting::Sorting,
};
use crate::{
    app::cli::PredictArgs,
    env::Cancelled,
    model::{
        PredictError,
        bulk::{Answer, Inference, PhotoSink, PhotoSources, Session},
    },
    text::shown_path,
};

struct Outputs<'a> {
    inference: &'a Inference,
    answers: &'a mut Answers,
    sorting: Option<&'a mut Sorting>,
    arrays: &'a mut Arrays,
    has_inverted: bool,
    table: Option<PhotoList>,
}

/// Prints each prediction, and returns the table for `--out` if there is any.
pub(super) fn answer(
    session: &Session<'_>,
    args: &PredictArgs,
    answers: &mut Answers,
    sorting: Option<&mut Sorting>,
    arrays: &mut Arrays,
) -> Result<Option<PhotoList>, Cancelled> {
    let table =
        Destination::of(args).map(|out| PhotoList::new(out, answers.form(), args.top.is_some()));
    let mut outputs = Outputs {
        inference: session.inference(),
        answers,
        sorting,
        arrays,
        has_inverted: false,
        table,
    };
    session.answer_photos(&PhotoSources::list(&args.files), &mut outputs)?;
    Ok(outputs.table)
}

impl PhotoSink for Outputs<'_> {
    fn on_answer(
        &mut self,
        path: PathBuf,
        file: &[u8],
        Answer { prediction, is_inverted, embedding }: Answer,
    ) {
        let name = shown_path(&path);
        if is_inverted && !mem::replace(&mut self.has_inverted, true) {
            let background = self.inference.model().spec.background();
            let [learnt, opposite] = background.in_words().unwrap_or_default();
            self.answers.complain(&format!(
                "note: {name} is {opposite}, and this model learnt {learnt}: it is inverted, as are all like it"
            ));
        }
        self.answers.print_photo(&name, &prediction);
        self.arrays.add((&prediction).into(), &embedding);
        if let Some(sorting) = &mut self.sorting {
            sorting.place(&path, file, &prediction);
        }

        let Some(table) = &mut self.table else { return };
        let is_unfamiliar =
            self.inference.has_detector().then_some(prediction.is_out_of_distribution);
        table.add(&name, self.answers.form(), (&prediction).into(), is_unfamiliar);
    }

    fn on_failure(&mut self, path: PathBuf, error: PredictError) {
        let name = shown_path(&path);
        let reason = error.to_string();
        self.answers.fail(&name, &reason);
        self.arrays.add_unanswered();
        if let Some(table) = &mut self.table {
            table.add_error(&name, &reason);
        }
    }

    fn on_remark(&mut self, remark: &str) {
        self.answers.remark(remark);
    }

    fn needs_files(&self) -> bool {
        self.sorting.is_some()
    }

    fn skips(&self, path: &Path, file: &[u8]) -> bool {
        self.sorting.as_ref().is_some_and(|sorting| sorting.skips(path, file))
    }

    fn on_skipped(&mut self, path: &Path, file: &[u8]) {
        if let Some(sorting) = &mut self.sorting {
            sorting.count_if_sorted(path, file);
        }
    }

    fn is_closed(&self) -> bool {
        self.sorting.as_ref().is_some_and(|sorting| sorting.has_failed())
    }
}

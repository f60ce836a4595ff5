//! Prints, sorts and lists the answers for photos.
//!
//! Rule: the file of `--out` is replaced only by a complete table. Until then, each answer goes to a file beside it.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    mem,
    path::{Path, PathBuf},
};

use ffp2p_files::output_file;

use super::{answers::Answers, sorting::Sorting};
use crate::{
    app::cli::PredictArgs,
    data::Spreadsheet,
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
    has_inverted: bool,
    table: Option<PhotoTable>,
}

/// Prints each prediction, and returns the table for `--out` if there is any.
pub(super) fn answer(
    session: &Session<'_>,
    args: &PredictArgs,
    answers: &mut Answers,
    sorting: Option<&mut Sorting>,
) -> Result<Option<PhotoTable>, Cancelled> {
    let table = args
        .out
        .as_ref()
        .map(|out| PhotoTable::new(out, answers.form().columns(), args.top.is_some()));
    let mut outputs =
        Outputs { inference: session.inference(), answers, sorting, has_inverted: false, table };
    session.answer_photos(&PhotoSources::list(&args.files), &mut outputs)?;
    Ok(outputs.table)
}

impl PhotoSink for Outputs<'_> {
    fn on_answer(
        &mut self,
        path: PathBuf,
        file: &[u8],
        Answer { prediction, is_inverted }: Answer,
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
        if let Some(sorting) = &mut self.sorting {
            sorting.place(&path, file, &prediction);
        }

        let Some(table) = &mut self.table else { return };
        let is_unfamiliar =
            self.inference.has_detector().then_some(prediction.is_out_of_distribution);
        table.add(
            &name,
            self.answers.form().cells((&prediction.probabilities).into(), false),
            is_unfamiliar,
        );
    }

    fn on_failure(&mut self, path: PathBuf, error: PredictError) {
        let name = shown_path(&path);
        let reason = error.to_string();
        self.answers.fail(&name, &reason);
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

/// The file of `predict --out` for photos.
pub(super) struct PhotoTable {
    /// Without `--top`, the table has only the columns that scripts expect.
    marks_unfamiliar: bool,
    header: Vec<String>,
    /// The row of a file without an answer has one more cell, its error.
    rows: Vec<Vec<String>>,
    unfinished_path: PathBuf,
    /// The file that is made for the first answer. Whether it can be written matters only after an interruption.
    unfinished: Option<io::Result<File>>,
}

impl PhotoTable {
    fn new(out: &Path, columns: Vec<String>, marks_unfamiliar: bool) -> Self {
        let names = ["file".to_owned()].into_iter().chain(columns);
        let header = names.chain(marks_unfamiliar.then(|| "unfamiliar".to_owned())).collect();
        Self {
            marks_unfamiliar,
            header,
            rows: Vec::new(),
            unfinished_path: out.with_extension("unfinished.csv"),
            unfinished: None,
        }
    }

    /// `is_unfamiliar` is `None` if the model cannot tell.
    fn add(&mut self, name: &str, answer: Vec<String>, is_unfamiliar: Option<bool>) {
        let mut cells = vec![Spreadsheet::text(name).into_owned()];
        cells.extend(answer);
        if self.marks_unfamiliar {
            cells.push(is_unfamiliar.map(|flag| flag.to_string()).unwrap_or_default());
        }
        let mut row = Spreadsheet::continued(b',');
        row.row(&cells);
        let unfinished = self.unfinished.take().unwrap_or_else(|| self.begin_unfinished());
        self.unfinished =
            Some(unfinished.and_then(|mut file| file.write_all(&row.finish()).map(|()| file)));
        self.rows.push(cells);
    }

    fn begin_unfinished(&self) -> io::Result<File> {
        let mut start = Spreadsheet::new(b',');
        start.row(&self.header);
        output_file::replace(&self.unfinished_path, &start.finish())?;
        File::options().append(true).open(&self.unfinished_path)
    }

    fn add_error(&mut self, name: &str, reason: &str) {
        let mut cells = vec![Spreadsheet::text(name).into_owned()];
        cells.resize(self.header.len(), String::new());
        cells.push(Spreadsheet::text(reason).into_owned());
        self.rows.push(cells);
    }

    pub(super) fn finish(mut self, out: &Path) -> io::Result<()> {
        if self.rows.iter().any(|row| row.len() > self.header.len()) {
            self.header.push("error".to_owned());
        }
        let mut table = Spreadsheet::new(b',');
        table.row(&self.header);
        for mut row in self.rows {
            row.resize(self.header.len(), String::new());
            table.row(row);
        }
        output_file::replace(out, &table.finish())?;
        drop(self.unfinished);
        // There may be none.
        let _ = fs::remove_file(&self.unfinished_path);
        Ok(())
    }
}

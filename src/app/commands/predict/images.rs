//! Classifies image files, folders and archives.

use std::{
    fs::File,
    io::{self, Read as _},
    mem,
    path::{Path, PathBuf},
};

use super::{answers::Answers, photo_table::PhotoTable, sorting::Sorting};
use crate::{
    app::{
        cli::PredictArgs,
        view::{self, complain},
    },
    data::{self, ImageFlaw},
    ff::Workers as _,
    model::{DecodedImage, ImageClassifier, Model},
    system::pool::Pool,
    text::shown_path,
};

/// Small enough that the first results appear quickly.
const BATCH_SIZE: usize = 64;

/// A sorting keeps the files of a batch in memory, and an interruption loses its answers.
const SLOW_PER_THREAD: usize = 4;
const MAX_BATCH_BYTES: usize = 256 << 20;

/// One byte over the limit, so that an oversized file is detected.
const MAX_BYTES: u64 = data::MAX_FILE + 1;

/// The batch being collected.
struct Queue<'a> {
    model: &'a Model,
    classifier: &'a ImageClassifier<'a>,
    pool: &'a Pool,
    answers: &'a mut Answers,
    sorting: Option<&'a mut Sorting>,
    /// The path of each image, and its bytes if it is to be sorted.
    files: Vec<(PathBuf, Vec<u8>)>,
    images: Vec<DecodedImage>,
    has_inverted: bool,
    table: Option<PhotoTable>,
}

/// Prints each prediction, and returns the table for `--out` if there is any.
pub(super) fn answer(
    model: &Model,
    classifier: &ImageClassifier<'_>,
    args: &PredictArgs,
    pool: &Pool,
    answers: &mut Answers,
    sorting: Option<&mut Sorting>,
) -> Option<PhotoTable> {
    let table =
        args.out.as_ref().map(|out| PhotoTable::new(out, answers.top(), args.top.is_some()));
    let mut queue = Queue {
        model,
        classifier,
        pool,
        answers,
        sorting,
        files: Vec::new(),
        images: Vec::new(),
        has_inverted: false,
        table,
    };
    for path in &args.files {
        let name = shown_path(path);
        match data::images_below(path, &mut |path, bytes| queue.push(path, bytes)) {
            Some(Ok(None)) => {}
            Some(Ok(Some(remark))) => {
                queue.flush();
                queue.report(|_| view::remark(&format!("{name}: {remark}")));
            }
            Some(Err(error)) => queue.fail(&name, &error.to_string()),
            None => match content(path) {
                Ok(bytes) => queue.push(path.clone(), Ok(&bytes)),
                Err(error) => queue.fail(&name, &format!("{name}: {error}")),
            },
        }
    }
    queue.flush();
    queue.table
}

impl Queue<'_> {
    fn push(&mut self, path: PathBuf, bytes: Result<&[u8], ImageFlaw>) {
        let name = shown_path(&path);
        let mut file = Vec::new();
        if let (Some(sorting), Ok(bytes)) = (&mut self.sorting, &bytes) {
            if sorting.skips(&path, bytes) {
                return;
            }
            file = bytes.to_vec();
        }
        let (image, is_inverted) = match bytes.and_then(|bytes| self.classifier.decode(bytes)) {
            Ok(decoded) => decoded,
            Err(flaw) => return self.fail(&name, &format!("{name} {flaw}")),
        };
        if is_inverted && !mem::replace(&mut self.has_inverted, true) {
            let [learnt, opposite] = self.model.spec.background().in_words().unwrap_or_default();
            let note = format!(
                "note: {name} is {opposite}, and this model learnt {learnt}: it is inverted, as are all like it"
            );
            self.report(|_| complain(&note));
        }
        self.files.push((path, file));
        self.images.push(image);
        if self.is_full() {
            self.flush();
        }
    }

    fn is_full(&self) -> bool {
        let bytes: usize = self.files.iter().map(|(_, file)| file.len()).sum();
        let is_slow = self.sorting.is_some() || self.model.spec.form.frame().is_some();
        let most =
            if is_slow { BATCH_SIZE.min(SLOW_PER_THREAD * self.pool.count()) } else { BATCH_SIZE };
        self.files.len() >= most || bytes >= MAX_BATCH_BYTES
    }

    fn report(&mut self, print: impl FnOnce(&mut Answers)) {
        match &self.sorting {
            Some(sorting) => sorting.above_progress(|| print(self.answers)),
            None => print(self.answers),
        }
    }

    /// Flushes first, so that the output keeps the order of the files.
    fn fail(&mut self, name: &str, reason: &str) {
        self.flush();
        self.report(|answers| answers.fail(name, reason));
        self.table.iter_mut().for_each(|table| table.add_error(name, reason));
    }

    fn flush(&mut self) {
        let found = self.classifier.predict(mem::take(&mut self.images), self.pool);
        for ((path, file), prediction) in self.files.drain(..).zip(found) {
            let name = shown_path(&path);
            self.answers.print_photo(&name, &prediction);
            self.sorting.iter_mut().for_each(|sorting| sorting.place(&path, &file, &prediction));
            let Some(table) = &mut self.table else { continue };
            let is_unfamiliar =
                self.classifier.has_detector().then_some(prediction.is_out_of_distribution);
            table.add(
                &name,
                &self.answers.ranked((&prediction.probabilities).into()),
                is_unfamiliar,
            );
        }
    }
}

pub(super) fn content(file: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if file == Path::new("-") {
        io::stdin().lock().take(MAX_BYTES).read_to_end(&mut bytes)?;
    } else {
        File::open(file)?.take(MAX_BYTES).read_to_end(&mut bytes)?;
    }
    Ok(bytes)
}

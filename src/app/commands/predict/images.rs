//! Classifies image files, folders and archives.

use std::{
    fs::File,
    io::{self, Read as _},
    mem,
    path::{Path, PathBuf},
};

use super::{answers::Answers, sorting::Sorting};
use crate::{
    app::view::complain,
    data::{self, ImageFlaw, Spreadsheet},
    ff::Workers as _,
    model::{ImageReader, Model, Prediction},
    system::pool::Pool,
    text::shown_path,
};

/// Small enough that the first results appear quickly.
const BATCH_SIZE: usize = 64;

/// A sorting keeps the files of a batch in memory, and shows its progress after each.
const SORTED_PER_THREAD: usize = 4;
const MAX_BATCH_BYTES: usize = 256 << 20;

/// One byte over the limit, so that an oversized file is detected.
const MAX_BYTES: u64 = data::MAX_FILE + 1;

/// The batch being collected.
struct Queue<'a> {
    model: &'a Model,
    reader: &'a ImageReader,
    pool: &'a Pool,
    answers: &'a mut Answers,
    sorting: Option<&'a mut Sorting>,
    /// The name of each image, and its bytes if it is to be sorted.
    files: Vec<(String, Vec<u8>)>,
    pixels: Vec<Vec<u8>>,
    has_inverted: bool,
    table: Option<Spreadsheet>,
}

/// Prints each prediction, and returns them all as CSV if there are any.
pub(super) fn answer(
    model: &Model,
    reader: &ImageReader,
    paths: &[PathBuf],
    pool: &Pool,
    answers: &mut Answers,
    sorting: Option<&mut Sorting>,
) -> Option<Vec<u8>> {
    let mut queue = Queue {
        model,
        reader,
        pool,
        answers,
        sorting,
        files: Vec::new(),
        pixels: Vec::new(),
        has_inverted: false,
        table: None,
    };
    for path in paths {
        let name = shown_path(path);
        match data::images_below(path, &mut |name, bytes| queue.push(name, bytes)) {
            Some(Ok(None)) => {}
            Some(Ok(Some(remark))) => {
                queue.flush();
                queue.report(|_| complain(&format!("note: {name}: {remark}")));
            }
            Some(Err(error)) => queue.fail(&name, &error.to_string()),
            None => match content(path) {
                Ok(bytes) => queue.push(name, Ok(&bytes)),
                Err(error) => queue.fail(&name, &format!("{name}: {error}")),
            },
        }
    }
    queue.flush();
    queue.table.map(Spreadsheet::finish)
}

impl Queue<'_> {
    fn push(&mut self, name: String, bytes: Result<&[u8], ImageFlaw>) {
        let mut file = Vec::new();
        if let (Some(sorting), Ok(bytes)) = (&mut self.sorting, &bytes) {
            if sorting.skips(&name, bytes) {
                return;
            }
            file = bytes.to_vec();
        }
        let (image, is_inverted) = match bytes.and_then(|bytes| self.reader.decode(bytes)) {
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
        self.files.push((name, file));
        self.pixels.push(image);
        if self.is_full() {
            self.flush();
        }
    }

    fn is_full(&self) -> bool {
        let bytes: usize = self.files.iter().map(|(_, file)| file.len()).sum();
        let most = match self.sorting {
            Some(_) => BATCH_SIZE.min(SORTED_PER_THREAD * self.pool.count()),
            None => BATCH_SIZE,
        };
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
    }

    fn flush(&mut self) {
        let samples = self.reader.samples(&mem::take(&mut self.pixels), self.pool);
        let found = self.model.probabilities(&samples, self.pool);
        for (at, ((name, file), row)) in self.files.drain(..).zip(found.rows()).enumerate() {
            let prediction = Prediction {
                is_out_of_distribution: self.reader.is_out_of_distribution(samples.row(at)),
                ..self.model.prediction(row.to_vec())
            };
            self.answers.print_photo(&name, &prediction);
            self.sorting.iter_mut().for_each(|sorting| sorting.place(&name, &file, &prediction));
            let table = self.table.get_or_insert_with(|| {
                let mut table = Spreadsheet::new(b',');
                table.row(["file"].into_iter().chain(Spreadsheet::ANSWER));
                table
            });
            let answer = Spreadsheet::answer(&prediction.class, prediction.confidence());
            table.row([Spreadsheet::text(&name).into_owned()].into_iter().chain(answer));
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

//! Classifies image files, folders and archives.

use std::{
    fs::File,
    io::{self, Read as _},
    mem,
    path::{Path, PathBuf},
};

use super::answers::Answers;
use crate::{
    app::view::complain,
    data::{self, ImageFlaw, Spreadsheet},
    model::{ImageReader, Model, UNLIKE},
    system::pool::Pool,
    text::shown_path,
};

/// Small enough that the first results appear quickly.
const BATCH_SIZE: usize = 64;

/// One byte over the limit, so that an oversized file is detected.
const MAX_BYTES: u64 = data::MAX_FILE + 1;

/// The batch being collected.
struct Queue<'a> {
    model: &'a Model,
    reader: &'a ImageReader,
    pool: &'a Pool,
    answers: &'a mut Answers,
    names: Vec<String>,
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
) -> Option<Vec<u8>> {
    let names = Vec::new();
    let pixels = Vec::new();
    let mut queue =
        Queue { model, reader, pool, answers, names, pixels, has_inverted: false, table: None };
    for path in paths {
        let name = shown_path(path);
        match data::images_below(path, &mut |name, bytes| queue.push(name, bytes)) {
            Some(Ok(None)) => {}
            Some(Ok(Some(remark))) => {
                queue.flush();
                complain(&format!("note: {name}: {remark}"));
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
        let (image, is_inverted) = match bytes.and_then(|bytes| self.reader.decode(bytes)) {
            Ok(decoded) => decoded,
            Err(flaw) => return self.fail(&name, &format!("{name} {flaw}")),
        };
        if is_inverted && !mem::replace(&mut self.has_inverted, true) {
            let [learnt, opposite] = self.model.spec.background().in_words().unwrap_or_default();
            complain(&format!(
                "note: {name} is {opposite}, and this model learnt {learnt}: it is inverted, as are all like it"
            ));
        }
        self.names.push(name);
        self.pixels.push(image);
        if self.names.len() == BATCH_SIZE {
            self.flush();
        }
    }

    /// Flushes first, so that the output keeps the order of the files.
    fn fail(&mut self, name: &str, reason: &str) {
        self.flush();
        self.answers.fail(name, reason);
    }

    fn flush(&mut self) {
        let samples = self.reader.samples(&mem::take(&mut self.pixels), self.pool);
        let found = self.model.probabilities(&samples, self.pool);
        for (at, (name, row)) in self.names.drain(..).zip(found.rows()).enumerate() {
            let note = self.reader.is_out_of_distribution(samples.row(at)).then_some(UNLIKE);
            self.answers.print(&name, row, None, note);
            let table = self.table.get_or_insert_with(|| {
                let mut table = Spreadsheet::new(b',');
                table.row(["file"].into_iter().chain(Spreadsheet::ANSWER));
                table
            });
            let (class, probability) = self.answers.ranked(row)[0];
            table.row(
                [Spreadsheet::text(&name).into_owned()]
                    .into_iter()
                    .chain(Spreadsheet::answer(class, probability)),
            );
        }
    }
}

fn content(file: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if file == Path::new("-") {
        io::stdin().lock().take(MAX_BYTES).read_to_end(&mut bytes)?;
    } else {
        File::open(file)?.take(MAX_BYTES).read_to_end(&mut bytes)?;
    }
    Ok(bytes)
}

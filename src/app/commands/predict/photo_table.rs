//! The file of `predict --out` for photos.
//!
//! Rule: the named file is replaced only by a complete table. Until then, each answer goes to a file beside it.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use ffp2p_files::output_file;

use crate::data::Spreadsheet;

pub(super) struct PhotoTable {
    /// Without `--top`, it has only the columns that scripts expect.
    marks_unfamiliar: bool,
    content: Vec<u8>,
    unfinished_path: PathBuf,
    /// `None` if it cannot be written, which matters only after an interruption.
    unfinished: Option<File>,
}

impl PhotoTable {
    pub(super) fn new(out: &Path, top: usize, marks_unfamiliar: bool) -> Self {
        let mut header = Spreadsheet::new(b',');
        let names = ["file".to_owned()].into_iter().chain(Spreadsheet::answer_names(top));
        header.row(names.chain(marks_unfamiliar.then(|| "unfamiliar".to_owned())));
        let content = header.finish();
        let unfinished_path = out.with_extension("unfinished.csv");
        let unfinished = output_file::replace(&unfinished_path, &content)
            .and_then(|()| File::options().append(true).open(&unfinished_path))
            .ok();
        Self { marks_unfamiliar, content, unfinished_path, unfinished }
    }

    /// `is_unfamiliar` is `None` if the model cannot tell.
    pub(super) fn add(&mut self, name: &str, ranked: &[(&str, f32)], is_unfamiliar: Option<bool>) {
        let mut cells = vec![Spreadsheet::text(name).into_owned()];
        cells.extend(ranked.iter().flat_map(|(class, share)| Spreadsheet::answer(class, *share)));
        if self.marks_unfamiliar {
            cells.push(is_unfamiliar.map(|flag| flag.to_string()).unwrap_or_default());
        }
        let mut row = Spreadsheet::continued(b',');
        row.row(cells);
        let row = row.finish();
        self.unfinished.take_if(|file| file.write_all(&row).is_err());
        self.content.extend(row);
    }

    pub(super) fn finish(self, out: &Path) -> io::Result<()> {
        output_file::replace(out, &self.content)?;
        drop(self.unfinished);
        // There may be none.
        let _ = fs::remove_file(&self.unfinished_path);
        Ok(())
    }
}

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
    header: Vec<String>,
    /// The row of a file without an answer has one more cell, its error.
    rows: Vec<Vec<String>>,
    unfinished_path: PathBuf,
    /// It is made for the first answer. Whether it can be written matters only after an interruption.
    unfinished: Option<io::Result<File>>,
}

impl PhotoTable {
    pub(super) fn new(out: &Path, columns: Vec<String>, marks_unfamiliar: bool) -> Self {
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
    pub(super) fn add(&mut self, name: &str, answer: Vec<String>, is_unfamiliar: Option<bool>) {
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

    pub(super) fn add_error(&mut self, name: &str, reason: &str) {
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

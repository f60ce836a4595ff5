//! The answers for photos, in the format that `--out` names.

use std::{
    fs::File,
    io::{self, Seek as _},
    path::PathBuf,
};

use ffp2p_files::atomic_file::folder_of;

use super::{destination::Destination, photo_table::PhotoTable};
use crate::{
    app::view::StandardOutput,
    data::{CellType, ParquetWriter},
    env::Env,
    model::{AnswerForm, Outputs},
    store::outputs::{Content, write},
};

pub(super) enum PhotoList {
    /// Without a path, it goes to standard output.
    Csv(Option<PathBuf>, PhotoTable),
    Parquet(Box<ParquetList>),
}

/// Its columns are fixed before the first photo, so it always has `unfamiliar` and `error`.
pub(super) struct ParquetList {
    path: PathBuf,
    columns: usize,
    /// The rows so far in a temporary file, or the first error.
    unfinished: io::Result<ParquetWriter<File>>,
}

impl ParquetList {
    fn add(&mut self, cells: Vec<String>) {
        if let Ok(file) = &mut self.unfinished
            && let Err(error) = file.row(cells)
        {
            self.unfinished = Err(error);
        }
    }
}

impl PhotoList {
    pub(super) fn new(out: Destination<'_>, form: &AnswerForm, marks_unfamiliar: bool) -> Self {
        let Destination::Parquet(path) = out else {
            let table = PhotoTable::new(out.file(), form.columns(), marks_unfamiliar);
            return Self::Csv(out.file().map(PathBuf::from), table);
        };

        let mut columns = vec![("file".to_owned(), CellType::Text)];
        columns.extend(form.typed_columns());
        columns.push(("unfamiliar".to_owned(), CellType::Flag));
        columns.push(("error".to_owned(), CellType::Text));
        let unfinished = tempfile::tempfile_in(folder_of(path))
            .and_then(|file| ParquetWriter::new(file, None, &columns));
        Self::Parquet(ParquetList { path: path.into(), columns: columns.len(), unfinished }.into())
    }

    /// `is_unfamiliar` is `None` if the model cannot tell.
    pub(super) fn add(
        &mut self,
        name: &str,
        form: &AnswerForm,
        outputs: Outputs<'_>,
        is_unfamiliar: Option<bool>,
    ) {
        match self {
            Self::Csv(_, table) => table.add(name, form.cells(outputs, false), is_unfamiliar),
            Self::Parquet(list) => {
                let mut cells = vec![name.to_owned()];
                cells.extend(form.exact_cells(outputs));
                cells.extend(is_unfamiliar.map(|flag| flag.to_string()));
                list.add(cells);
            }
        }
    }

    pub(super) fn add_error(&mut self, name: &str, reason: &str) {
        match self {
            Self::Csv(_, table) => table.add_error(name, reason),
            Self::Parquet(list) => {
                let mut cells = vec![name.to_owned()];
                cells.resize(list.columns - 1, String::new());
                cells.push(reason.to_owned());
                list.add(cells);
            }
        }
    }

    pub(super) fn finish(self) -> io::Result<()> {
        match self {
            Self::Csv(Some(path), table) => table.finish(&path),
            Self::Csv(None, mut table) => table.write(StandardOutput),
            Self::Parquet(list) => {
                let mut file = list.unfinished?.finish()?;
                file.rewind()?;
                write(Env::process(), &list.path, Content::Report, |out| {
                    io::copy(&mut file, out).map(drop)
                })
            }
        }
    }
}

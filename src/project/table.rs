//! The table of a project, and its label column.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

use ffp2p_files::atomic_file;
use serde::Serialize;

use super::{
    error::{ProjectError, failed, refused},
    folder::{Project, Settings},
    names::known,
    undo::{Act, CONTENT, record},
};
use crate::{
    data::{Data, DataError, Hints, Reading, Task, TextColumns, column_names, first_rows},
    env::Env,
    text::shown_path,
};

/// A table as training would read it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Table {
    /// The names of its columns.
    pub columns: Vec<String>,
    /// The column that is learnt, if one was chosen or found.
    pub label: Option<String>,
    /// What the label column holds, if that was chosen or found.
    pub task: Option<Task>,
    /// What was read and left out, or why it cannot be trained on with this label.
    pub found: String,
    /// The cells of its first rows.
    pub rows: Vec<Vec<String>>,
}

const SHOWN_ROWS: usize = 5;

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    atomic_file::replace_with(to, |to| io::copy(&mut File::open(from)?, to).map(drop))
}

impl Project {
    pub(super) fn set_table(&self, file: &Path) -> Result<(), ProjectError> {
        if self.classes().iter().any(|class| !class.photos.is_empty()) {
            return refused("this project has photos; make a new project for a table");
        }
        if column_names(file)?.len() < 2 {
            return refused(format!(
                "{}: it has only one column; separate the cells with commas",
                shown_path(file)
            ));
        }

        let settings = self.settings()?;
        let path = self.table_path();
        self.before_change();
        let replaced = path.exists();
        // Earlier steps bring photos back, which cannot be beside a table.
        if replaced || !self.steps().is_empty() {
            let act =
                Act::SetTable { replaced, label: settings.label.clone(), task: settings.task };
            record(Env::process(), self.path(), &act, |step| {
                if replaced { copy(&path, &step.join(CONTENT)) } else { Ok(()) }
            })?;
        }
        self.save_settings(&Settings { label: None, task: None, ..settings })?;
        copy(file, &path).map_err(failed(&path))
    }

    /// Puts an earlier table, or none, in place of the present one.
    pub(super) fn restore_table(
        &self,
        table: Option<PathBuf>,
        label: Option<String>,
        task: Option<Task>,
    ) -> Result<(), ProjectError> {
        self.save_settings(&Settings { label, task, ..self.settings()? })?;
        let path = self.table_path();
        match table {
            Some(table) => atomic_file::rename(table, &path).map_err(failed(&path)),
            None if path.exists() => fs::remove_file(&path).map_err(failed(&path)),
            None => Ok(()),
        }
    }

    /// The table as training reads it: with dates, ramps and free text.
    pub(super) fn read_table(&self) -> Result<Data, DataError> {
        let hints = Hints {
            is_detailed: true,
            text: TextColumns::Detected,
            task: self.task(),
            ..Hints::default()
        };
        self.source().read_with(&Reading::default(), &hints, &mut |_, _| {})
    }

    /// Reads its table; `None` for a project of photos.
    #[must_use]
    pub fn table(&self) -> Option<Table> {
        if !self.has_table() {
            return None;
        }

        let path = self.table_path();
        let columns = column_names(&path).unwrap_or_default();
        let rows = first_rows(&path, SHOWN_ROWS).unwrap_or_default();
        Some(match self.read_table() {
            Ok(data) => {
                let label = data.conventions().label().map(str::to_owned);
                Table {
                    columns,
                    label,
                    task: Some(data.task()),
                    found: data.found().unwrap_or_default(),
                    rows,
                }
            }
            Err(error) => {
                let label = self.settings().ok().and_then(|settings| settings.label);
                Table { columns, label, task: self.task(), found: error.to_string(), rows }
            }
        })
    }

    /// Chooses the column that is learnt. What another column holds is found from its cells.
    ///
    /// # Errors
    /// If the table has no such column.
    pub fn set_label(&self, column: &str) -> Result<(), ProjectError> {
        known("column", column, &column_names(&self.table_path())?)?;
        self.before_change();
        let settings = self.settings()?;
        let task = if settings.label.as_deref() == Some(column) { settings.task } else { None };
        self.save_settings(&Settings { label: Some(column.to_owned()), task, ..settings })
    }

    /// What the label column holds, if the user chose it.
    pub(super) fn task(&self) -> Option<Task> {
        if self.has_table() { self.settings().ok()?.task } else { None }
    }

    /// Chooses what the label column holds.
    pub(crate) fn set_task(&self, task: Task) -> Result<(), ProjectError> {
        let Some(table) = self.table() else {
            return refused("only a table can hold several labels or a number; add one first");
        };
        self.before_change();
        let settings = self.settings()?;
        // The choice is about the column that is shown, and another task might find another one.
        let label = settings.label.clone().or(table.label.filter(|it| table.columns.contains(it)));
        self.save_settings(&Settings { label, task: Some(task), ..settings })
    }
}

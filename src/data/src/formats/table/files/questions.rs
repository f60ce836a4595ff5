//! Finds what `predict` is to answer: a table, or text files.
//!
//! Rule: earlier answers in a folder are never asked about.

use std::path::{Path, PathBuf};

use super::{
    choice::Contents,
    documents::{self, PATH_COLUMN},
};
use crate::{
    column::Column,
    contents::names::Medium,
    error::DataError,
    file_type,
    formats::{
        folder::walk::all_files,
        input::read_file,
        spreadsheet::Spreadsheet,
        table::{
            dialect::{
                Records,
                account::{Reason, Selection},
                parsed::{Expected, MAX_TEXT, Parsed, refused, too_much_text},
            },
            readers::{
                long_file::Threshold,
                table_file::{Table, TableFile},
            },
            sheet::Sheet,
        },
    },
    limits::MAX_FILE,
    source::{hints::Hints, remark::Remark},
    split::TEST_NAMES,
    text::{shown, shown_path},
};

enum Question {
    Table(Box<Sheet>),
    /// A folder, and the path and the text of each file in it.
    Documents(PathBuf, Vec<(String, Option<String>)>),
}

struct Finder<'a> {
    inputs: &'a [Column],
    hints: &'a Hints,
    out: Option<PathBuf>,
    findings: Findings,
}

#[derive(Debug, Default)]
pub(in crate::formats::table) struct Findings {
    pub(in crate::formats::table) remarks: Vec<String>,
    /// The shards that cannot be read.
    pub(in crate::formats::table) failures: Vec<DataError>,
}

/// The rows for a model with these `inputs`, and remarks on the files. Several paths have to be texts.
pub(in crate::formats::table) fn open(
    paths: &[PathBuf],
    out: Option<&Path>,
    inputs: &[Column],
    hints: &Hints,
) -> Result<(Sheet, Findings), DataError> {
    let mut finder = Finder {
        inputs,
        hints,
        out: out.and_then(|out| out.canonicalize().ok()),
        findings: Findings::default(),
    };
    let column = Column::source(inputs);

    let mut root = PathBuf::new();
    let mut records = Records::default();
    let mut are_read = Vec::new();
    for path in paths {
        let (mut folder, files) = match finder.find(path) {
            Ok(Question::Table(sheet)) if paths.len() == 1 => return Ok((*sheet, finder.findings)),
            Ok(Question::Table(_)) => {
                return Err(refused(path, "--out holds one table; run the command once for each"));
            }
            Ok(Question::Documents(folder, files)) => (folder, files),
            Err(error) if paths.len() == 1 || !finder.reads_one_text() => return Err(error),
            Err(error) => {
                finder.findings.remarks.push(error.to_string());
                (PathBuf::new(), vec![(shown_path(path), None)])
            }
        };
        if paths.len() == 1 {
            root = std::mem::take(&mut folder);
        }
        for (name, text) in files {
            are_read.push(text.is_some());
            records.push_changed(
                are_read.len(),
                [&*folder.join(name).to_string_lossy(), &text.unwrap_or_default()].into_iter(),
            );
        }
        if records.text_length() as u64 > MAX_TEXT {
            return Err(too_much_text(path));
        }
    }

    if records.count() == 1 && records.cell(0, 1).contains('\n') {
        finder.findings.remarks.push(format!(
            "read as one text (for one on each line, begin with the line `{}`)",
            shown(column)
        ));
    }

    let samples =
        Selection::from_records(&records, |row| (!are_read[row]).then_some(Reason::Unreadable));
    let parsed = Parsed {
        samples,
        ..Parsed::of_rows(vec![PATH_COLUMN.to_owned(), column.to_owned()], records, b',')
    };
    Ok((Sheet::from_documents(&root, parsed), finder.findings))
}

impl Finder<'_> {
    fn reads_one_text(&self) -> bool {
        Column::texts(self.inputs).next().is_some_and(|text| text.len() == self.inputs.len())
    }

    fn is_output(&self, file: &TableFile) -> bool {
        // Opening each file of an archive would take long, and answers are not written there.
        let Ok(path) = file.path().canonicalize() else { return false };
        Some(path) == self.out
            || file
                .stream(|input| input.fill_buf().is_ok_and(Spreadsheet::has_answers))
                .unwrap_or(false)
    }

    /// A table to test on comes first.
    fn table(&mut self, contents: &Contents<'_>) -> Result<Sheet, DataError> {
        let choice = contents.choose(true)?;
        let expected = Expected::for_questions(self.inputs, self.hints);
        let read = |table: &Table| {
            Sheet::read(table, &expected, self.inputs, Threshold::PREDICTION, &mut |_, _| Ok(()))
        };
        let single = Table::new(TableFile::at_or_piped(contents.path));
        let table = match contents.tree {
            Some(_) => choice.tests.first().unwrap_or(&choice.first),
            None => &single,
        };
        let error = match read(table) {
            Ok(sheet) => return Ok(sheet),
            Err(error) => error,
        };

        // The shards that can be read are still answered.
        let mut sound = None::<Table>;
        let mut failures = Vec::new();
        let shards = if table.shards().len() > 1 { table.shards() } else { &[] };
        for shard in shards {
            let alone = Table::new(shard.clone());
            let checked = read(&alone).and_then(|sheet| sheet.column(Column::source(self.inputs)));
            match (checked, &mut sound) {
                (Err(error), _) => failures.push(error),
                (Ok(_), Some(sound)) => sound.push(shard.clone()),
                (Ok(_), None) => sound = Some(alone),
            }
        }
        self.findings.failures = failures;
        read(&sound.ok_or(error)?)
    }

    fn find(&mut self, path: &Path) -> Result<Question, DataError> {
        let mut contents = Contents::list(path, &Hints::default())?;
        contents.retain(|file| !self.is_output(file));
        let table = self.table(&contents);
        if self.reads_one_text()
            && let Some(documents) = self.documents(&contents, table.as_ref().ok())?
        {
            return Ok(documents);
        }

        let sheet = table?;
        if sheet.file() != path {
            self.findings.remarks.push(format!("read {}", shown_path(sheet.file())));
            self.findings
                .remarks
                .extend(contents.account(&[sheet.file()]).iter().map(Remark::to_string));
        }
        Ok(Question::Table(Box::new(sheet)))
    }

    /// `None` if there are none, or if the `table` is meant.
    fn documents(
        &mut self,
        contents: &Contents<'_>,
        table: Option<&Sheet>,
    ) -> Result<Option<Question>, DataError> {
        let path = contents.path;
        let table = table
            .filter(|sheet| sheet.find(Column::source(self.inputs)).is_some() && sheet.rows() > 0);
        let Some(tree) = &contents.tree else {
            let name = path.file_name().unwrap_or_default();
            // The name of the column may also be a word of a text.
            let is_table = table.is_some_and(|sheet| {
                sheet.begins_with_header() && !matches!(sheet.separator(), Some(b' ' | b':'))
            });
            if is_table
                || !path.is_file()
                || !Medium::AllTexts.takes(name.as_encoded_bytes())
                || file_type::has_files(path)
            {
                return Ok(None);
            }
            let text = read_file(path, MAX_FILE)?.and_then(|bytes| documents::decode(&bytes));
            return Ok(Some(Question::Documents(
                path.with_file_name(""),
                vec![(name.to_string_lossy().into_owned(), text)],
            )));
        };

        let tree = tree.with_medium(Medium::AllTexts);
        let (mut files, mut left) = all_files(&tree)?;
        for _ in files.extract_if(.., |file| {
            self.is_output(&TableFile::within(path, &file.name, &file.location))
        }) {
            left.count("with earlier answers");
        }

        let has_texts = files.iter().any(|file| Medium::Texts.takes(file.file_name()));
        let has_table = contents.sure_table().is_some();
        if files.is_empty()
            || (has_table && (!has_texts || (table.is_some() && contents.has_table(&TEST_NAMES))))
        {
            return Ok(None);
        }

        if has_table && let Some(table) = table {
            return Err(refused(
                path,
                format!(
                    "it has both text files and the table {}; name that table, or the text files",
                    shown_path(table.file())
                ),
            ));
        }

        self.findings
            .remarks
            .extend(tree.remarks().iter().map(Remark::to_string).chain(left.remark()));
        let texts = documents::read(&tree, &Vec::from_iter(&files))?;
        let names = files.iter().map(|file| file.path().into_owned());
        Ok(Some(Question::Documents(path.to_owned(), names.zip(texts).collect())))
    }
}

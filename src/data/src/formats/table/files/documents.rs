//! Text files as a table: a row for each, with its path, its content and its label.
//!
//! Rule: their classes and splits are found as those of photos are.

use std::{collections::BTreeMap, path::Path};

use super::choice::Contents;
use crate::{
    contents::names::Medium,
    error::{DataError, unreadable},
    file_type,
    formats::{
        folder::{
            inventory,
            listing::{Inventory, ListedFile},
        },
        spreadsheet::Spreadsheet,
        table::{
            dialect::{
                Records, encoding,
                parsed::{ColumnType, MAX_TEXT, Parsed, refused, too_much_text},
            },
            rows::{LabelledRows, RowFilter, Unused},
            sheet::Sheet,
            targets::TargetColumns,
        },
        tree::FileTree,
    },
    label::{collector::TargetForm, joined::Joining},
    limits::memory,
    source::{choices::GroupBy, hints::Hints, remark::Remark},
    split::{TEST_NAMES, TRAIN_NAMES},
    store::texts::Texts,
    summary::listed_names,
    text::{composed, shown},
};

/// Enough for [`Texts::start_of`] in any encoding.
const READ_BYTES: usize = 128 << 10;

/// Beside a file that may be the table, fewer documents are taken for notes on it.
const MANY: usize = 10;

pub(super) const PATH_COLUMN: &str = "id";
const LABEL_COLUMN: usize = 2;
const DEFAULT_LABEL: &str = "label";

pub(super) struct Documents {
    pub(super) train: Sheet,
    pub(super) test: Option<Sheet>,
    /// How their list writes the targets, unless those are classes.
    pub(super) form: Option<TargetForm>,
    pub(super) remarks: Vec<Remark>,
}

/// The text files with their labels; `None` if a table is the set instead. `named` is a column of a list of labels.
pub(super) fn labelled(
    contents: &Contents<'_>,
    named: Option<&str>,
    test_only: bool,
    hints: &Hints,
) -> Result<Option<Documents>, DataError> {
    let texts =
        Vec::from_iter(contents.files.iter().filter(|file| Medium::Texts.takes(file.file_name())));
    let table = if hints.labels.is_none() { contents.sure_table() } else { None };
    let are_many = texts.len() >= MANY || hints.labels.is_some();
    let are_nested = texts.len() > 2 && texts.iter().all(|file| file.name.contains(&b'/'));
    let may_be_set = are_many || (table.is_none() && are_nested);
    if !may_be_set || texts.is_empty() {
        return Ok(None);
    }

    let Some(tree) = &contents.tree else { return Ok(None) };
    let tree = tree.with_medium(Medium::Texts);
    let label = named.or(hints.label.as_deref()).filter(|name| *name != DEFAULT_LABEL);
    let is_in_list = named.is_some() || contents.sure_table().is_some();
    let hints =
        &Hints { label: if is_in_list { label.map(str::to_owned) } else { None }, ..hints.clone() };
    let has_split_table = contents.has_table(&TRAIN_NAMES) || contents.has_table(&TEST_NAMES);
    let set = match (inventory(&tree, test_only, hints), table) {
        (Ok(set), None) => set,
        (Ok(set), Some(_)) if set.is_listed => set,
        (Ok(_), Some(table)) if !has_split_table => {
            return Err(tree.choice_error(format!("the samples may be the rows of {} or the text files; name that table, or give --labels folders", shown(table))));
        }
        (Err(DataError::Layout { reason, .. }), None) if are_many => {
            return Err(tree.choice_error(format!(
                "{reason}; a set of texts is a folder for each class, or has a list of labels"
            )));
        }
        (Err(error), None) if are_many => return Err(error),
        (Err(error @ DataError::Table { .. }), Some(_))
            if label.is_none() && !has_split_table && hints.expects_classes() =>
        {
            return Err(error);
        }
        _ => return Ok(None),
    };
    into_sheets(contents, &tree, set, label.unwrap_or(DEFAULT_LABEL), hints).map(Some)
}

fn into_sheets(
    contents: &Contents<'_>,
    tree: &FileTree,
    mut set: Inventory,
    label: &str,
    hints: &Hints,
) -> Result<Documents, DataError> {
    let paths = BTreeMap::from_iter(contents.files.iter().map(|file| (&file.location, file)));
    let files = Vec::from_iter(set.splits.iter().flatten());
    let group_by = hints.group_by.as_ref().filter(|group_by| **group_by != GroupBy::None);
    let listed = set.columns.iter().find(|column| group_by.is_some() || column.is_subject);
    let group_name = listed
        .map(|column| column.name.as_str())
        .or((group_by == Some(&GroupBy::Folder)).then_some("folder"));

    let mut splits = [Records::default(), Records::default()];
    let mut unread = Vec::new();
    for (at, (file, text)) in files.iter().zip(read(tree, &files)?).enumerate() {
        let path = paths.get(&file.location).unwrap_or(file).path();
        let Some(text) = text else {
            set.left.count("not readable as text");
            unread.push(path.into_owned());
            continue;
        };
        let group = group_name.map(|_| match listed {
            Some(column) => column.cells[at].as_deref().unwrap_or_default(),
            None => path.rsplit_once('/').map_or("", |(folder, _)| folder),
        });
        let records = &mut splits[usize::from(at >= set.splits[0].len())];
        records.push_row(
            records.count() + 1,
            [&*path, &text, &composed(&set.classes[file.class])].into_iter().chain(group),
        );
    }

    let form = set.target.as_ref().map(|target| target.form.clone());
    let number = set.target.as_ref().filter(|target| target.form == TargetForm::Number);
    // The first two columns have their names already.
    let own_name =
        number.map(|target| &*target.column).filter(|name| ![PATH_COLUMN, "text"].contains(name));
    let label = own_name.unwrap_or(label);
    let header = Vec::from_iter(
        [PATH_COLUMN, "text", label].into_iter().chain(group_name).map(str::to_owned),
    );
    let [train, test] = splits.map(|records| {
        let mut parsed = Parsed::of_rows(header.clone(), records, b',');
        parsed.types.extend(number.map(|_| (LABEL_COLUMN, ColumnType::Number)));
        Sheet::from_documents(tree.path(), parsed)
    });
    let mut remarks = vec![Remark::Other("each text file is a row".to_owned())];
    remarks.extend(set.all_remarks());
    if !unread.is_empty() {
        remarks.push(Remark::Other(format!("not readable as text: {}", listed_names(&unread))));
    }
    Ok(Documents { train, test: (test.rows() > 0).then_some(test), form, remarks })
}

pub(super) fn rows(
    sheet: Sheet,
    form: Option<&TargetForm>,
    hints: &Hints,
) -> Result<LabelledRows, DataError> {
    // However the list writes its labels, a cell here has them as JSON.
    let form = form.map(|form| match form {
        TargetForm::Number => TargetForm::Number,
        TargetForm::Joined(_) | TargetForm::Flags(_) => TargetForm::Joined(Joining::default()),
    });
    let targets = form.map(|form| TargetColumns { form, columns: vec![LABEL_COLUMN] });
    let filter = RowFilter { marks: Vec::new(), split: None, targets };
    LabelledRows::new(sheet, LABEL_COLUMN, filter, Unused::from([(0, "it names the files")]), hints)
}

/// The text files of a folder as one CSV file, with remarks on the other files.
///
/// # Errors
/// If they have no labels.
pub fn documents_as_csv(path: &Path) -> Result<(Vec<u8>, Vec<String>), DataError> {
    let hints = &Hints::default();
    let Documents { train, test, remarks, .. } =
        labelled(&Contents::list(path, hints)?, None, false, hints)?.ok_or_else(|| {
            refused(path, "the texts have no labels; sort them into a folder for each class")
        })?;
    let mut table = Spreadsheet::new(b',');
    table.row(
        train.names()[1..].iter().map(String::as_str).chain(test.is_some().then_some("split")),
    );
    for (sheet, split) in [&train].into_iter().chain(&test).zip(["train", "test"]) {
        for row in 0..sheet.rows() {
            table.row(sheet.record(Ok(row)).skip(1).chain(test.is_some().then_some(split)));
        }
    }
    Ok((table.finish(), remarks.iter().map(Remark::to_string).collect()))
}

/// The text of each file; `None` if it cannot be read, or is not text.
pub(super) fn read(
    tree: &FileTree,
    files: &[&ListedFile],
) -> Result<Vec<Option<String>>, DataError> {
    let mut texts = vec![None; files.len()];
    let mut total = 0_u64;
    let mut room = Ok(());
    tree.read(&Vec::from_iter(files.iter().map(|file| &file.location)), &mut |at, bytes| {
        texts[at] = bytes.ok().and_then(decode);
        total += (files[at].name.len() + texts[at].as_ref().map_or(0, String::len)) as u64;
        if at.is_power_of_two() {
            room = memory::require(3 * total);
        }
        room.is_ok() && total <= MAX_TEXT
    })?;
    room.map_err(unreadable(tree.path()))?;
    if total > MAX_TEXT { Err(too_much_text(tree.path())) } else { Ok(texts) }
}

pub(super) fn decode(bytes: &[u8]) -> Option<String> {
    let (text, _) = encoding::decode(whole_characters(&bytes[..bytes.len().min(READ_BYTES)]), &[]);
    (!file_type::is_binary(text.as_bytes()) && !bytes.starts_with(b"%PDF"))
        .then(|| Texts::start_of(&text).to_owned())
}

/// A character that the limit has cut in two would make UTF-8 look like another encoding.
fn whole_characters(bytes: &[u8]) -> &[u8] {
    match std::str::from_utf8(bytes) {
        Err(error) if error.error_len().is_none() && bytes.len() == READ_BYTES => {
            &bytes[..error.valid_up_to()]
        }
        _ => bytes,
    }
}

//! Text files as a table: a row for each, with its name, its content, and its folder as the label.

use std::{collections::BTreeSet, io::Read as _, ops::ControlFlow, path::Path};

use serde_json::json;

use crate::{
    contents::{
        names::{Confidence, TableName},
        walk::{read_each, walk_all},
    },
    error::{DataError, unreadable},
    formats::csv::{
        dialect::{
            encoding,
            parsed::{MAX_TEXT, refused},
        },
        readers::table_file::{TableFile, damaged},
    },
    limits::{MAX_SAMPLES, memory},
    split::{TEST_NAMES, TRAIN_NAMES},
    store::texts::Texts,
    text::{composed, thousands},
};

/// Enough for [`Texts::start_of`] in any encoding.
const READ_BYTES: u64 = 128 << 10;

/// Beside a file that may be the table, fewer documents are taken for notes on it.
const MANY: usize = 10;

fn is_document(name: &str) -> bool {
    name.to_lowercase().ends_with(".txt") && TableName::of(name).is_some()
}

pub(in crate::formats::csv) fn is_one(path: &Path) -> bool {
    path.is_file() && is_document(&path.to_string_lossy())
}

fn too_many(path: &Path) -> DataError {
    let most = thousands(MAX_SAMPLES as u64);
    refused(
        path,
        format!(
            "it has over {most} files or {} GiB of text; save them as one CSV file",
            MAX_TEXT >> 30
        ),
    )
}

/// The documents in a folder or an archive; none if it has a table.
fn names_in(path: &Path) -> Result<Vec<String>, DataError> {
    let mut names = Vec::new();
    let walked = walk_all(path, &mut |member| {
        let is_table = |name: TableName| {
            name.confidence != Confidence::Possible
                || name.stem == "train" && !member.name.contains('/')
        };
        if TableName::of(&member.name).is_some_and(is_table) {
            names.clear();
            return ControlFlow::Break(());
        }
        names.extend(Some(member.name).filter(|name| is_document(name)));
        if names.len() > MAX_SAMPLES { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    walked.map_err(|error| damaged(path, &error))?;
    if names.len() > MAX_SAMPLES { Err(too_many(path)) } else { Ok(names) }
}

/// The folders directly below `root` that have documents, each with its final slash.
fn folders_below<'a>(root: &str, names: &'a [String]) -> BTreeSet<&'a str> {
    let folder = |name: &'a String| name.strip_prefix(root)?.split_inclusive('/').next();
    names.iter().filter_map(folder).filter(|folder| folder.ends_with('/')).collect()
}

/// The documents to train on and those to test on, if `path` has a folder of them for each class.
pub(super) fn by_class(path: &Path) -> Result<Option<(TableFile, Option<TableFile>)>, DataError> {
    let Some((train, test)) = split_folders(&names_in(path)?) else { return Ok(None) };
    let read = |root: String| table(path, "text", Some(&root));
    Ok(Some((read(train)?, test.map(read).transpose()?)))
}

/// Whether it has a folder of documents for each class.
pub(crate) fn holds_documents(path: &Path) -> bool {
    names_in(path).is_ok_and(|names| split_folders(&names).is_some())
}

/// The folders that hold the classes: those to train on, and those to test on.
fn split_folders(names: &[String]) -> Option<(String, Option<String>)> {
    let mut root = String::new();
    while let [only] = Vec::from_iter(folders_below(&root, names))[..] {
        root += only;
    }
    let split = |spellings: &[&str]| {
        let folders = folders_below(&root, names);
        let named = |spelling| {
            folders.iter().find(|folder| folder.to_lowercase() == format!("{spelling}/"))
        };
        let found = spellings.iter().find_map(named).map(|folder| format!("{root}{folder}"));
        found.filter(|folder| !folders_below(folder, names).is_empty())
    };
    let train = split(&TRAIN_NAMES);
    let test = train.as_ref().and_then(|_| split(&TEST_NAMES));
    let train = train.unwrap_or(root);
    let classes = folders_below(&train, names);
    let is_certain = names.len() >= MANY
        || names.len() > classes.len() && names.iter().all(|name| name.contains('/'));
    (classes.len() > 1 && is_certain).then_some((train, test))
}

/// One document, or all of a folder or an archive, in a column of this name.
pub(in crate::formats::csv) fn unlabelled(
    path: &Path,
    column: &str,
) -> Result<Option<TableFile>, DataError> {
    (is_one(path) || !names_in(path)?.is_empty()).then(|| table(path, column, None)).transpose()
}

/// As JSON Lines, sorted by name. With a `root`, it has only the documents in the folders below that.
fn table(path: &Path, column: &str, root: Option<&str>) -> Result<TableFile, DataError> {
    let mut rows = Vec::new();
    let mut bytes = 0_u64;
    let read = read_each(path, is_document, &mut |name, file| {
        let label = match root.map(|root| name.strip_prefix(root)?.split_once('/')) {
            Some(Some((folder, _))) => format!(r#","label":{}"#, json!(composed(folder))),
            Some(None) => return Ok(()),
            None => String::new(),
        };
        if bytes <= MAX_TEXT {
            let mut content = Vec::new();
            file.take(READ_BYTES).read_to_end(&mut content)?;
            let (text, _) = encoding::decode(whole_characters(&content), &[]);
            let row = format!(
                "{{\"id\":{},{}:{}{label}}}\n",
                json!(name),
                json!(column),
                json!(Texts::start_of(&text))
            );
            bytes += row.len() as u64;
            rows.push(row);
            if rows.len().is_power_of_two() {
                memory::require(3 * bytes)?;
            }
        }
        Ok(())
    });
    read.map_err(unreadable(path))?;
    if bytes > MAX_TEXT {
        return Err(too_many(path));
    }
    rows.sort_unstable();
    Ok(TableFile::from_text(path, rows.concat()))
}

/// A character that the limit has cut in two would make UTF-8 look like another encoding.
fn whole_characters(bytes: &[u8]) -> &[u8] {
    match std::str::from_utf8(bytes) {
        Err(error) if error.error_len().is_none() && bytes.len() as u64 == READ_BYTES => {
            &bytes[..error.valid_up_to()]
        }
        _ => bytes,
    }
}

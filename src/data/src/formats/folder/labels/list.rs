//! What one list says about the images.

use std::{cmp::Reverse, collections::BTreeSet};

use super::{
    column::{Column, LabelError, Quantity, Rows},
    matching::{Finder, Match, Path},
};
use crate::{
    contents::names::has_sample_ending,
    error::DataError,
    formats::table::Sheet,
    label::{
        columns::{Cells, settled_groups},
        names::MAX_LABEL,
        splits::{Split, SplitColumn},
        vocabulary::{is_id, is_missing, is_subject},
    },
    source::hints::Hints,
    split::subjects::{ListColumn, is_subject_word},
    text::{NameIndex, folded, has_word, shown, words},
};

/// Cells of a list that are looked up to find its column of names.
const MAX_PROBED: usize = 200_000;
/// A list without clear signs of being one names at least one in this many images.
const ONE_IN: usize = 20;
/// Words in the name of a column of files.
const FILES: &str = "file filename filepath path image img imageid photo picture name";
/// Columns of a list with a row for each object in an image, without their signs.
const BOXES: &str = "xmin x1 xcenter bbox bboxx box encodedpixels";

/// Columns that are kept because they may name subjects.
pub(super) const MAX_SUBJECT_COLUMNS: usize = 6;

const UNRELATED: &str = "names none of these files";

/// A row that names an image.
pub(super) struct Entry {
    row: usize,
    pub(super) image: usize,
    /// The split that the row or the list gives it.
    pub(super) split: Option<Split>,
    /// Whether its cell in the column of splits names none.
    pub(super) lacks_split: bool,
    /// Another image that fits equally well.
    twin: Option<usize>,
}

pub(super) struct List<'a> {
    pub(super) path: &'a Path,
    pub(super) entries: Vec<Entry>,
    /// The label of each entry.
    pub(super) column: Result<Column, LabelError>,
    /// What regression could learn, if there are no classes.
    pub(super) quantity: Option<Quantity>,
    /// Rows whose image is not there.
    pub(super) missing: usize,
    /// Whether its cells have the names of the folders that their images are in.
    pub(super) names_folders: bool,
    /// For each entry, the class folder that it names. Empty if no column names those.
    pub(super) folder_labels: Vec<Option<usize>>,
    /// Whether several rows for one image may be opinions on its class.
    pub(super) may_have_votes: bool,
    /// With a cell for each entry.
    pub(super) subjects: Vec<ListColumn>,
    pub(super) remarks: Vec<String>,
}

impl<'a> List<'a> {
    /// An error completes the sentence "FILE ...".
    pub(super) fn of(
        table: &Table,
        path: &'a Path,
        finder: &Finder<'_>,
        folders: &NameIndex,
        hints: &Hints,
    ) -> Result<Self, String> {
        let split = Split::of(path.file()).or(path.split());
        let names = names_column(table, path, split, finder).ok_or(UNRELATED)?;
        let first = table.cell(0, names);
        let has_header = !has_sample_ending(first.as_bytes())
            && matches!(finder.find(first, path, split), Match::None);
        let header: Vec<_> = (0..table.columns())
            .map(|column| {
                format!("{:.MAX_LABEL$}", if has_header { table.cell(0, column) } else { "" })
            })
            .collect();
        let body = usize::from(has_header)..table.rows();
        let split_column = SplitColumn::by_name(&Cells::new(&header, body.len(), |row, column| {
            table.cell(body.start + row, column)
        }));
        let mut entries = Vec::new();
        for row in body.clone() {
            let in_cell = split_column.map(|column| column.split(table.cell(row, column.index)));
            let split = in_cell.flatten().or(split);
            let (image, twin) = match finder.find(table.cell(row, names), path, split) {
                Match::None => continue,
                Match::One(image) => (image, None),
                Match::Several(one, other) => (one, Some(other)),
            };
            entries.push(Entry { row, image, split, lacks_split: in_cell == Some(None), twin });
        }
        keep_own_folder(&mut entries, path, finder, |row| table.cell(row, names));
        let rows = Rows {
            table: Cells::new(&header, entries.len(), |row, column| {
                table.cell(entries[row].row, column)
            }),
            header: &header,
            names,
            split_column: split_column.as_ref().map(|column| column.index),

            is_one_hot: path.file() == "_classes.csv",
            sheet: &table.sheet,
            hints,
        };
        let has_endings = rows.table.column(names).any(|name| has_sample_ending(name.as_bytes()));
        let column = rows.labels();
        // Any table of numbers names a few images by chance.
        if !has_endings && !is_certain(&column) && entries.len() * ONE_IN < finder.paths.len() {
            return Err(UNRELATED.to_owned());
        }
        let may_be_unique = !hints.expects_classes()
            || split.is_some_and(|split| split != Split::Train)
            || (has_endings && is_certain(&column));
        let column = column.and_then(|column| {
            check_entries(&entries, &column, may_be_unique, finder)?;
            check_split(split_column, &rows, &column).map(|()| column)
        });
        let may_have_quantity = column.is_err() && hints.may_choose_regression();
        let quantity = if may_have_quantity { rows.quantity() } else { None };
        let names_folders = names_folders(&rows, &entries, finder);
        let subjects = subject_columns(&rows, column.as_ref().map_or(&[], |column| &column.labels));
        let folder_labels = folder_labels(&rows, folders);
        drop(rows);
        let missing = body.len() - entries.len();
        Ok(Self {
            path,
            entries,
            column,
            quantity,
            missing,
            names_folders,
            may_have_votes: !has_boxes(&header),
            folder_labels,
            subjects,
            remarks: table.remarks(),
        })
    }

    pub(super) fn name(&self) -> String {
        shown(&self.path.text).into_owned()
    }

    pub(super) fn is_test(&self) -> bool {
        !self.entries.is_empty()
            && self.entries.iter().all(|entry| entry.split > Some(Split::Train))
    }
}

/// Whether the list itself says that it has labels, usable or not.
pub(super) fn is_certain(column: &Result<Column, LabelError>) -> bool {
    match column {
        Ok(column) => column.is_certain,
        Err(error) => matches!(error, LabelError::Unusable(_)),
    }
}

/// For each row, the class folder that it names. Empty if no column names those.
fn folder_labels(rows: &Rows<'_>, folders: &NameIndex) -> Vec<Option<usize>> {
    let table = &rows.table;
    let column = (0..rows.header.len()).find(|at| {
        *at != rows.names && table.has_classes(*at, folders) && table.values(*at).len() > 1
    });
    column.into_iter().flat_map(|at| table.column(at)).map(|cell| folders.position(cell)).collect()
}

fn has_boxes(header: &[String]) -> bool {
    header.iter().any(|name| {
        has_word(BOXES, &folded(name).replace(|sign: char| !sign.is_alphanumeric(), ""))
    })
}

/// A list that is mostly about its own folder does not mean a namesake elsewhere when one of its images is gone.
fn keep_own_folder<'t>(
    entries: &mut Vec<Entry>,
    list: &Path,
    finder: &Finder<'_>,
    name_in: impl Fn(usize) -> &'t str,
) {
    let is_inside = |entry: &Entry| finder.paths[entry.image].folded.starts_with(list.parent());
    if entries.iter().filter(|entry| is_inside(entry)).count() * 4 > entries.len() * 3 {
        entries.retain(|entry| is_inside(entry) || name_in(entry.row).contains(['/', '\\']));
    }
}

fn check_entries(
    entries: &[Entry],
    column: &Column,
    may_be_unique: bool,
    finder: &Finder<'_>,
) -> Result<(), LabelError> {
    // Captions, or a list of the classes whose numbers happen to be names of images.
    if column.labels.iter().collect::<BTreeSet<_>>().len() == entries.len() && !may_be_unique {
        return Err(LabelError::NoLabels);
    }
    let Some(twins) = entries.iter().find_map(|entry| Some([entry.image, entry.twin?])) else {
        return Ok(());
    };
    let [one, other] = twins.map(|image| shown(&finder.paths[image].text));
    Err(LabelError::Unusable(format!(
        "has a name that fits both {one} and {other}; write the whole paths in it"
    )))
}

fn check_split(
    split_column: Option<SplitColumn>,
    rows: &Rows<'_>,
    column: &Column,
) -> Result<(), LabelError> {
    let Some(split_column) = split_column else { return Ok(()) };
    let labelled = column.labels.iter().enumerate().filter(|(_, label)| !label.is_empty());
    let labelled: Vec<usize> = labelled.map(|(row, _)| row).collect();
    split_column.check(&rows.table, &labelled).map_err(LabelError::Unusable)
}

/// The column that `--group-by` names, or else those that are named like a subject or an id, or that settle the `labels`.
fn subject_columns(rows: &Rows<'_>, labels: &[String]) -> Vec<ListColumn> {
    let (named, others): (Vec<_>, Vec<_>) =
        rows.header.iter().enumerate().partition(|(_, name)| is_subject(name) || is_id(name));
    let mut columns = Vec::new();
    for (at, name) in named.into_iter().chain(others) {
        let is_subject = is_subject(name)
            || words(name).first().is_some_and(|word| is_subject_word(word) && is_id(name));
        let is_id = is_id(name);
        let is_wanted = match &rows.hints.group_by {
            Some(asked) => folded(&asked.to_string()) == folded(name),
            None => {
                at != rows.names
                    && !name.is_empty()
                    && (is_subject || is_id || has_subjects(rows, at, labels))
            }
        };
        if is_wanted {
            let cells =
                rows.table.column(at).map(|cell| (!is_missing(cell)).then(|| cell.to_owned()));
            columns.push(ListColumn {
                name: name.clone(),
                is_subject,
                is_id,
                cells: cells.collect(),
            });
        }
        if columns.len() == MAX_SUBJECT_COLUMNS {
            break;
        }
    }
    columns
}

/// Whether the cells of a column form groups within the classes.
fn has_subjects(rows: &Rows<'_>, column: usize, labels: &[String]) -> bool {
    let (groups, are_settled) =
        settled_groups(rows.table.column(column).zip(labels.iter().map(String::as_str)));
    are_settled && groups * 2 <= labels.len() && groups > BTreeSet::from_iter(labels).len()
}

fn names_folders(rows: &Rows<'_>, entries: &[Entry], finder: &Finder<'_>) -> bool {
    let mut count = 0;
    for (row, entry) in entries.iter().enumerate() {
        let images = [entry.image].into_iter().chain(entry.twin);
        let folders: Vec<&str> = images.flat_map(|image| finder.paths[image].folders()).collect();
        let others =
            (0..rows.header.len()).filter(|at| *at != rows.names && Some(*at) != rows.split_column);
        let mut labels = others.flat_map(|at| rows.table.cell(row, at).split(['|', ';', ',']));
        count += usize::from(labels.any(|label| folders.contains(&folded(label.trim()).as_str())));
    }
    count * 4 > entries.len()
}

/// What speaks for a column as that of the images' names, the strongest first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Evidence {
    has_endings: bool,
    is_named_as_files: bool,
    is_named_as_id: bool,
    matches: usize,
    leftmost: Reverse<usize>,
}

/// The column that names the images. Row numbers and labels can also be such names, so endings and headers count.
fn names_column(
    table: &Table,
    list: &Path,
    split: Option<Split>,
    finder: &Finder<'_>,
) -> Option<usize> {
    let step = (table.rows() * table.columns()).div_ceil(MAX_PROBED).max(1);
    let mut columns = Vec::new();
    for column in 0..table.columns() {
        let mut found: BTreeSet<_> =
            (0..table.rows()).step_by(step).map(|row| table.cell(row, column)).collect();
        found.retain(|cell| !matches!(finder.find(cell, list, split), Match::None));
        let title = words(table.cell(0, column));
        columns.push(Evidence {
            has_endings: found.iter().any(|name| has_sample_ending(name.as_bytes())),
            is_named_as_files: title.iter().any(|word| has_word(FILES, word)),
            is_named_as_id: title.iter().any(|word| word == "id"),
            matches: found.len(),
            leftmost: Reverse(column),
        });
    }

    let most = columns.iter().map(|column| column.matches).max().filter(|most| *most > 0)?;
    columns.retain(|column| column.has_endings || column.matches * 2 > most);
    let Reverse(best) = columns.into_iter().max()?.leftmost;
    Some(best)
}

/// Cells of a list, counting those that short rows lack. Each is looked at several times.
const MAX_CELLS: usize = 1 << 25;

/// A table whose header counts as its first row: only the images can tell whether that names one of them.
pub(super) struct Table {
    sheet: Sheet,
    first_sample: usize,
}

impl Table {
    /// An error completes the sentence "FILE ...".
    pub(super) fn read(bytes: &[u8], hints: &Hints) -> Result<Self, String> {
        let sheet = Sheet::of_list("".as_ref(), bytes, hints).map_err(|error: DataError| {
            format!("cannot be read ({})", error.to_string().trim_start_matches([':', ',', ' ']))
        })?;
        let table = Self { first_sample: usize::from(sheet.header().is_some()), sheet };
        if table.rows() * table.columns() > MAX_CELLS {
            return Err("is too large for a list of labels".to_owned());
        }
        Ok(table)
    }

    pub(super) fn rows(&self) -> usize {
        self.first_sample + self.sheet.rows()
    }

    pub(super) fn columns(&self) -> usize {
        self.sheet.names().len()
    }

    pub(super) fn cell(&self, row: usize, column: usize) -> &str {
        match row.checked_sub(self.first_sample) {
            Some(sample) if sample < self.sheet.rows() => self.sheet.cell(sample, column),
            Some(_) => "",
            None => self.sheet.header().map_or("", |header| &header[column]),
        }
    }

    pub(super) fn remarks(&self) -> Vec<String> {
        self.sheet.layout_remarks()
    }
}

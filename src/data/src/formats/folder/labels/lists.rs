//! Reads the lists beside the images, and joins what they say.

use std::collections::BTreeSet;

use csv::StringRecord;

use super::{
    assembly::{Labels, refusal},
    column::{Column, Lack, MAX_LABEL, Rows, role_in},
    matching::{Finder, Match},
    table::Table,
    words::{Path, Role},
};
use crate::{
    error::DataError,
    formats::folder::{file_names::is_image, file_tree::FileTree, walk::Image},
    limits::MAX_SAMPLES,
    summary::{counted, listed},
    text::{has_word, shown, words},
};

/// Cells of a list that are looked up to find its column of names.
const MAX_PROBED: usize = 200_000;
/// Labels in all lists together.
const MAX_CLAIMS: usize = 4 * MAX_SAMPLES;
/// A list without clear signs of being one names at least one in this many images.
const ONE_IN: usize = 20;
/// Words in the name of a column of files.
const FILES: &str = "file filename filepath path image img imageid photo picture name";

/// What one list says.
struct List<'a> {
    path: &'a Path,
    /// An image, and the split that the list gives it.
    images: Vec<(usize, Option<Role>)>,
    column: Result<Column, Lack>,
    /// Rows whose image is not there.
    missing: usize,
}

/// The labels, or else why there are none.
///
/// # Errors
/// If the lists are ambiguous.
pub(super) fn read<T: FileTree>(
    tree: &T,
    files: &[Image<T::Location>],
    paths: &[Path],
    images: &[Path],
) -> Result<Result<Labels, String>, DataError> {
    if files.is_empty() || images.is_empty() {
        return Ok(Err("there is no list of labels".to_owned()));
    }
    let (finder, mut lists, mut reasons) = (Finder::new(images), Vec::new(), BTreeSet::new());
    let (locations, mut claims) = (files.iter().map(|it| &it.location).collect::<Vec<_>>(), 0);
    tree.read(&locations, &mut |at, bytes| {
        let table = bytes.map_err(|_| "is damaged or too large").and_then(Table::parse);
        match table.and_then(|table| List::of(&table, &paths[at], &finder)) {
            Ok(list) => {
                claims += list.images.len();
                lists.push(list);
            }
            Err(why) => drop(reasons.insert(format!("{} {why}", shown(&paths[at].text)))),
        }
        claims <= MAX_CLAIMS
    })?;
    if claims > MAX_CLAIMS {
        return Err(refusal(
            tree,
            "its lists have too many rows; keep only one of them".to_owned(),
        ));
    }
    // An archive gives its files in any order.
    lists.sort_by_key(|list| &list.path.text);
    let chosen = choose(&lists).map_err(|why| refusal(tree, why))?;
    if chosen.is_empty() {
        reasons.extend(lists.iter().map(|it| format!("{} has no column of classes", it.name())));
        return Ok(Err(listed(reasons.into_iter())));
    }
    join(&chosen, images).map(Ok).map_err(|why| refusal(tree, why))
}

/// The lists that have labels. Others describe the images, name the classes, or wait for answers.
fn choose<'a>(lists: &'a [List<'a>]) -> Result<Vec<(&'a List<'a>, &'a Column)>, String> {
    let (tests, others): (Vec<_>, Vec<_>) = lists.iter().partition(|list| list.is_test());
    let has_certain = others.iter().any(|list| is_certain(&list.column));
    let mut chosen: Vec<(&List<'_>, &Column)> = Vec::new();
    let mut known = BTreeSet::new();
    for list in others.into_iter().filter(|it| is_certain(&it.column) || !has_certain).chain(tests)
    {
        let is_extra = list.is_test() && !known.is_empty();
        match &list.column {
            Ok(column) => {
                let own: BTreeSet<_> = column.labels.iter().filter(|it| !it.is_empty()).collect();
                // One label for all test images stands in for the answers.
                let is_blank = own.len() == 1 && column.labels.len() > 2 * known.len();
                let is_same = chosen.iter().any(|it| it.1.name == column.name);
                let is_other = !is_same && (!column.is_certain || own.is_disjoint(&known));
                if !(own.is_empty() || is_extra && (is_blank || is_other)) {
                    known.extend(own.into_iter().filter(|_| !list.is_test()));
                    chosen.push((list, column));
                }
            }
            Err(Lack::NoLabels) => {}
            Err(Lack::Unclear(_)) if is_extra => {}
            Err(Lack::Unclear(why) | Lack::Unusable(why)) => {
                return Err(format!("{} {why}", list.name()));
            }
        }
    }
    Ok(chosen)
}

fn is_certain(column: &Result<Column, Lack>) -> bool {
    match column {
        Ok(column) => column.is_certain,
        Err(lack) => matches!(lack, Lack::Unusable(_)),
    }
}

fn join(lists: &[(&List<'_>, &Column)], images: &[Path]) -> Result<Labels, String> {
    let mut all: Vec<Option<(&String, Option<Role>, usize)>> = vec![None; images.len()];
    for (at, (list, column)) in lists.iter().enumerate() {
        let rows = list.images.iter().zip(&column.labels).filter(|it| !it.1.is_empty());
        for ((image, role), label) in rows {
            let (first, split, source) = all[*image].get_or_insert((label, *role, at));
            *split = (*split).max(*role);
            if *first != label {
                let [image, first, label] =
                    [&images[*image].text, first, label].map(|it| shown(it));
                let (one, other) = (lists[*source].0.name(), list.name());
                return Err(match *source == at {
                    true => format!(
                        "{one} gives {image} several labels ({first}, {label}), where an image \
                         has one class; keep one label for each"
                    ),
                    false => format!(
                        "the lists disagree: {image} has the label {first} in {one}, and {label} \
                         in {other}; correct or remove one of them"
                    ),
                });
            }
        }
    }
    let of_images = all.into_iter().zip(images).map(|(found, path)| {
        found.map(|(label, role, _)| (label.clone(), role.or(path.role()).unwrap_or(Role::Train)))
    });
    let columns: BTreeSet<&str> = lists.iter().map(|it| it.1.name.as_str()).collect();
    let missing: usize = lists.iter().map(|it| it.0.missing).sum();
    Ok(Labels {
        of_images: of_images.collect(),
        origin: format!(
            "{} of {}",
            listed(columns.into_iter().map(str::to_owned)),
            listed(lists.iter().map(|it| it.0.name()))
        ),
        are_certain: lists.iter().all(|it| it.1.is_certain),
        lists: lists.len(),
        remark: (missing > 0).then(|| format!("no image is here for {}", counted(missing, "row"))),
    })
}

impl<'a> List<'a> {
    /// An error completes the sentence "FILE ...".
    fn of(table: &Table, path: &'a Path, finder: &Finder<'_>) -> Result<Self, &'static str> {
        const UNRELATED: &str = "names none of these images";
        let role = Role::of(path.file()).or(path.role());
        let names = names_column(table, path, role, finder).ok_or(UNRELATED)?;
        let name = |row: &'_ StringRecord| row.get(names).unwrap_or_default().to_owned();
        let first = name(&table.rows[0]);
        let has_header =
            !is_image(first.as_bytes()) && matches!(finder.find(&first, path, role), Match::None);
        let title = |at| table.rows[0].get(at).filter(|_| has_header).unwrap_or_default();
        let header: Vec<_> =
            (0..table.columns).map(|at| format!("{:.MAX_LABEL$}", title(at))).collect();
        let body = &table.rows[usize::from(has_header)..];
        let role_at = |row: &StringRecord, at: usize| role_in(&header[at], row.get(at)?);
        let split = (0..header.len()).find(|at| body.iter().all(|row| role_at(row, *at).is_some()));
        let (mut rows, mut images, mut twins) = (Vec::new(), Vec::new(), None);
        for row in body {
            let role = split.and_then(|at| role_at(row, at)).or(role);
            match finder.find(&name(row), path, role) {
                Match::None => continue,
                Match::One(image) => images.push((image, role)),
                Match::Several(one, other) => {
                    images.push((one, role));
                    twins.get_or_insert([one, other].map(|it| shown(&finder.paths[it].text)));
                }
            }
            rows.push(row);
        }
        let (missing, has_endings) =
            (body.len() - rows.len(), rows.iter().any(|row| is_image(name(row).as_bytes())));
        let column = Rows { header, names, rows }.labels();
        // Any table of numbers names a few images by chance.
        if !has_endings && !is_certain(&column) && images.len() * ONE_IN < finder.paths.len() {
            return Err(UNRELATED);
        }
        let column = column.and_then(|column| {
            // Captions, or a list of the classes whose numbers happen to be names of images.
            let count = column.labels.iter().collect::<BTreeSet<_>>().len();
            let is_tested = role.is_some_and(|it| it != Role::Train);
            match twins {
                _ if count == images.len() && !is_tested && !(column.is_certain && has_endings) => {
                    Err(Lack::NoLabels)
                }
                Some([one, other]) => Err(Lack::Unusable(format!(
                    "has a name that fits both {one} and {other}; write the whole paths in it"
                ))),
                None => Ok(column),
            }
        });
        Ok(Self { path, images, column, missing })
    }

    fn name(&self) -> String {
        shown(&self.path.text).into_owned()
    }

    fn is_test(&self) -> bool {
        self.images.first().is_some_and(|it| it.1 > Some(Role::Train))
            && self.images.iter().all(|it| it.1 > Some(Role::Train))
    }
}

/// The column that names the images. Row numbers and labels can also be such names, so endings and headers count.
fn names_column(
    table: &Table,
    list: &Path,
    role: Option<Role>,
    finder: &Finder<'_>,
) -> Option<usize> {
    let step = (table.rows.len() * table.columns).div_ceil(MAX_PROBED).max(1);
    let probe = |column: usize| {
        let cells: BTreeSet<_> =
            table.rows.iter().step_by(step).filter_map(|it| it.get(column)).collect();
        let is_found = |cell: &&str| !matches!(finder.find(cell, list, role), Match::None);
        let found: Vec<&str> = cells.into_iter().filter(is_found).collect();
        let title = words(table.rows[0].get(column).unwrap_or_default());
        let signs = (
            found.iter().any(|it| is_image(it.as_bytes())),
            title.iter().any(|it| has_word(FILES, it)),
            title.iter().any(|it| it == "id"),
        );
        (signs, found.len(), std::cmp::Reverse(column))
    };
    let columns: Vec<_> = (0..table.columns).map(probe).collect();
    let most = columns.iter().map(|it| it.1).max().filter(|most| *most > 0)?;
    columns.into_iter().filter(|it| it.0.0 || it.1 * 2 > most).max().map(|it| it.2.0)
}

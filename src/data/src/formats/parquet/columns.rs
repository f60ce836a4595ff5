//! Decides which columns become cells, which holds the photos, and which are not read.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::Path,
    sync::Arc,
};

use serde_json::Value;

use super::{
    cursor::{self, Cursor},
    declared::{self, Place},
    footer::{Field, Footer, Group, Leaf, Lists},
    source::Pass,
    spelling::Kind,
};
use crate::{
    contents::names::partitions,
    formats::table::{ColumnType, Expected},
    label::vocabulary::{label_rank, may_name_label, may_name_label_or_text},
    text::{percent_decoded, shown},
};

/// Rows that are looked at where the schema does not tell what a column holds.
const MAX_PEEKED_ROWS: usize = 1000;

/// Stands for a null in the name of a partition.
const NULL_FOLDER: &str = "__HIVE_DEFAULT_PARTITION__";

#[derive(Debug, Default)]
pub(super) struct Columns {
    pub(super) names: Vec<String>,
    /// One for each name.
    pub(super) cells: Vec<Cells>,
    pub(super) types: Vec<(usize, ColumnType)>,
    pub(super) photos: Option<(usize, Leaf)>,
    pub(super) unread: Vec<String>,
    /// The path of a value within a struct that is named like a label or a text.
    pub(super) nested: Option<String>,
    /// Those of the unread columns that hold photos too.
    pub(super) other_photos: Vec<String>,
    pub(super) remarks: Vec<String>,
    pub(super) zones: BTreeMap<String, String>,
}

impl Columns {
    fn set_nulls(&mut self, expected: &Expected) {
        let nulls = expected.nulls(
            &self.names,
            |at| matches!(&self.cells[at], Cells::Stored(leaf) if leaf.is_list()),
        );
        for (cells, null) in self.cells.iter_mut().zip(nulls) {
            if let Cells::Stored(leaf) = cells {
                leaf.null = null;
            }
        }
    }
}

#[derive(Debug)]
pub(super) enum Cells {
    Stored(Leaf),
    /// All rows have this one, as in a partition, or as photos without paths.
    Constant(String),
}

enum Role {
    Cells(Leaf),
    Partition(String),
    Photos { bytes: Leaf, path: Option<Leaf> },
    Unread,
}

#[derive(PartialEq)]
enum Content {
    Nothing,
    Text,
    Photo,
    Other,
}

pub(super) fn choose(
    footer: &mut Footer,
    pass: Arc<Pass>,
    file: &Path,
    expected: &Expected,
) -> io::Result<Columns> {
    let keeps_types = !expected.is_untyped;
    // pandas describes the columns in their first order, also those that have become folders.
    let mut described = BTreeMap::new();
    for (at, about) in footer.pandas["columns"].as_array().into_iter().flatten().enumerate() {
        described.insert(about["field_name"].as_str().unwrap_or_default(), (at, about));
    }
    let about = |name: &str| described.get(name).map_or(&Value::Null, |(_, about)| about);
    let mut columns = Columns { nested: nested_label(footer), ..Columns::default() };
    for (at, field) in footer.fields.iter_mut().enumerate() {
        let [leaf] = &mut field.leaves[..] else { continue };
        let arrow = Place::of_column(&footer.arrow, at);
        if let Some(reason) = declared::apply_zone(leaf, arrow, about(&field.name), keeps_types) {
            let name = shown(&field.name);
            columns.remarks.push(format!("the times of `{name}` are read in UTC ({reason})"));
        }
        if let Kind::Timestamp { zone: Some(zone), .. } = &leaf.kind
            && let Some(name) = zone.iana_name()
        {
            columns.zones.insert(field.name.trim().to_owned(), name.to_owned());
        }
        if keeps_types {
            declared::apply(leaf, arrow, about(&field.name));
            leaf.lists = if expected.keeps_lists() { Lists::Arrays } else { Lists::Unwrapped };
        }
    }

    let mut roles = roles(footer, &Start { pass, groups: &footer.groups }, expected)?;
    add_partitions(&mut roles, file, expected, |name| described.get(name).map(|(at, _)| *at));

    let image = roles.iter().position(|(name, role)| {
        name.eq_ignore_ascii_case("image") && matches!(role, Role::Photos { .. })
    });
    for (at, (name, role)) in roles.into_iter().enumerate() {
        let column = columns.names.len();
        let (cells, declared) = match role {
            Role::Cells(leaf) => {
                let declared = declared_type(&leaf, keeps_types);
                (Cells::Stored(leaf), declared)
            }
            Role::Partition(value) => {
                let declared = declared::of_partition(about(&name), &value).filter(|_| keeps_types);
                (Cells::Constant(value), declared)
            }
            Role::Photos { bytes, path }
                if columns.photos.is_none() && image.is_none_or(|image| image == at) =>
            {
                columns.photos = Some((column, bytes));
                (path.map_or(Cells::Constant(String::new()), Cells::Stored), None)
            }
            Role::Photos { .. } | Role::Unread => {
                if matches!(role, Role::Photos { .. }) {
                    columns.other_photos.push(name.clone());
                }
                columns.unread.push(name);
                continue;
            }
        };
        columns.names.push(name);
        columns.cells.push(cells);
        columns.types.extend(declared.map(|declared| (column, declared)));
    }

    columns.set_nulls(expected);
    Ok(columns)
}

fn nested_label(footer: &Footer) -> Option<String> {
    footer.fields.iter().find_map(|field| {
        let key = field.inner_names.iter().find(|key| may_name_label_or_text(key))?;
        Some(format!("{}.{key}", field.name))
    })
}

/// Adds the columns that the folders above `file` stand for. `place` gives a column's index in the original table.
fn add_partitions(
    roles: &mut Vec<(String, Role)>,
    file: &Path,
    expected: &Expected,
    place: impl Fn(&str) -> Option<usize>,
) {
    for (depth, (key, value)) in partitions(file).enumerate() {
        let name = percent_decoded(key).into_owned();
        // A single partition may be named, if its column is asked for.
        let is_wanted = depth < expected.partition_depth || expected.needs(&name);
        if is_wanted && roles.iter().all(|(other, _)| *other != name) {
            // Without a known place it comes first, where it does not pass for the label.
            let before = roles.iter().rposition(|(other, _)| place(other) < place(&name));
            let value = percent_decoded(if value == NULL_FOLDER { "" } else { value });
            roles.insert(before.map_or(0, |at| at + 1), (name, Role::Partition(value.into())));
        }
    }
}

/// The stored columns by their names.
fn roles(footer: &Footer, start: &Start, expected: &Expected) -> io::Result<Vec<(String, Role)>> {
    let features = footer.hub["info"]["features"].as_object();
    let index = footer.pandas["index_columns"].as_array().into_iter().flatten();
    let index = BTreeSet::from_iter(index.filter_map(Value::as_str));
    // pandas stores its index last, where it would pass for the label. In CSV it comes first.
    let mut fields = Vec::from_iter(&footer.fields);
    fields.sort_by_key(|field| !index.contains(&*field.name));

    let mut described = BTreeSet::new();
    let mut roles = Vec::new();
    for field in fields {
        // Columns of one name must not multiply a long list of classes.
        let feature = match features.and_then(|all| all.get(&field.name)) {
            Some(feature) if described.insert(&field.name) => feature,
            _ => &Value::Null,
        };
        roles.push((field.name.clone(), role(field, feature, start, expected)?));
    }
    Ok(roles)
}

fn role(field: &Field, feature: &Value, start: &Start, expected: &Expected) -> io::Result<Role> {
    // An index without a name is not among the columns that the user knows, but it belongs beside the answers.
    if field.name.starts_with("__index_level_") && !expected.is_question {
        return Ok(Role::Unread);
    }
    if let Some(bytes) =
        member(field, "bytes").filter(|leaf| matches!(leaf.kind, Kind::Bytes | Kind::Null))
    {
        let is_photo = match feature["_type"].as_str() {
            Some(name) => name == "Image",
            None => matches!(start.content(&bytes)?, Content::Photo | Content::Nothing),
        };
        return Ok(if is_photo {
            Role::Photos { bytes, path: member(field, "path") }
        } else {
            Role::Unread
        });
    }

    let [leaf] = &field.leaves[..] else { return Ok(Role::Unread) };
    let is_readable = match leaf.descriptor.max_rep_level() {
        0 => leaf.depth == 0 && leaf.kind != Kind::Other,
        1 if leaf.depth == 0 || (field.is_marked_list && leaf.depth <= 2) => {
            matches!(
                leaf.kind,
                Kind::Text | Kind::Bytes | Kind::Signed | Kind::Unsigned | Kind::Null
            ) || is_wanted_vector(&field.name, leaf, start, expected)?
        }
        _ => false,
    };

    if !is_readable {
        return Ok(Role::Unread);
    }
    let mut leaf = leaf.clone();
    if leaf.kind == Kind::Bytes {
        match start.content(&leaf)? {
            Content::Photo if !leaf.is_list() => {
                return Ok(Role::Photos { bytes: leaf, path: None });
            }
            Content::Photo | Content::Other => return Ok(Role::Unread),
            Content::Text | Content::Nothing => {}
        }
    } else if let Kind::Timestamp { unit, zone: None } = leaf.kind
        && !start.has(&leaf, |text| !text.is_empty() && !text.ends_with(" 00:00:00"))?
    {
        leaf.kind = Kind::Day { unit };
    } else if matches!(leaf.kind, Kind::Signed | Kind::Unsigned)
        && let Some(names) = class_names(feature)
    {
        leaf.kind = Kind::Class(names);
        leaf.is_category = true;
    }
    Ok(Role::Cells(leaf))
}

/// Whether a list of other values than strings and integers may be what is learnt. An embedding stays unread.
fn is_wanted_vector(
    name: &str,
    leaf: &Leaf,
    start: &Start,
    expected: &Expected,
) -> io::Result<bool> {
    if expected.is_untyped || leaf.kind == Kind::Other {
        return Ok(false);
    }
    Ok(if expected.needs(name) || expected.is_target(name) {
        true
    } else if expected.keeps_lists() {
        may_name_label(name)
            || (expected.targets.is_empty()
                && !start.has(leaf, |text| text.contains(|sign| ('2'..='9').contains(&sign)))?)
    } else {
        label_rank(name).is_some() && !start.has(leaf, |text| text.starts_with('['))?
    })
}

fn declared_type(leaf: &Leaf, keeps_types: bool) -> Option<ColumnType> {
    if leaf.is_list() {
        None
    } else if keeps_types && leaf.is_category {
        Some(ColumnType::Category)
    } else if leaf.kind.is_number() {
        Some(ColumnType::Number)
    } else {
        (keeps_types && leaf.kind == Kind::Text).then_some(ColumnType::Text)
    }
}

fn member(field: &Field, name: &str) -> Option<Leaf> {
    let mut members = field.leaves.iter().filter(|leaf| leaf.depth == 1 && !leaf.is_list());
    members.find(|leaf| leaf.descriptor.name() == name).cloned()
}

/// Of a `ClassLabel`, or of a list of them in either of its notations.
fn class_names(feature: &Value) -> Option<Arc<[String]>> {
    let places = [feature, &feature["feature"], &feature[0]];
    let label = places.into_iter().find(|place| place["_type"] == "ClassLabel")?;
    let names = label["names"].as_array()?.iter();
    Some(names.map(|name| name.as_str().map_or_else(|| name.to_string(), str::to_owned)).collect())
}

/// The first rows of a file.
struct Start<'a> {
    pass: Arc<Pass>,
    groups: &'a [Group],
}

impl Start<'_> {
    /// Whether `test` holds for any of them.
    fn any(
        &self,
        leaf: &Leaf,
        test: &mut dyn FnMut(&mut dyn Cursor) -> io::Result<bool>,
    ) -> io::Result<bool> {
        let mut left = MAX_PEEKED_ROWS;
        for group in self.groups {
            let mut cursor = cursor::open(&self.pass, group, leaf, 1);
            for _ in 0..group.rows.min(left) {
                if test(&mut *cursor)? {
                    return Ok(true);
                }
            }
            left = left.saturating_sub(group.rows);
            if left == 0 {
                break;
            }
        }
        Ok(false)
    }

    fn has(&self, leaf: &Leaf, test: fn(&str) -> bool) -> io::Result<bool> {
        self.any(leaf, &mut |cursor| cursor.text().map(test))
    }

    /// Judges by several values, since the first photo may be broken.
    fn content(&self, leaf: &Leaf) -> io::Result<Content> {
        const MAX_VALUES: usize = 8;
        let mut content = Content::Nothing;
        let mut seen = 0;
        self.any(leaf, &mut |cursor| {
            let Some(bytes) = cursor.bytes()?.filter(|bytes| !bytes.is_empty()) else {
                return Ok(false);
            };
            // Text comes first: "BMW" and "P1" begin as images do.
            if bytes.contains(&0) || str::from_utf8(bytes).is_err() {
                content = if image::guess_format(bytes).is_ok() {
                    Content::Photo
                } else {
                    Content::Other
                };
            } else if content == Content::Nothing {
                content = Content::Text;
            }
            seen += 1;
            Ok(content == Content::Photo || seen == MAX_VALUES)
        })?;
        Ok(content)
    }
}

//! Decides which columns become cells, which holds the photos, and which are not read.

use std::{io, sync::Arc};

use serde_json::Value;

use super::{
    cursor::{self, Cursor},
    footer::{Field, Footer, Group, Leaf},
    source::Pass,
    spelling::Kind,
};

/// Rows that are looked at where the schema does not tell what a column holds.
const MAX_PEEKED_ROWS: usize = 1000;

#[derive(Debug, Default)]
pub(super) struct Columns {
    pub(super) names: Vec<String>,
    /// One for each name. Photos without paths have none.
    pub(super) cells: Vec<Option<Leaf>>,
    pub(super) photos: Option<(usize, Leaf)>,
    pub(super) unread: Vec<String>,
}

enum Role {
    Cells(Leaf),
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

pub(super) fn choose(footer: &Footer, pass: Arc<Pass>) -> io::Result<Columns> {
    let start = Start { pass, groups: &footer.groups };
    let features = footer.hub["info"]["features"].as_object();
    let mut described = std::collections::BTreeSet::new();
    let mut columns = Columns::default();
    // pandas stores its index last, where it would pass for the label. In CSV it comes first.
    let mut fields = Vec::from_iter(&footer.fields);
    fields.sort_by_key(|field| !footer.index.contains(&field.name));
    for field in fields {
        // Columns of one name must not multiply a long list of classes.
        let feature = match features.and_then(|all| all.get(&field.name)) {
            Some(feature) if described.insert(&field.name) => feature,
            _ => &Value::Null,
        };
        let cells = match role(field, feature, &start)? {
            Role::Cells(leaf) => Some(leaf),
            Role::Photos { bytes, path } if columns.photos.is_none() => {
                columns.photos = Some((columns.names.len(), bytes));
                path
            }
            Role::Photos { .. } | Role::Unread => {
                columns.unread.push(field.name.clone());
                continue;
            }
        };
        columns.names.push(field.name.clone());
        columns.cells.push(cells);
    }
    Ok(columns)
}

fn role(field: &Field, feature: &Value, start: &Start) -> io::Result<Role> {
    // An index without a name is not among the columns that the user knows.
    if field.name.starts_with("__index_level_") {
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
            )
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
    } else if let Kind::Timestamp { unit, is_utc: false } = leaf.kind
        && !start.has_times(&leaf)?
    {
        leaf.kind = Kind::Day { unit };
    } else if matches!(leaf.kind, Kind::Signed | Kind::Unsigned)
        && let Some(names) = class_names(feature)
    {
        leaf.kind = Kind::Class(names);
    }
    Ok(Role::Cells(leaf))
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

    fn has_times(&self, leaf: &Leaf) -> io::Result<bool> {
        self.any(leaf, &mut |cursor| {
            cursor.text().map(|text| !text.is_empty() && !text.ends_with(" 00:00:00"))
        })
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

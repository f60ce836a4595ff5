//! What Arrow and pandas record beside Parquet's own types: zones, durations, periods and categories.

use jiff::{
    fmt::temporal::DateTimeParser,
    tz::{TimeZone, TimeZoneDatabase},
};
use serde_json::Value;

use super::{
    footer::Leaf,
    spelling::{Kind, SECOND},
};
use crate::{formats::table::ColumnType, text::shown};

/// Numbers of types in Arrow's `Schema.fbs`.
const TIMESTAMP: u8 = 10;
const DURATION: u8 = 18;

/// Bytes of the name of a zone.
const MAX_ZONE: usize = 64;

/// A place in a FlatBuffer. Arrow's own reader would add a dozen packages to the build.
#[derive(Clone, Copy)]
pub(super) struct Place<'a> {
    buffer: &'a [u8],
    at: usize,
}

impl<'a> Place<'a> {
    /// A schema is a message that follows a mark and its length.
    fn of_schema(schema: &'a [u8]) -> Option<Self> {
        let at = if schema.starts_with(&[0xff; 4]) { 8 } else { 4 };
        Self { buffer: schema, at }.follow()?.child(2)
    }

    /// The description of a column in a schema.
    pub(super) fn of_column(schema: &'a [u8], column: usize) -> Option<Self> {
        Self::of_schema(schema)?.child(1)?.plus(4 + 4 * column).follow()
    }

    /// Where a schema describes each of its columns, and where its metadata lie.
    pub(super) fn of_parts(schema: &'a [u8]) -> Option<(Vec<usize>, Option<usize>)> {
        let table = Self::of_schema(schema)?;
        let count = u32::from_le_bytes(table.child(1)?.bytes()?) as usize;
        let columns = (0..count).map(|column| Some(Self::of_column(schema, column)?.at));
        Some((columns.collect::<Option<_>>()?, table.child(2).map(|place| place.at)))
    }

    fn plus(self, bytes: usize) -> Self {
        Self { at: self.at.saturating_add(bytes), ..self }
    }

    fn bytes<const N: usize>(self) -> Option<[u8; N]> {
        self.buffer.get(self.at..)?.first_chunk().copied()
    }

    fn follow(self) -> Option<Self> {
        Some(self.plus(u32::from_le_bytes(self.bytes()?) as usize))
    }

    /// A field of a table, unless it has its default. The table points back to a list of their offsets.
    fn field(self, id: usize) -> Option<Self> {
        let at = self.at.checked_sub_signed(i32::from_le_bytes(self.bytes()?) as isize)?;
        let entry = |bytes| {
            Self { at, ..self }.plus(bytes).bytes().map(u16::from_le_bytes).map(usize::from)
        };
        let offset = entry(4 + 2 * id)?;
        (offset > 0 && 4 + 2 * id < entry(0)?).then_some(self.plus(offset))
    }

    fn child(self, id: usize) -> Option<Self> {
        self.field(id)?.follow()
    }

    /// The details of a column's type, if it is this one.
    fn of_type(self, number: u8) -> Option<Self> {
        if self.field(2)?.bytes()? == [number] { self.child(3) } else { None }
    }

    fn text(self) -> Option<&'a str> {
        let length = u32::from_le_bytes(self.bytes()?) as usize;
        str::from_utf8(self.buffer.get(self.at + 4..)?.get(..length.min(MAX_ZONE))?).ok()
    }
}

/// Gives timestamps their recorded zone if `keeps_types` is set. Says why if they stay in UTC instead.
pub(super) fn apply_zone(
    leaf: &mut Leaf,
    arrow: Option<Place<'_>>,
    pandas: &Value,
    keeps_types: bool,
) -> Option<String> {
    let Kind::Timestamp { zone, .. } = &mut leaf.kind else { return None };
    let name = arrow
        .and_then(|column| column.of_type(TIMESTAMP)?.child(1)?.text())
        .or(pandas["metadata"]["timezone"].as_str())?;
    // As a rule of POSIX, `UTC+02:00` would lie west of Greenwich.
    let bare = match name.trim_start_matches("dateutil/").trim_start_matches("UTC") {
        "" | "Z" | "Etc/UTC" => "UTC",
        bare => bare,
    };
    let name = shown(name);
    match DateTimeParser::new().parse_time_zone_with(&TimeZoneDatabase::bundled(), bare) {
        Ok(found) if keeps_types => {
            *zone = Some(found);
            None
        }
        Ok(found) => (found != TimeZone::UTC)
            .then(|| "a model trained anew with today's defaults gets local times".to_owned()),
        Err(_) => {
            Some(format!("the zone `{name:.MAX_ZONE$}` is unknown; write one such as Europe/Paris"))
        }
    }
}

/// Refines a column by its descriptions.
pub(super) fn apply(leaf: &mut Leaf, arrow: Option<Place<'_>>, pandas: &Value) {
    leaf.is_category |= arrow.and_then(|column| column.field(4)).is_some() || is_category(pandas);
    let numpy = pandas["numpy_type"].as_str().unwrap_or_default();
    if let Kind::Time { unit } = leaf.kind
        && numpy.starts_with("timedelta")
    {
        // fastparquet stores a duration as a time of day.
        leaf.kind = Kind::Duration { unit };
    } else if leaf.kind == Kind::Signed {
        if let Some(duration) = arrow.and_then(|column| column.of_type(DURATION)) {
            // Seconds are 0, and each further unit is a thousandth.
            let [unit] = duration.field(0).and_then(Place::bytes).unwrap_or([1]);
            leaf.kind = Kind::Duration { unit: SECOND / 1000_i64.pow(unit.min(3).into()) };
        } else if let Some(frequency) = numpy.strip_prefix("period[") {
            leaf.kind = period(frequency);
        }
    }
}

/// The type of a column that has become folders. No number is written with a leading zero.
pub(super) fn of_partition(pandas: &Value, value: &str) -> Option<ColumnType> {
    if is_category(pandas) {
        return Some(ColumnType::Category);
    }
    let is_text = matches!(pandas["pandas_type"].as_str(), Some("unicode" | "object"));
    (is_text || (value.starts_with('0') && value != "0")).then_some(ColumnType::Text)
}

fn is_category(pandas: &Value) -> bool {
    pandas["pandas_type"] == "categorical"
}

/// pandas stores a period as its number since 1970. Weeks and rarer ones stay numbers.
fn period(frequency: &str) -> Kind {
    match frequency.trim_start_matches(char::is_numeric).split(['-', ']']).next() {
        Some("Y" | "A") => Kind::Months(12),
        Some("Q") => Kind::Months(3),
        Some("M") => Kind::Months(1),
        Some("D") => Kind::Date,
        Some("h" | "H") => Kind::Timestamp { unit: 3600 * SECOND, zone: None },
        Some("min" | "T") => Kind::Timestamp { unit: 60 * SECOND, zone: None },
        Some("s" | "S") => Kind::Timestamp { unit: SECOND, zone: None },
        _ => Kind::Signed,
    }
}

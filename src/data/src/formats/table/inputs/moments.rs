//! Reads a column of dates and times as the clocks of the training showed them.

use std::collections::BTreeSet;

use jiff::{
    fmt::temporal::DateTimeParser,
    tz::{Offset, TimeZone, TimeZoneDatabase},
};

use super::spelling::date_order;
use crate::{
    column::{Column, dates::DatePart, facts::Zone, moment::Moment},
    error::DataError,
    formats::table::sheet::Sheet,
    source::hints::Hints,
};

/// Many zones explain the offsets of one year. These are tried first, because most people with summer time live there.
const LARGE_ZONES: &str = "Europe/London Europe/Berlin Europe/Athens America/New_York America/Chicago \
    America/Denver America/Los_Angeles Australia/Sydney";

/// No place has had more offsets within the years of a table.
const MAX_OFFSETS: usize = 3;

/// So many rows from several places are not all in UTC by chance.
const MIN_IN_UTC: usize = 5;

/// Smaller numbers would be seconds of the first days of 1970. They rather count days, from one of several starts.
const MIN_UNIX: f64 = 1e8;

/// Unix time is in seconds, or in thousandths, millionths or billionths of one.
const UNIX_UNITS: [f64; 4] = [1.0, 1e3, 1e6, 1e9];

/// How the cells of one column become moments.
#[derive(Clone)]
pub(in crate::formats::table) struct Moments {
    column: usize,
    notation: DatePart,
    zone: Option<TimeZone>,
    /// The units in a second, if the column has Unix times.
    unix_unit: Option<f64>,
}

impl Moments {
    /// For a training table. Also returns the zone of its times, if it has any.
    pub(super) fn detect(sheet: &Sheet, column: usize, notation: DatePart) -> (Self, Option<Zone>) {
        let zone = zone_of(sheet, column, notation);
        (Self { column, notation, zone: zone.as_ref().and_then(open), unix_unit: None }, zone)
    }

    /// For the `inputs` of a model that come from the column `name`, among them `part`.
    pub(in crate::formats::table) fn for_model(
        sheet: &Sheet,
        column: usize,
        (name, part): (&str, DatePart),
        inputs: &[Column],
        hints: &Hints,
    ) -> Result<Self, DataError> {
        let notation = part.in_order(date_order(sheet, column, (name, part), hints)?);
        let zone = hints.columns.zones.get(name);
        let unix_unit = unix_unit(sheet, column);
        let moments = Self { column, notation, zone: zone.and_then(open), unix_unit };

        let mut parts = Column::grouped(inputs).filter_map(Column::date_part);
        if parts.any(|(_, part)| part.is_hour())
            && zone.is_some_and(|zone| moments.lacks_local_time(sheet, zone))
        {
            let reason = "its times are in UTC, but the model has learnt local times, and does not know their zone; \
                          write them as the training table did";
            return Err(sheet.error_at(None, Some(column), reason.to_owned()));
        }
        Ok(moments)
    }

    /// Whether the cells are in UTC, and cannot be converted to the clocks of the training.
    fn lacks_local_time(&self, sheet: &Sheet, trained: &Zone) -> bool {
        let least = match trained {
            Zone::Named(_) => return false,
            // pandas counts a time without a zone as if it were in UTC.
            Zone::Unstated if self.unix_unit.is_some() => return false,
            Zone::Unstated => 1,
            Zone::Several => MIN_IN_UTC,
        };
        let mut all = (0..sheet.rows()).filter_map(|row| self.at(sheet, row));
        all.clone().all(|moment| moment.offset() == Some(Offset::UTC))
            && all.nth(least - 1).is_some()
    }

    pub(in crate::formats::table) fn at(&self, sheet: &Sheet, row: usize) -> Option<Moment> {
        let cell = sheet.cell(row, self.column);
        let moment = self.notation.parse(cell).or_else(|| match self.unix_unit {
            Some(unit) => Moment::of_unix(sheet.number(row, self.column)? / unit),
            None => Moment::of_digits(cell),
        })?;
        Some(self.zone.as_ref().map_or(moment, |zone| moment.in_zone(zone)))
    }
}

/// The coarsest unit in which a column's numbers are Unix times of a plausible year.
pub(in crate::formats::table) fn unix_unit(sheet: &Sheet, column: usize) -> Option<f64> {
    let numbers = (0..sheet.rows()).filter_map(|row| sheet.number(row, column));
    let largest = numbers.max_by(|one, other| one.abs().total_cmp(&other.abs()))?;
    let mut units = UNIX_UNITS.into_iter();
    units.find(|unit| largest.abs() >= MIN_UNIX && Moment::of_unix(largest / unit).is_some())
}

fn open(zone: &Zone) -> Option<TimeZone> {
    let Zone::Named(name) = zone else { return None };
    DateTimeParser::new().parse_time_zone_with(&TimeZoneDatabase::bundled(), name).ok()
}

fn zone_of(sheet: &Sheet, column: usize, notation: DatePart) -> Option<Zone> {
    if let Some(name) = sheet.declared_zone(column) {
        return Some(Zone::Named(name.to_owned()));
    }

    let moments = sheet.cells(column).filter_map(|cell| notation.parse(cell));
    let zoned = Vec::from_iter(moments.clone().filter(|moment| moment.offset().is_some()));
    if zoned.is_empty() {
        return moments.clone().any(Moment::has_time).then_some(Zone::Unstated);
    }

    // Some rows may come from a source that gives UTC.
    let local = zoned.iter().copied().filter(|moment| moment.offset() != Some(Offset::UTC));
    let name = explaining(&zoned).or_else(|| explaining(&Vec::from_iter(local)));
    Some(name.map_or(Zone::Several, Zone::Named))
}

/// The name of a zone that has the offsets of all these moments.
fn explaining(moments: &[Moment]) -> Option<String> {
    let offsets = BTreeSet::from_iter(moments.iter().filter_map(|moment| moment.offset()));
    if let [only] = Vec::from_iter(&offsets)[..] {
        return Some(only.to_string());
    }
    if offsets.len() > MAX_OFFSETS {
        return None;
    }

    let database = TimeZoneDatabase::bundled();
    let all = BTreeSet::from_iter(database.available().map(|name| name.to_string()));
    let mut names = LARGE_ZONES.split(' ').map(str::to_owned).chain(all);
    names.find(|name| {
        database.get(name).is_ok_and(|zone| {
            moments
                .iter()
                .all(|it| it.instant().is_none_or(|at| Some(zone.to_offset(at)) == it.offset()))
        })
    })
}

//! Reads a column of dates and times as the clocks of the training showed them.

use std::collections::BTreeSet;

use jiff::tz::{Offset, TimeZone, TimeZoneDatabase};

use crate::{
    column::{
        Column,
        dates::{DatePart, OrderEvidence},
        facts::Zone,
        moment::Moment,
    },
    error::DataError,
    formats::table::{sheet::Sheet, time::unix_unit},
    source::{choices::DateOrder, hints::Hints},
    text::shown,
};

/// Many zones explain the offsets of one year. These are tried first, because most people with summer time live there.
const LARGE_ZONES: &str = "Europe/London Europe/Berlin Europe/Athens America/New_York America/Chicago \
    America/Denver America/Los_Angeles Australia/Sydney";

/// No place has had more offsets within the years of a table.
const MAX_OFFSETS: usize = 3;

/// So many rows from several places are not all in UTC by chance.
const MIN_IN_UTC: usize = 5;

const NAME_THE_ORDER: &str =
    "write dates as 2024-05-17 (or give --date-order day-first or month-first)";
const NOT_LOCAL: &str = "its times are in UTC, but the model has learnt local times, and does not know their zone; write \
                         them as the training table did";
const SUMMER_TIME: &str = "its offset is an hour from that of the training, which may be summer time or another place; \
                           leave the offset out for local times, or write the times in UTC";

/// How the cells of one column become moments.
#[derive(Clone)]
pub(in crate::formats::table) struct Moments {
    column: usize,
    notation: DatePart,
    zone: Option<TimeZone>,
    /// Whether the training is known to have had times of day.
    has_times: bool,
    /// The units in a second, if the column has Unix times.
    unix_unit: Option<f64>,
}

impl Moments {
    /// For a training table.
    pub(super) fn detect(sheet: &Sheet, column: usize, notation: DatePart) -> Self {
        Self::new(column, notation, zone_of(sheet, column, notation).as_ref(), None)
    }

    fn new(column: usize, notation: DatePart, zone: Option<&Zone>, unix_unit: Option<f64>) -> Self {
        Self { column, notation, zone: zone.and_then(open), has_times: zone.is_some(), unix_unit }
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
        let moments = Self::new(column, notation, zone, unix_unit(sheet, column));

        let mut parts = Column::grouped(inputs).filter_map(Column::date_part);
        let reads_hour = parts.any(|(_, part)| part.is_hour());
        match zone.filter(|_| reads_hour).and_then(|zone| moments.doubt(sheet, zone)) {
            Some(reason) => Err(sheet.error_at(None, Some(column), reason.to_owned())),
            None => Ok(moments),
        }
    }

    /// Why the cells cannot be converted to the clocks of the training.
    fn doubt(&self, sheet: &Sheet, trained: &Zone) -> Option<&'static str> {
        let mut all = (0..sheet.rows()).filter_map(|row| self.as_written(sheet, row));
        let least = match trained {
            Zone::Named(_) => return None,
            Zone::Offset { seconds, months } => {
                let may_be_summer_time = |moment: Moment| {
                    let offset = moment.offset().filter(|offset| *offset != Offset::UTC);
                    moment.month_bit() & months == 0
                        && offset.is_some_and(|it| (it.seconds() - seconds).abs() == 3600)
                };
                return all.any(may_be_summer_time).then_some(SUMMER_TIME);
            }
            // pandas counts a time without a zone as if it were in UTC.
            Zone::Unstated if self.unix_unit.is_some() => return None,
            Zone::Unstated => 1,
            Zone::Several => MIN_IN_UTC,
        };
        let are_in_utc = all.clone().all(|moment| moment.offset() == Some(Offset::UTC));
        (are_in_utc && all.nth(least - 1).is_some()).then_some(NOT_LOCAL)
    }

    fn as_written(&self, sheet: &Sheet, row: usize) -> Option<Moment> {
        let cell = sheet.cell(row, self.column);
        self.notation.parse(cell).or_else(|| match self.unix_unit {
            Some(unit) => Moment::of_unix(sheet.number(row, self.column)? / unit),
            None => Moment::of_digits(cell),
        })
    }

    pub(in crate::formats::table) fn at(&self, sheet: &Sheet, row: usize) -> Option<Moment> {
        let moment = self.as_written(sheet, row)?;
        let moment = if self.has_times { moment.or_midnight() } else { moment };
        Some(self.zone.as_ref().map_or(moment, |zone| moment.in_zone(zone)))
    }

    /// Says so if Unix times are read without a zone to convert them to.
    pub(in crate::formats::table) fn remark(&self, column: &str) -> Option<String> {
        (self.unix_unit.is_some() && self.zone.is_none()).then(|| {
            format!(
                "the numbers in `{}` are read as times, on a clock that shows UTC",
                shown(column)
            )
        })
    }
}

/// No country writes the month first with dots, as in `03.04.2024`.
pub(super) fn has_dots(cell: &str) -> bool {
    !cell.contains(['/', '-'])
}

/// The order in which a column of dates is read for the input `part`, which comes from the column `name`.
///
/// # Errors
/// If neither the file, nor the training, nor the user decides it.
fn date_order(
    sheet: &Sheet,
    column: usize,
    (name, part): (&str, DatePart),
    hints: &Hints,
) -> Result<DateOrder, DataError> {
    match (OrderEvidence::of(sheet.cells(column)), hints.date_order) {
        (OrderEvidence::Proven(order), _) | (_, Some(order)) => Ok(order),
        (OrderEvidence::Ambiguous(cell), None) if has_dots(cell) => Ok(DateOrder::DayFirst),
        (OrderEvidence::Ambiguous(cell), None)
            if hints.unordered_dates.iter().any(|unordered| unordered == name) =>
        {
            let reason = format!("`{}` may have the day or the month first", shown(cell));
            Err(sheet.error_at(None, Some(column), format!("{reason}; {NAME_THE_ORDER}")))
        }
        (OrderEvidence::Ambiguous(_) | OrderEvidence::Irrelevant, None) => Ok(part.order()),
    }
}

fn open(zone: &Zone) -> Option<TimeZone> {
    match zone {
        Zone::Named(name) => TimeZoneDatabase::bundled().get(name).ok(),
        Zone::Offset { seconds, .. } => Offset::from_seconds(*seconds).ok().map(TimeZone::fixed),
        Zone::Unstated | Zone::Several => None,
    }
}

/// The zone of a column's times; `None` if it has only dates.
pub(super) fn zone_of(sheet: &Sheet, column: usize, notation: DatePart) -> Option<Zone> {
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
    let zone = explaining(&zoned).or_else(|| explaining(&Vec::from_iter(local)));
    Some(zone.unwrap_or(Zone::Several))
}

/// A zone that has the offsets of all these moments.
fn explaining(moments: &[Moment]) -> Option<Zone> {
    let offsets = BTreeSet::from_iter(moments.iter().filter_map(|moment| moment.offset()));
    if let [only] = Vec::from_iter(&offsets)[..] {
        let months = moments.iter().fold(0, |all, moment| all | moment.month_bit());
        return Some(Zone::Offset { seconds: only.seconds(), months });
    }
    if offsets.len() > MAX_OFFSETS {
        return None;
    }

    let database = TimeZoneDatabase::bundled();
    let all = BTreeSet::from_iter(database.available().map(|name| name.to_string()));
    let mut names = LARGE_ZONES.split(' ').map(str::to_owned).chain(all);
    names
        .find(|name| {
            database.get(name).is_ok_and(|zone| {
                moments
                    .iter()
                    .all(|it| it.instant().is_none_or(|at| Some(zone.to_offset(at)) == it.offset()))
            })
        })
        .map(Zone::Named)
}

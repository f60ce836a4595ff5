//! Dates and times, which become a column of numbers for each of their parts.
//!
//! Rule: the name of such a column says how to read it, as in `sold (month, day first)`, because a single row
//! cannot show whether 03/04 is in March.

use std::cmp::Ordering;

use super::moment::Moment;
use crate::source::choices::DateOrder;

const PARTS: [&str; 6] = ["year", "month", "day", "weekday", "hour", "minute"];
const DAY_FIRST: &str = ", day first";
const QUARTERLY: &str = ", of quarters";

/// One of the numbers in a date.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DatePart {
    /// An index into [`PARTS`].
    part: usize,
    is_day_first: bool,
    /// Whether the cells are quarters, as in `1990Q1`.
    is_quarterly: bool,
}

/// What the cells of a column say about the order of day and month.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OrderEvidence<'a> {
    /// More cells are dates in this order than in the other.
    Proven(DateOrder),
    /// This cell is another date in each order, and no cell decides.
    Ambiguous(&'a str),
    /// The order makes no difference, as in `2024-05-17`.
    Irrelevant,
}

impl<'a> OrderEvidence<'a> {
    pub(crate) fn of(cells: impl Iterator<Item = &'a str>) -> Self {
        let mut only_day_first = 0_usize;
        let mut only_month_first = 0_usize;
        let mut ambiguous = None;
        for cell in cells {
            match (Moment::parse(cell, true), Moment::parse(cell, false)) {
                (Some(_), None) => only_day_first += 1,
                (None, Some(_)) => only_month_first += 1,
                (one, other) if one != other => ambiguous = ambiguous.or(Some(cell)),
                _ => {}
            }
        }

        match only_day_first.cmp(&only_month_first) {
            Ordering::Greater => Self::Proven(DateOrder::DayFirst),
            Ordering::Less => Self::Proven(DateOrder::MonthFirst),
            Ordering::Equal => ambiguous.map_or(Self::Irrelevant, Self::Ambiguous),
        }
    }
}

impl DatePart {
    /// The parts of a column, if nearly all of its cells are dates or times. `named` is the user's order.
    pub(crate) fn all_of(cells: &[&str], named: Option<DateOrder>) -> Option<Vec<Self>> {
        let is_day_first = match (OrderEvidence::of(cells.iter().copied()), named) {
            (OrderEvidence::Proven(order), _) | (OrderEvidence::Ambiguous(_), Some(order)) => {
                order == DateOrder::DayFirst
            }
            // Only the United States put the month first, and they write slashes.
            (OrderEvidence::Ambiguous(_), None) => !cells.iter().any(|cell| cell.contains('/')),
            (OrderEvidence::Irrelevant, _) => false,
        };
        let dates = cells.iter().filter(|cell| Moment::parse(cell, is_day_first).is_some()).count();
        (!cells.is_empty() && dates * 10 >= cells.len() * 9).then(|| {
            (0..PARTS.len()).map(|part| Self { part, is_day_first, is_quarterly: false }).collect()
        })
    }

    /// The year and the month, if nearly all cells are quarters.
    pub(crate) fn of_quarters(cells: &[&str]) -> Option<Vec<Self>> {
        let quarters = cells.iter().filter_map(|cell| Moment::of_quarter(cell)).count();
        (quarters * 10 > cells.len() * 9).then(|| {
            [0, 1].map(|part| Self { part, is_day_first: false, is_quarterly: true }).into()
        })
    }

    /// The parts that are more significant than this one.
    pub(crate) fn above(self) -> impl Iterator<Item = Self> {
        (0..self.part).map(move |part| Self { part, ..self }).filter(|part| !part.is_weekday())
    }

    pub(crate) fn is_weekday(self) -> bool {
        PARTS[self.part] == "weekday"
    }

    pub(crate) fn is_month_or_day(self) -> bool {
        matches!(PARTS[self.part], "month" | "day")
    }

    pub(crate) fn order(self) -> DateOrder {
        if self.is_day_first { DateOrder::DayFirst } else { DateOrder::MonthFirst }
    }

    pub(crate) fn in_order(self, order: DateOrder) -> Self {
        Self { is_day_first: order == DateOrder::DayFirst, ..self }
    }

    /// The name of this part of a column.
    pub(crate) fn name(self, column: &str) -> String {
        let order = if self.is_day_first { DAY_FIRST } else { "" };
        let form = if self.is_quarterly { QUARTERLY } else { order };
        format!("{column} ({}{form})", PARTS[self.part])
    }

    /// The reverse of [`DatePart::name`].
    pub(crate) fn named(name: &str) -> Option<(&str, Self)> {
        let (column, words) = name.strip_suffix(')')?.rsplit_once(" (")?;
        let word = words.strip_suffix(DAY_FIRST).or(words.strip_suffix(QUARTERLY)).unwrap_or(words);
        let part = PARTS.iter().position(|part| *part == word)?;
        Some((
            column,
            Self {
                part,
                is_day_first: words.ends_with(DAY_FIRST),
                is_quarterly: words.ends_with(QUARTERLY),
            },
        ))
    }

    /// `None` if the cell is no date or time in this part's notation.
    pub(crate) fn parse(self, cell: &str) -> Option<Moment> {
        if self.is_quarterly {
            Moment::of_quarter(cell)
        } else {
            Moment::parse(cell, self.is_day_first)
        }
    }

    pub(crate) fn is_hour(self) -> bool {
        PARTS[self.part] == "hour"
    }

    /// `None` if the moment lacks this part. Monday is 1, and seconds are a fraction of the minute.
    pub(crate) fn of(self, Moment { day, time }: Moment) -> Option<f64> {
        Some(match PARTS[self.part] {
            "year" => day?.year.into(),
            "month" => day?.month.into(),
            "day" => day?.day?.into(),
            "weekday" => day?.day.and(day?.date())?.weekday().to_monday_one_offset().into(),
            "hour" => time?.hour.into(),
            _ => f64::from(time?.minute) + time?.second / 60.0,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(part: DatePart, cell: &str) -> Option<f64> {
        part.of(part.parse(cell)?)
    }

    #[test]
    fn each_part_is_a_number() {
        let cell = "2024-05-17 1:05:30 PM";
        let parts = DatePart::all_of(&[cell], None).unwrap();
        let numbers = Vec::from_iter(parts.iter().filter_map(|part| read(*part, cell)));
        assert_eq!(numbers, [2024.0, 5.0, 17.0, 5.0, 13.0, 5.5]);
        assert_eq!(parts.iter().filter_map(|part| read(*part, "Dec 1999")).count(), 2);
    }

    #[test]
    fn a_quarter_is_its_first_month_and_its_name_remembers() {
        let name = DatePart::of_quarters(&["1990Q1", "1990-Q2"]).unwrap()[1].name("q");
        let (column, month) = DatePart::named(&name).unwrap();
        assert_eq!((column, read(month, "2001Q4")), ("q", Some(10.0)));
        assert_eq!([read(month, "2001Q5"), read(month, "12Q1")], [None, None]);
        assert_eq!(DatePart::all_of(&["1990Q1"], None), None);
    }

    #[test]
    fn the_column_decides_whether_the_day_comes_first_and_its_name_remembers() {
        let month =
            |cells: &[&str]| DatePart::all_of(cells, None).map(|parts| parts[1].name("a (b)"));
        assert_eq!(month(&["03/04/2024", "25/04/2024"]).unwrap(), "a (b) (month, day first)");
        assert_eq!(month(&["03/04/2024", "04/25/2024"]).unwrap(), "a (b) (month)");
        assert_eq!(month(&["03.04.2024"]).unwrap(), "a (b) (month, day first)");
        assert_eq!(month(&["2024-04-03"]).unwrap(), "a (b) (month)");
        assert_eq!(month(&["2024-04-03", "soon"]), None);
        let (column, part) = DatePart::named("a (b) (month, day first)").unwrap();
        assert_eq!((column, read(part, "03/04/2024")), ("a (b)", Some(4.0)));
    }
}

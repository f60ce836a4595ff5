//! Dates and times, which become a column of numbers for each of their parts.
//!
//! Rule: the name of such a column says how to read it, as in `sold (month, day first)`, because a single row
//! cannot show whether 03/04 is in March.

use std::cmp::Ordering;

use crate::source::choices::DateOrder;

pub(crate) const MONTHS: &str =
    "january february march april may june july august september october november december";

/// Longer cells are texts.
const MAX_LENGTH: usize = 48;

/// Years of two digits from this one on are in the 20th century, as in POSIX.
const CENTURY_TURN: u32 = 69;

const PARTS: [&str; 5] = ["year", "month", "day", "weekday", "hour"];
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
            match (parse(cell, true), parse(cell, false)) {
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
        let dates = cells.iter().filter(|cell| parse(cell, is_day_first).is_some()).count();
        (!cells.is_empty() && dates * 10 >= cells.len() * 9).then(|| {
            (0..PARTS.len()).map(|part| Self { part, is_day_first, is_quarterly: false }).collect()
        })
    }

    /// The year and the month, if nearly all cells are quarters.
    pub(crate) fn of_quarters(cells: &[&str]) -> Option<Vec<Self>> {
        let quarters = cells.iter().filter_map(|cell| quarter(cell)).count();
        (quarters * 10 > cells.len() * 9).then(|| {
            [0, 1].map(|part| Self { part, is_day_first: false, is_quarterly: true }).into()
        })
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

    /// A number that grows with the date and the time of day, in this part's order of day and month.
    pub(crate) fn moment(self, cell: &str) -> Option<f64> {
        let [year, month, day, _, hour] = self.parts(cell)?.map(Option::unwrap_or_default);
        let mut moment = f64::from(((year * 13 + month) * 32 + day) * 24 + hour);

        let clock = cell.split_once(':').map_or("", |(_, clock)| clock);
        let digits =
            clock.split(|sign: char| !sign.is_ascii_digit() && !":.".contains(sign)).next()?;
        let mut parts = digits.split(':').map(|part| part.parse().unwrap_or(0.0));
        for _ in ["minutes", "seconds"] {
            moment = 60.0 * moment + parts.next().unwrap_or(0.0);
        }
        Some(moment)
    }

    /// `None` if the cell is no date, and `Some(None)` if it is one without this part.
    pub(crate) fn read(self, cell: &str) -> Option<Option<f64>> {
        self.parts(cell).map(|parts| parts[self.part].map(f64::from))
    }

    fn parts(self, cell: &str) -> Option<[Option<u32>; 5]> {
        if self.is_quarterly { quarter(cell) } else { parse(cell, self.is_day_first) }
    }
}

/// The numbers of [`PARTS`] for the first month of `1990Q1` or `1990-Q1`.
fn quarter(cell: &str) -> Option<[Option<u32>; 5]> {
    let (year, number) = cell.split_once('Q')?;
    let year = Some(year.trim_end_matches(['-', ' '])).filter(|year| is_year(year))?;
    let number: u32 = number.parse().ok().filter(|number| (1..=4).contains(number))?;
    Some([year.parse().ok(), Some(3 * number - 2), None, None, None])
}

/// The numbers of [`PARTS`]. Monday is 1, and time zones are ignored.
fn parse(cell: &str, is_day_first: bool) -> Option<[Option<u32>; 5]> {
    if cell.len() > MAX_LENGTH {
        return None;
    }
    let (date, hour) = match cell.split_once(':') {
        Some((head, tail)) => {
            let date = head.trim_end_matches(|letter: char| letter.is_ascii_digit());
            (date.trim_end_matches(['T', ' ', ',']), Some(hour(&head[date.len()..], tail)?))
        }
        None => (cell, None),
    };
    if date.is_empty() {
        return hour.map(|_| [None, None, None, None, hour]);
    }
    let (year, month, day) = calendar_day(date, is_day_first)?;
    Some([Some(year), Some(month), day, day.map(|day| weekday(year, month, day)), hour])
}

fn hour(digits: &str, rest: &str) -> Option<u32> {
    let hour = digits.parse().ok().filter(|hour| *hour < 24)?;
    rest.get(..2)?.parse().ok().filter(|minute: &u8| *minute < 60)?;
    let has =
        |half: &[u8]| rest.as_bytes().windows(2).any(|letters| letters.eq_ignore_ascii_case(half));
    Some(match (has(b"am"), has(b"pm")) {
        (true, _) => hour % 12,
        (_, true) => hour % 12 + 12,
        _ => hour,
    })
}

/// The year, the month and, unless it is left out, the day.
fn calendar_day(date: &str, is_day_first: bool) -> Option<(u32, u32, Option<u32>)> {
    let marks = ['-', '/', '.', ' ', ',', '年', '月', '日'];
    let mut words = date.split(marks).filter(|word| !word.is_empty());
    let [Some(first), Some(second), third, None] = std::array::from_fn(|_| words.next()) else {
        return None;
    };

    let (year, month, day) = match third {
        _ if is_year(first) => (first, second, third),
        None if is_year(second) => (second, first, None),
        None => return None,
        Some(year) if named_month(first).is_some() => (year, first, Some(second)),
        Some(year) if is_day_first || named_month(second).is_some() => (year, second, Some(first)),
        Some(year) => (year, first, Some(second)),
    };
    let year = match (year.len(), year.parse().ok()?) {
        (2, year) => year + if year < CENTURY_TURN { 2000 } else { 1900 },
        (4, year @ 1500..2200) => year,
        _ => return None,
    };
    let month = month
        .parse()
        .ok()
        .filter(|month| (1..=12).contains(month))
        .or_else(|| named_month(month))?;
    let day = match day {
        Some(day) => Some(day.parse().ok().filter(|day| (1..=31).contains(day))?),
        None => None,
    };
    Some((year, month, day))
}

fn is_year(word: &str) -> bool {
    word.len() == 4 && word.parse::<u32>().is_ok()
}

/// An English name, or its first three letters or more.
fn named_month(word: &str) -> Option<u32> {
    if word.len() < 3 || !word.starts_with(char::is_alphabetic) {
        return None;
    }
    let at = MONTHS.split(' ').position(|name| {
        name.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word))
    })?;
    Some(at as u32 + 1)
}

/// Sakamoto's method.
fn weekday(year: u32, month: u32, day: u32) -> u32 {
    let year = year - u32::from(month < 3);
    let offset = [0, 3, 2, 5, 0, 3, 5, 1, 4, 6, 2, 4][month as usize - 1];
    (year + year / 4 - year / 100 + year / 400 + offset + day + 6) % 7 + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_spellings_give_the_same_parts() {
        let friday = [2024, 5, 17, 5].map(Some);
        for cell in [
            "2024-05-17",
            "2024/5/17",
            "5/17/24",
            "17 May 2024",
            "May 17, 2024",
            "17-MAY-24",
            "2024年5月17日",
        ] {
            assert_eq!(parse(cell, false).unwrap()[..4], friday, "{cell}");
        }
        assert_eq!(parse("17.05.2024", true).unwrap()[..4], friday);
        for cell in ["2024-05-17T13:05:00+02:00", "5/17/2024 1:05 PM", "13:05"] {
            assert_eq!(parse(cell, false).unwrap()[4], Some(13), "{cell}");
        }
        assert_eq!(parse("Dec 1999", false), Some([Some(1999), Some(12), None, None, None]));
        for cell in [
            "",
            "May",
            "1.2.3",
            "10.0.0.1",
            "555-12-1234",
            "2024-13-01",
            "3:2",
            "é:é",
            "1:é1",
            "Main St 2024",
        ] {
            assert_eq!(parse(cell, false), None, "{cell}");
        }
    }

    #[test]
    fn a_quarter_is_its_first_month_and_its_name_remembers() {
        let name = DatePart::of_quarters(&["1990Q1", "1990-Q2"]).unwrap()[1].name("q");
        let (column, month) = DatePart::named(&name).unwrap();
        assert_eq!((column, month.read("2001Q4")), ("q", Some(Some(10.0))));
        assert_eq!([month.read("2001Q5"), month.read("12Q1")], [None, None]);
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
        assert_eq!((column, part.read("03/04/2024")), ("a (b)", Some(Some(4.0))));
    }
}

//! A date, a time of day or both, read from the usual spellings.

use jiff::{
    Timestamp,
    civil::{Date, DateTime},
    tz::{Offset, TimeZone},
};

pub(crate) const MONTHS: &str =
    "january february march april may june july august september october november december";

/// Longer cells are texts.
const MAX_LENGTH: usize = 64;

/// Years of two digits from this one on are in the 20th century, as in POSIX.
const CENTURY_TURN: u32 = 69;

const YEARS: std::ops::Range<u32> = 1500..2200;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Moment {
    pub(super) day: Option<Day>,
    pub(super) time: Option<Time>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Day {
    pub(super) year: u32,
    pub(super) month: u32,
    /// `None` for a whole month.
    pub(super) day: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Time {
    pub(super) hour: u32,
    pub(super) minute: u32,
    pub(super) second: f64,
    /// `None` if the cell names no zone.
    offset: Option<Offset>,
}

impl Day {
    /// `None` for the 31st of April.
    pub(super) fn date(self) -> Option<Date> {
        Date::new(self.year as i16, self.month as i8, self.day.unwrap_or(1) as i8).ok()
    }
}

impl Moment {
    pub(super) fn parse(cell: &str, is_day_first: bool) -> Option<Self> {
        if cell.len() > MAX_LENGTH {
            return None;
        }
        let Some((head, tail)) = cell.split_once(':') else {
            return Some(Self { day: Some(calendar_day(cell, is_day_first)?), time: None });
        };

        let date = head.trim_end_matches(|letter: char| letter.is_ascii_digit());
        let time = Some(time_of_day(&head[date.len()..], tail)?);
        match date.trim_end_matches(['T', ' ', ',']) {
            "" => Some(Self { day: None, time }),
            date => Some(Self { day: Some(calendar_day(date, is_day_first)?), time }),
        }
    }

    /// The first month of `1990Q1` or `1990-Q1`.
    pub(super) fn of_quarter(cell: &str) -> Option<Self> {
        let (year, number) = cell.split_once('Q')?;
        let year = Some(year.trim_end_matches(['-', ' '])).filter(|year| is_year(year))?;
        let number: u32 = number.parse().ok().filter(|number| (1..=4).contains(number))?;
        let day = Day { year: year.parse().ok()?, month: 3 * number - 2, day: None };
        Some(Self { day: Some(day), time: None })
    }

    /// Reads `20240517`, which may go on with an hour, a minute and a second.
    pub(crate) fn of_digits(cell: &str) -> Option<Self> {
        let digits = cell.trim_suffix(".0");
        // Ten digits of an earlier year are today's Unix times.
        let has_form =
            [8, 12, 14].contains(&digits.len()) || (digits.len() == 10 && digits >= "19");
        if !has_form || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let mut spelt = digits[..4].to_owned();
        for (start, mark) in (4..digits.len()).step_by(2).zip("-- ::".chars()) {
            spelt.push(mark);
            spelt.push_str(&digits[start..start + 2]);
        }
        if digits.len() == 10 {
            spelt.push_str(":00");
        }
        Self::parse(&spelt, false)
    }

    /// So many seconds after 1970 began in UTC.
    pub(crate) fn of_unix(seconds: f64) -> Option<Self> {
        let instant = Timestamp::from_millisecond((seconds * 1e3).round() as i64).ok()?;
        let moment = Self::at(instant, &TimeZone::UTC);
        moment.day.is_some_and(|day| YEARS.contains(&day.year)).then_some(moment)
    }

    fn at(instant: Timestamp, zone: &TimeZone) -> Self {
        let offset = zone.to_offset(instant);
        let local = offset.to_datetime(instant);
        let day = Day {
            year: local.year() as u32,
            month: local.month() as u32,
            day: Some(local.day() as u32),
        };
        let time = Time {
            hour: local.hour() as u32,
            minute: local.minute() as u32,
            second: f64::from(local.second()) + f64::from(local.subsec_nanosecond()) / 1e9,
            offset: Some(offset),
        };
        Self { day: Some(day), time: Some(time) }
    }

    pub(crate) fn has_day(self) -> bool {
        self.day.is_some()
    }

    /// Programs leave the time out if it is midnight.
    pub(crate) fn or_midnight(self) -> Self {
        let midnight = Time { hour: 0, minute: 0, second: 0.0, offset: None };
        Self { time: self.time.or(self.day.and_then(|day| day.day).map(|_| midnight)), ..self }
    }

    /// Its month as a bit; all bits if it has none.
    pub(crate) fn month_bit(self) -> u16 {
        self.day.map_or(u16::MAX, |day| 1 << day.month)
    }

    pub(crate) fn has_time(self) -> bool {
        self.time.is_some()
    }

    pub(crate) fn offset(self) -> Option<Offset> {
        self.time?.offset
    }

    /// Its whole second, if it names its zone. Any day will do for a time that has none.
    pub(crate) fn instant(self) -> Option<Timestamp> {
        let Time { hour, minute, second, offset } = self.time?;
        let date = self.day.map_or(Some(Date::constant(2000, 1, 1)), Day::date)?;
        let time = jiff::civil::Time::new(hour as i8, minute as i8, second as i8, 0).ok()?;
        offset?.to_timestamp(DateTime::from_parts(date, time)).ok()
    }

    /// As the clocks of `zone` show it. One that names no zone is local already.
    pub(crate) fn in_zone(self, zone: &TimeZone) -> Self {
        let Some((instant, written)) = self.instant().zip(self.time) else { return self };
        let local = Self::at(instant, zone);
        let time = local.time.map(|time| Time { second: written.second, ..time });
        Self { day: self.day.and(local.day), time }
    }

    /// A number that grows with time, whatever the zones are.
    pub(crate) fn order(self) -> f64 {
        let Self { day, time } = self.in_zone(&TimeZone::UTC);
        let days = day.map_or(0, |it| (it.year * 13 + it.month) * 32 + it.day.unwrap_or(0));
        let seconds = time.map_or(0.0, |it| f64::from(it.hour * 3600 + it.minute * 60) + it.second);
        f64::from(days) * 86_400.0 + seconds
    }
}

/// `rest` follows the colon, as `05:30.25 pm +02:00`.
fn time_of_day(hour: &str, rest: &str) -> Option<Time> {
    let hour: u32 = hour.parse().ok().filter(|hour| *hour < 24)?;
    let (minute, mut rest) = rest.split_at_checked(2)?;
    let minute = minute.parse().ok().filter(|minute| *minute < 60)?;
    let mut second = 0.0;
    if let Some(seconds) = rest.strip_prefix(':') {
        rest =
            seconds.trim_start_matches(|sign: char| sign.is_ascii_digit() || ".,".contains(sign));
        let digits = seconds[..seconds.len() - rest.len()].replace(',', ".");
        // A leap second counts as the one before.
        second = digits.parse().unwrap_or(0.0_f64).min(59.999_999);
    }

    let rest = rest.trim_start().to_ascii_lowercase().replace('.', "");
    let (hour, zone) = match rest.split_at_checked(2) {
        Some((_, after)) if after.starts_with(char::is_alphabetic) => (hour, &*rest),
        Some(("am", zone)) => (hour % 12, zone),
        Some(("pm", zone)) => (hour % 12 + 12, zone),
        _ => (hour, &*rest),
    };
    Some(Time { hour, minute, second, offset: offset(zone.trim_start()) })
}

/// Reads `z`, `utc`, `+02:00`, `-0700` or `gmt+2`. A name such as `cst` stands for several zones.
fn offset(zone: &str) -> Option<Offset> {
    if matches!(zone, "z" | "utc" | "gmt") {
        return Some(Offset::UTC);
    }
    let (sign, rest) = zone.trim_prefix("utc").trim_prefix("gmt").split_at_checked(1)?;
    let digits = rest.split(|sign: char| !sign.is_ascii_digit() && sign != ':').next()?;
    let (hours, minutes) = match digits.split_once(':') {
        Some((hours, rest)) => (hours, rest.get(..2)?),
        None if digits.len() > 2 => digits.split_at(digits.len() - 2),
        None => (digits, "0"),
    };
    let [hours, minutes] = [hours, minutes].map(|part| part.parse::<u8>().ok().map(i32::from));
    let seconds = hours? * 3600 + minutes? * 60;
    match sign {
        "+" => Offset::from_seconds(seconds).ok(),
        "-" => Offset::from_seconds(-seconds).ok(),
        _ => None,
    }
}

fn calendar_day(date: &str, is_day_first: bool) -> Option<Day> {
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
        (4, year) if YEARS.contains(&year) => year,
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
    Some(Day { year, month, day })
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_spellings_give_the_same_day() {
        let expected = Some(Day { year: 2024, month: 5, day: Some(17) });
        for cell in [
            "2024-05-17",
            "2024/5/17",
            "5/17/24",
            "17 May 2024",
            "May 17, 2024",
            "17-MAY-24",
            "2024年5月17日",
        ] {
            assert_eq!(Moment::parse(cell, false).unwrap().day, expected, "{cell}");
        }
        assert_eq!(Moment::parse("17.05.2024", true).unwrap().day, expected);
        assert_eq!(Moment::of_digits("20240517").unwrap().day, expected);
        assert_eq!(Moment::parse("Dec 1999", false).unwrap().day.unwrap().day, None);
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
            assert_eq!(Moment::parse(cell, false), None, "{cell}");
        }
    }

    #[test]
    fn usual_spellings_give_the_same_instant() {
        let expected = Moment::of_unix(1_715_943_930.0).unwrap();
        for cell in [
            "2024-05-17T11:05:30Z",
            "2024-05-17 11:05:30.000 UTC",
            "2024-05-17T13:05:30+02:00[Europe/Berlin]",
            "2024-05-17 13:05:30+02",
            "5/17/2024 1:05:30 p.m. GMT+2",
            "2024-05-17 16:35:30 +0530",
            "2024-05-16T23:05:30-12:00",
        ] {
            let moment = Moment::parse(cell, false).unwrap();
            assert_eq!(moment.in_zone(&TimeZone::UTC), expected, "{cell}");
        }
        let local = Moment::parse("13:05 America/Lima", false).unwrap();
        assert_eq!((local.time.unwrap().hour, local.offset()), (13, None));
    }
}

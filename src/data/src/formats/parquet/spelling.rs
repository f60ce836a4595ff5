//! Values as text, spelt as pandas writes them to a CSV file.

use std::{
    fmt::{NumBuffer, Write},
    sync::Arc,
};

use half::f16;
use jiff::{Timestamp, tz::TimeZone};
use parquet::data_type::{AsBytes, ByteArray, FixedLenByteArray, Int96};

/// In nanoseconds.
pub(super) const SECOND: i64 = 1_000_000_000;
const DAY: i128 = 86_400 * SECOND as i128;

/// The Julian day of 1970-01-01.
const EPOCH: i128 = 2_440_588;

/// What the values of a column mean. A `unit` is in nanoseconds.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Kind {
    Null,
    Boolean,
    Signed,
    Unsigned,
    Float,
    /// With so many digits after the point.
    Decimal(usize),
    Date,
    Time {
        unit: i64,
    },
    Timestamp {
        unit: i64,
        /// Without one, the values are local times already.
        zone: Option<TimeZone>,
    },
    Duration {
        unit: i64,
    },
    /// Periods of so many months each, counted from 1970.
    Months(i64),
    /// Timestamps that stand for dates, so that midnight is not spelt.
    Day {
        unit: i64,
    },
    Class(Arc<[String]>),
    Text,
    Uuid,
    /// Without an annotation: text, photos or anything else.
    Bytes,
    Other,
}

impl Kind {
    pub(super) fn is_number(&self) -> bool {
        matches!(self, Self::Signed | Self::Unsigned | Self::Float | Self::Decimal(_))
    }
}

pub(super) trait Spell: AsBytes {
    fn spell(&self, kind: &Kind, out: &mut String);

    /// The bits of a number, by which its spelling can be remembered.
    fn bits(&self) -> Option<u64> {
        None
    }
}

impl Spell for bool {
    fn spell(&self, _: &Kind, out: &mut String) {
        out.push_str(if *self { "True" } else { "False" });
    }
}

impl Spell for i32 {
    fn spell(&self, kind: &Kind, out: &mut String) {
        let is_unsigned = matches!(kind, Kind::Unsigned);
        let wide = if is_unsigned { i64::from(*self as u32) } else { i64::from(*self) };
        wide.spell(kind, out);
    }

    fn bits(&self) -> Option<u64> {
        Some(*self as u64)
    }
}

impl Spell for i64 {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others are not stored as integers")]
    fn spell(&self, kind: &Kind, out: &mut String) {
        let wide = i128::from(*self);
        match kind {
            Kind::Unsigned => out.push_str((*self as u64).format_into(&mut NumBuffer::new())),
            Kind::Decimal(scale) => decimal(wide, *scale, out),
            Kind::Date => date(Self::from(*self as i32), out),
            Kind::Time { unit } => time((wide * i128::from(*unit)).rem_euclid(DAY) as Self, out),
            Kind::Timestamp { unit, .. } | Kind::Day { unit } => {
                timestamp(wide * i128::from(*unit), kind, out);
            }
            Kind::Duration { unit } => duration(wide * i128::from(*unit), out),
            Kind::Months(length) => period(self.saturating_mul(*length), *length, out),
            Kind::Class(_) if *self < 0 => {}
            Kind::Class(names) if *self < names.len() as Self => {
                out.push_str(&names[*self as usize])
            }
            _ => out.push_str(self.format_into(&mut NumBuffer::new())),
        }
    }

    fn bits(&self) -> Option<u64> {
        Some(*self as u64)
    }
}

impl Spell for Int96 {
    fn spell(&self, kind: &Kind, out: &mut String) {
        let word = |index: usize| i128::from(self.data()[index]);
        timestamp((word(2) - EPOCH) * DAY + (word(1) << 32) + word(0), kind, out);
    }
}

impl Spell for f32 {
    fn spell(&self, _: &Kind, out: &mut String) {
        float(*self, 1e6, out);
    }

    fn bits(&self) -> Option<u64> {
        Some(self.to_bits().into())
    }
}

impl Spell for f64 {
    fn spell(&self, _: &Kind, out: &mut String) {
        float(*self, 1e16, out);
    }

    fn bits(&self) -> Option<u64> {
        Some(self.to_bits())
    }
}

impl Spell for ByteArray {
    fn spell(&self, kind: &Kind, out: &mut String) {
        match (kind, self.data()) {
            (Kind::Decimal(scale), bytes) => long_decimal(bytes, *scale, out),
            (Kind::Float, &[low, high]) => half_float(f16::from_le_bytes([low, high]), out),
            (Kind::Uuid, bytes) => {
                for (index, byte) in bytes.iter().enumerate() {
                    let dash = if matches!(index, 4 | 6 | 8 | 10) { "-" } else { "" };
                    let _ = write!(out, "{dash}{byte:02x}");
                }
            }
            (_, bytes) => match str::from_utf8(bytes) {
                Ok(text) => out.push_str(text),
                Err(_) => out.push_str(&String::from_utf8_lossy(bytes)),
            },
        }
    }
}

impl Spell for FixedLenByteArray {
    fn spell(&self, kind: &Kind, out: &mut String) {
        ByteArray::spell(self, kind, out);
    }
}

/// From `large` on, NumPy writes an exponent.
fn float<F: zmij::Float + Into<f64> + Copy>(value: F, large: f64, out: &mut String) {
    let size = value.into().abs();
    let mut buffer = zmij::Buffer::new();
    let text = buffer.format(value);
    if (1e-4..large).contains(&size) || size == 0.0 || size.is_infinite() {
        out.push_str(text);
    } else if let Ok(short) = text.parse::<f64>()
        && let Some((digits, exponent)) = format!("{short:e}").split_once('e')
    {
        let _ = write!(out, "{digits}e{:+03}", exponent.parse().unwrap_or(0));
    }
}

fn half_float(value: f16, out: &mut String) {
    const MAX_DIGITS: usize = 5;
    let wide = value.to_f64();
    let mut rounded = (0..MAX_DIGITS).filter_map(|digits| format!("{wide:.digits$e}").parse().ok());
    float(rounded.find(|&short| f16::from_f64(short) == value).unwrap_or(wide), 1e3, out);
}

fn long_decimal(bytes: &[u8], scale: usize, out: &mut String) {
    let sign = -i8::from(bytes.first().is_some_and(|&byte| byte > 127));
    let append = |sum: i128, &byte| Some(sum.checked_mul(256)? + i128::from(byte));
    if let Some(value) = bytes.iter().try_fold(sign.into(), append) {
        return decimal(value, scale, out);
    }
    // More than 38 digits are rounded.
    let value = bytes.iter().fold(f64::from(sign), |sum, &byte| sum * 256.0 + f64::from(byte));
    (0..scale).fold(value, |value, _| value / 10.0).spell(&Kind::Float, out);
}

fn decimal(value: i128, scale: usize, out: &mut String) {
    if value < 0 {
        out.push('-');
    }
    let mut buffer = NumBuffer::new();
    let digits = value.unsigned_abs().format_into(&mut buffer);
    out.extend((digits.len()..=scale).map(|_| '0'));
    out.push_str(digits);
    if scale > 0 {
        out.insert(out.len() - scale, '.');
    }
}

fn duration(nanoseconds: i128, out: &mut String) {
    let sign = if nanoseconds < 0 { "+" } else { "" };
    let _ = write!(out, "{} days {sign}", nanoseconds.div_euclid(DAY));
    time(nanoseconds.rem_euclid(DAY) as i64, out);
}

fn period(months: i64, length: i64, out: &mut String) {
    padded("", 1970 + months.div_euclid(12), 4, out);
    let number = months.rem_euclid(12) / length + 1;
    match length {
        1 => padded("-", number, 2, out),
        3 => padded("Q", number, 1, out),
        _ => {}
    }
}

fn timestamp(mut nanoseconds: i128, kind: &Kind, out: &mut String) {
    let mut offset = None;
    if let Kind::Timestamp { zone: Some(zone), .. } = kind {
        let moment = Timestamp::from_second(nanoseconds.div_euclid(SECOND.into()) as i64);
        let shift = moment.map_or(0, |moment| i64::from(zone.to_offset(moment).seconds()) * SECOND);
        nanoseconds += i128::from(shift);
        offset = Some(shift);
    }

    let days = nanoseconds.div_euclid(DAY);
    let rest = (nanoseconds - days * DAY) as i64;
    date(days as i64, out);
    if rest != 0 || !matches!(kind, Kind::Day { .. }) {
        out.push(' ');
        time(rest, out);
    }
    if let Some(offset) = offset {
        out.push(if offset < 0 { '-' } else { '+' });
        time(offset.abs(), out);
        if out.ends_with(":00") {
            out.truncate(out.len() - ":00".len());
        }
    }
}

/// Howard Hinnant's `civil_from_days`, whose years begin in March.
fn date(days: i64, out: &mut String) {
    let era = (days + 719_468).div_euclid(146_097);
    let day = (days + 719_468).rem_euclid(146_097);
    let year = (day - day / 1460 + day / 36_524 - day / 146_096) / 365;
    let day = day - (365 * year + year / 4 - year / 100);
    let month = (5 * day + 2) / 153;
    padded("", era * 400 + year + month / 10, 4, out);
    padded("-", (month + 2) % 12 + 1, 2, out);
    padded("-", day - (153 * month + 2) / 5 + 1, 2, out);
}

fn time(nanoseconds: i64, out: &mut String) {
    let seconds = nanoseconds / SECOND;
    padded("", seconds / 3600, 2, out);
    padded(":", seconds / 60 % 60, 2, out);
    padded(":", seconds % 60, 2, out);
    match nanoseconds % SECOND {
        0 => {}
        part if part % 1000 == 0 => padded(".", part / 1000, 6, out),
        part => padded(".", part, 9, out),
    }
}

#[inline]
fn padded(before: &str, number: i64, width: u32, out: &mut String) {
    out.push_str(before);
    if (0..10_i64.pow(width)).contains(&number) {
        for place in (0..width).rev() {
            out.push(char::from(b'0' + (number / 10_i64.pow(place) % 10) as u8));
        }
    } else {
        out.push_str(number.format_into(&mut NumBuffer::new()));
    }
}

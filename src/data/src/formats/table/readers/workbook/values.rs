//! The values of a workbook as texts.

use calamine::{DataRef, ExcelDateTime, Style};

/// Whether a style shows numbers as percentages. A quoted or escaped sign is only a text beside the number.
pub(super) fn is_percent(style: &Style) -> bool {
    let code = style.number_format.as_ref().map_or("", |format| &format.format_code);
    code.split('"').step_by(2).any(|unquoted| unquoted.replace("\\%", "").contains('%'))
}

/// 0.17 as `17%`.
pub(super) fn percentage(fraction: f64) -> String {
    // Moving the decimal point adds no error, as multiplying would.
    let scientific = format!("{fraction:e}");
    let moved = scientific.split_once('e').and_then(|(digits, exponent)| {
        format!("{digits}e{}", exponent.parse::<i32>().ok()? + 2).parse().ok()
    });
    as_text(&DataRef::Float(moved.unwrap_or(fraction))) + "%"
}

/// A value as Excel writes it to CSV, without its format.
pub(super) fn as_text(value: &DataRef<'_>) -> String {
    match value {
        DataRef::Int(number) => number.to_string(),
        DataRef::Float(number) if *number == 0.0 || (1e-20..1e20).contains(&number.abs()) => {
            number.to_string()
        }
        DataRef::Float(number) => format!("{number:e}"),
        DataRef::String(text) | DataRef::DurationIso(text) => text.clone(),
        DataRef::SharedString(text) => (*text).to_owned(),
        DataRef::Bool(is_true) => if *is_true { "TRUE" } else { "FALSE" }.to_owned(),
        DataRef::DateTime(moment) => date(moment),
        DataRef::DateTimeIso(text) => {
            text.trim_end_matches('Z').trim_end_matches("T00:00:00").replacen('T', " ", 1)
        }
        DataRef::Error(error) => error.to_string(),
        DataRef::Empty => String::new(),
    }
}

/// As `2024-05-17`, `2024-05-17 13:05:00` or `13:05:00`.
fn date(moment: &ExcelDateTime) -> String {
    const DAY: u64 = 86_400;
    // Excel counts in days, so most times are a little off a whole second. The cast saturates.
    let seconds = (moment.as_f64().abs() * DAY as f64).round() as u64;
    if moment.is_duration() || seconds < DAY {
        return if moment.as_f64() < 0.0 { "-" } else { "" }.to_owned() + &time(seconds);
    }
    let (year, month, day, ..) = moment.to_ymd_hms_milli();
    let day = format!("{year:04}-{month:02}-{day:02}");
    // Rounding must not reach midnight of a day that has not begun.
    let last = (moment.as_f64().abs() as u64).saturating_mul(DAY).saturating_add(DAY - 1);
    match seconds.min(last) % DAY {
        0 => day,
        seconds => format!("{day} {}", time(seconds)),
    }
}

fn time(seconds: u64) -> String {
    format!("{:02}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60)
}

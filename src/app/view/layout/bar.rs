//! The progress bar.

use console::{measure_text_width, style};

use super::{GAP, LABEL, MARGIN};
use crate::text::duration;

/// Columns of the bar in a progress line. A narrow terminal gives it a quarter of its own.
const WIDTH: usize = 20;

pub(crate) fn bar(percent: u64, width: usize) -> String {
    let filled = percent.min(100) as usize * width / 100;
    format!("{}{}", style("━".repeat(filled)).cyan(), style("─".repeat(width - filled)).dim())
}

pub(crate) fn time_left(seconds: f64) -> String {
    format!("{} left", duration(seconds))
}

/// A label, a bar, and as many `figures` as fit.
pub(crate) fn progress_line(
    label: &str,
    percent: u64,
    figures: &[String],
    columns: usize,
) -> String {
    let bar = bar(percent, WIDTH.min(columns / 4));
    let mut text = format!("{bar} {percent:3} %");
    for figure in figures {
        if MARGIN + measure_text_width(&text) + GAP + measure_text_width(figure) < columns {
            text += &format!("{:GAP$}{figure}", "");
        }
    }
    format!("{:>LABEL$}{:GAP$}{text}", style(label).cyan().bold(), "")
}

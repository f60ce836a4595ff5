//! Reads events back from a log, or from the output of `--json`.

use std::{
    fs::File,
    io::{self, BufRead, BufReader, Read as _},
    path::Path,
};

use serde::Deserialize;

use super::{Event, rate::PROGRESS};

const MAX_LINE_BYTES: u64 = 16 << 20;

#[derive(Deserialize)]
struct Line {
    /// Missing in the output of `--json`.
    at: Option<u64>,
    run_name: Option<String>,
    #[serde(flatten)]
    event: Event,
}

/// Reads a log: calls `take` with each event, its time in milliseconds and the run's name if the line has it.
/// Returns the number of unreadable lines.
///
/// # Errors
/// If the file cannot be read.
pub(crate) fn read(path: &Path, take: impl FnMut(&Event, u64, Option<&str>)) -> io::Result<usize> {
    read_from(BufReader::new(File::open(path)?), take)
}

pub(crate) fn read_from(
    mut file: impl BufRead,
    mut take: impl FnMut(&Event, u64, Option<&str>),
) -> io::Result<usize> {
    let mut line = Vec::new();
    let mut unreadable = 0;
    let mut clock = 0;
    while (&mut file).take(MAX_LINE_BYTES).read_until(b'\n', &mut line)? > 0 {
        match serde_json::from_slice(&line) {
            Ok(Line { at, run_name, event }) => {
                // Without times, the regular `progress` events are the clock.
                if matches!(event, Event::Progress { .. }) {
                    clock += PROGRESS.as_millis() as u64;
                }
                take(&event, at.unwrap_or(clock), run_name.as_deref());
            }
            // `--json` repeats one event under its older name.
            Err(_)
                if serde_json::from_slice(&line)
                    .is_ok_and(|object: serde_json::Value| object["event"] == "turn") => {}
            Err(_) => unreadable += usize::from(!line.trim_ascii().is_empty()),
        }
        line.clear();
    }
    Ok(unreadable)
}

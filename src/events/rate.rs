//! The `steps_per_second` of `progress` events.

use std::time::{Duration, Instant};

use crate::text::thousands;

/// Time between two `progress` events.
pub(crate) const PROGRESS: Duration = Duration::from_secs(1);

/// Units of time in seconds, for a speed.
const UNITS: [(f64, &str); 4] = [(1.0, "s"), (60.0, "min"), (3600.0, "h"), (86_400.0, "day")];

/// A speed in the first unit that gives at least one step.
pub(crate) fn speed(per_second: f64) -> String {
    let unit = UNITS.iter().find(|(seconds, _)| per_second * seconds >= 1.0);
    let (seconds, unit) = unit.unwrap_or(&UNITS[UNITS.len() - 1]);
    let tenths = (per_second * seconds * 10.0).round() as u64;
    if tenths == 10 {
        format!("1 step/{unit}")
    } else if tenths >= 100 || tenths.is_multiple_of(10) {
        format!("{} steps/{unit}", thousands((tenths + 5) / 10))
    } else {
        format!("{}.{} steps/{unit}", tenths / 10, tenths % 10)
    }
}

/// Measures how fast the slowest shard was between two `progress` events.
#[derive(Debug)]
pub(crate) struct StepRate {
    slowest: u64,
    at: Instant,
}

impl StepRate {
    pub(crate) fn start() -> Self {
        Self { slowest: 0, at: Instant::now() }
    }

    /// Time since the last report.
    pub(crate) fn elapsed(&self) -> Duration {
        self.at.elapsed()
    }

    /// Returns the steps per second since the last report.
    pub(crate) fn report(&mut self, shards: &[u64]) -> f64 {
        let slowest = shards.iter().copied().min().unwrap_or(0);
        let before = std::mem::replace(self, Self { slowest, at: Instant::now() });
        let seconds = self.at.duration_since(before.at).as_secs_f64().max(1e-3);
        slowest.saturating_sub(before.slowest) as f64 / seconds
    }
}

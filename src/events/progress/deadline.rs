//! Notices when a job will miss its `--time`. All times are seconds since its start.

use crate::text::duration;

/// A delay counts once it exceeds this share of the time, and has lasted for [`PATIENCE`] of it.
const TOLERANCE: f64 = 0.15;
const PATIENCE: f64 = 0.05;
const MIN_PATIENCE: f64 = 5.0;
const MAX_PATIENCE: f64 = 120.0;

#[derive(Debug)]
pub(super) struct Deadline {
    asked: f64,
    /// The end that the user was last told.
    promised: f64,
    late_since: Option<f64>,
}

impl Deadline {
    pub(super) fn new(asked: f64) -> Self {
        Self { asked, promised: asked, late_since: None }
    }

    /// The note that is due, given the time that is `left`.
    pub(super) fn check(&mut self, now: f64, left: f64) -> Option<String> {
        let end = now + left;
        let is_late = end > (1.0 + TOLERANCE) * self.promised;
        self.late_since = is_late.then(|| self.late_since.unwrap_or(now));
        self.late_since.take_if(|since| {
            now - *since >= (PATIENCE * self.asked).clamp(MIN_PATIENCE, MAX_PATIENCE)
        })?;
        self.promised = end;
        Some(format!(
            "at this speed the run ends in about {}, {} later than --time asked; more machines would help",
            duration(left),
            duration(end - self.asked)
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lasting_delay_is_reported_once() {
        let mut deadline = Deadline::new(1000.0);
        let end_at = |now| if (100..130).contains(&now) || now >= 400 { 1600 } else { 1050 };
        let notes = Vec::from_iter((0..1600).filter_map(|now: u32| {
            Some((now, deadline.check(now.into(), (end_at(now) - now).into())?))
        }));
        let [(450, note)] = &notes[..] else { panic!("{notes:?}") };
        assert!(note.contains("19 min, 10 min later"), "{note}");
    }
}

//! Thins out the epoch lines of long runs. The last epoch is always printed.

use super::sentences::sentence;
use crate::{events::Event, model::report::quality::EpochScore};

/// Every epoch up to this one gets a line; later only round ones do: 30, 40, ... 100, 200, ...
const ALL_UNTIL: u64 = 20;

/// After this many seconds without a line, any epoch gets one.
const QUIET: f64 = 30.0;

#[derive(Debug, Default)]
pub(super) struct Epochs {
    latest: u64,
    /// The line of the latest epoch, if it was left out.
    held: Option<String>,
    printed_at: Option<f64>,
    is_over: bool,
}

impl Epochs {
    /// The text about epochs to print for an event at `now` seconds.
    pub(super) fn apply(&mut self, event: &Event, now: f64) -> Option<String> {
        if matches!(event, Event::Saved { .. } | Event::Done { .. } | Event::Stopped(_)) {
            return self.finish();
        }
        let EpochScore { epoch, .. } = EpochScore::of_event(event)?;
        let line = sentence(event)?;
        let is_round = epoch <= ALL_UNTIL || epoch.is_multiple_of(10u64.pow(epoch.ilog10()));
        // Machines score at the same time, so epochs may come out of order.
        let is_latest = epoch >= self.latest;
        let is_due = self.is_over || self.printed_at.is_none_or(|at| now - at >= QUIET);
        let is_printed = is_round || (is_latest && is_due);
        if is_latest {
            self.latest = epoch;
            self.held = (!is_printed).then(|| line.clone());
        }
        is_printed.then(|| match (self.printed_at.replace(now), event) {
            (None, Event::Eval { goodness_accuracy, .. }) => {
                format!("{}\n{line}", legend(goodness_accuracy.is_some()))
            }
            _ => line,
        })
    }

    /// The line of the last epoch, unless it was printed.
    pub(super) fn finish(&mut self) -> Option<String> {
        self.is_over = true;
        self.held.take()
    }
}

fn legend(has_goodness: bool) -> String {
    let second = match has_goodness {
        true => r#""goodness" that of trying each label in turn"#,
        false => r#""last layer" that of its last layer alone"#,
    };
    format!(r#"after each pass over the data, "softmax" is the model's accuracy, {second}"#)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn printed(count: u64, seconds_each: f64) -> Vec<String> {
        let mut epochs = Epochs::default();
        let eval = |epoch| Event::Eval {
            epoch,
            samples: 20,
            softmax_accuracy: 0.85,
            goodness_accuracy: None,
            last_layer_accuracy: None,
        };
        let mut lines: Vec<_> = (1..=count)
            .filter_map(|at| epochs.apply(&eval(at), at as f64 * seconds_each))
            .collect();
        lines.extend(epochs.finish());
        lines
    }

    #[test]
    fn fast_epochs_are_thinned_out_and_the_last_is_printed_once() {
        let lines = printed(203, 0.1);
        assert_eq!(lines[29..], ["epoch 203: softmax 85.00 % of 20 test samples"]);
        assert_eq!(lines.concat().matches("accuracy").count(), 1);
        assert_eq!(printed(200, 0.1).len(), 29);
        assert_eq!(printed(50, QUIET).len(), 50);
    }
}

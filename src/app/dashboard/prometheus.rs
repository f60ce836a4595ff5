//! A run's metrics in the Prometheus text format.
//!
//! Rule: the names and units in `docs/reference/WATCHING.md` must not change.

use std::{collections::BTreeMap, fmt::Write as _};

use crate::{events::Event, ff::MetricValues, spec::name_of};

#[derive(Debug, Default)]
pub(super) struct Metrics {
    steps: u64,
    done: Vec<u64>,
    speed: f64,
    workers: usize,
    chapters: u64,
    takeovers: u64,
    losses: BTreeMap<u16, f64>,
    accuracies: BTreeMap<&'static str, f64>,
    metrics: MetricValues,
    /// Bytes that each machine has received, by its key.
    received: BTreeMap<String, u64>,
    sent: BTreeMap<String, u64>,
    is_complete: bool,
}

impl Metrics {
    #[expect(clippy::wildcard_enum_match_arm, reason = "a view ignores other events")]
    pub(super) fn add(&mut self, event: &Event) {
        match event {
            Event::Ready { steps, .. } => self.steps = *steps,
            Event::Progress { shards, peers, steps_per_second, .. } => {
                self.done = shards.clone();
                self.workers = *peers;
                self.speed = *steps_per_second;
            }
            Event::Chapter { shard, loss, .. } => {
                self.chapters += 1;
                self.losses.insert(*shard, *loss);
            }
            Event::Takeover { from: Some(_), .. } | Event::ChapterOwner { from: Some(_), .. } => {
                self.takeovers += 1;
            }
            Event::Eval { softmax_accuracy, goodness_accuracy, last_layer_accuracy, .. } => {
                let all = [
                    ("softmax", Some(*softmax_accuracy)),
                    ("goodness", *goodness_accuracy),
                    ("last layer", *last_layer_accuracy),
                ];
                self.accuracies
                    .extend(all.into_iter().filter_map(|(by, share)| Some((by, share?))));
            }
            Event::Metrics { metrics, .. } => self.metrics.clone_from(metrics),
            Event::Traffic { peer, bytes_in, bytes_out, .. } => {
                self.received.insert(peer.clone(), *bytes_in);
                self.sent.insert(peer.clone(), *bytes_out);
            }
            Event::Done { .. } => {
                self.is_complete = true;
                self.speed = 0.0;
                self.done.fill(self.steps);
            }
            _ => {}
        }
    }

    pub(super) fn text(&self) -> String {
        let mut page = Page::default();
        page.one("run_steps", "Steps of the run.", self.steps as f64);
        let done = self.done.iter().enumerate().map(|(at, done)| (at.to_string(), *done as f64));
        page.all("steps_done", "Steps done, by shard.", "shard", done);
        page.one("steps_per_second", "Steps of the slowest shard in a second.", self.speed);
        page.one("workers", "Machines that take work and are here.", self.workers as f64);
        let complete = f64::from(u8::from(self.is_complete));
        page.one("complete", "1 when the run is complete.", complete);
        page.one("chapters_total", "Chapters done, of all shards.", self.chapters as f64);
        let help = "Times that work passed from one machine to another.";
        page.one("takeovers_total", help, self.takeovers as f64);

        let losses = self.losses.iter().map(|(shard, loss)| (shard.to_string(), *loss));
        page.all("loss", "Mean loss of a sample in the last chapter.", "shard", losses);
        let found = self.accuracies.iter().map(|(by, share)| ((*by).to_owned(), *share));
        page.all("accuracy_ratio", "Test samples that are right, 0 to 1.", "by", found);
        if !self.metrics.is_empty() {
            let metrics = self.metrics.iter().map(|(metric, value)| (name_of(metric), *value));
            page.all("test_metric", "Metrics of labels or of a number.", "metric", metrics);
        }

        for (name, machines, help) in [
            ("received_bytes_total", &self.received, "Payload that a machine has received."),
            ("sent_bytes_total", &self.sent, "Payload that a machine has sent."),
        ] {
            let traffic = machines.iter().map(|(peer, bytes)| (peer.clone(), *bytes as f64));
            page.all(name, help, "machine", traffic);
        }
        page.0
    }
}

#[derive(Default)]
struct Page(String);

impl Page {
    fn head(&mut self, name: &str, help: &str) {
        let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
        let _ = writeln!(self.0, "# HELP ffp2p_{name} {help}\n# TYPE ffp2p_{name} {kind}");
    }

    fn one(&mut self, name: &str, help: &str, value: f64) {
        self.head(name, help);
        let _ = writeln!(self.0, "ffp2p_{name} {value}");
    }

    /// Labels are not escaped: they are only numbers, keys and constants.
    fn all(
        &mut self,
        name: &str,
        help: &str,
        label: &str,
        values: impl Iterator<Item = (String, f64)>,
    ) {
        self.head(name, help);
        for (of, value) in values {
            let _ = writeln!(self.0, "ffp2p_{name}{{{label}=\"{of}\"}} {value}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_value_wins() {
        let mut metrics = Metrics::default();
        for loss in [2.5, 1.5] {
            metrics.add(&Event::Chapter { shard: 1, chapter: 0, loss, peer: "ab".to_owned() });
        }
        let text = metrics.text();
        for line in ["ffp2p_chapters_total 2", "ffp2p_loss{shard=\"1\"} 1.5", "ffp2p_complete 0"] {
            assert!(text.lines().any(|own| own == line), "{line} in {text}");
        }
        assert!(text.lines().all(|line| line.starts_with("# ") || line.starts_with("ffp2p_")));
    }
}

//! The types inside events. As in events, fields may be added, but none may change.

use ffp2p_proto::{Idle, Pace};
use serde::{Deserialize, Serialize};

use super::stage::Stage;

/// The traffic between a node and one peer, without broadcasts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LinkTraffic {
    /// First digits of the peer's key.
    pub peer: String,
    /// Bytes received from it.
    pub bytes_in: u64,
    /// Bytes sent to it.
    pub bytes_out: u64,
    /// Round-trip time in milliseconds.
    pub round_trip_ms: f64,
}

/// The speeds of a machine.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MachinePace {
    /// First digits of its key.
    pub peer: String,
    /// Its speed of training; 0 when unknown.
    pub gflops: f64,
    /// The speed of its fetches in Mbit/s, or null.
    pub link_mbit: Option<f64>,
    /// Why it gets no work, in words, or null.
    pub idle: Option<String>,
}

impl MachinePace {
    pub(crate) fn of(pace: &Pace) -> Self {
        let idle = pace.idle.map(|idle| match idle {
            Idle::SlowLink => "its link is too slow for this run",
            Idle::Late => "it has held the run up, and is passed over for now",
            Idle::NotNeeded | _ => "the run has no work left over for it",
        });
        Self {
            peer: pace.peer.to_string(),
            gflops: pace.speed as f64 / 500.0,
            link_mbit: pace.link.map(|bytes_per_ms| bytes_per_ms as f64 / 125.0),
            idle: idle.map(str::to_owned),
        }
    }
}

/// The progress of a stopped run, and how much of it is saved.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Stopped {
    /// Steps done, per shard.
    pub shards: Vec<u64>,
    /// Steps at the furthest checkpoint that is kept on disk here, per shard.
    pub kept: Vec<u64>,
    /// Steps of the run.
    pub steps: u64,
    /// Whether no other peer continues it.
    pub alone: bool,
    /// The store, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store: Option<String>,
}

/// How far a stage has come, and with it the whole job.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StageProgress {
    /// The stage under way, such as `decode`, `features` or `fine-tune`.
    pub stage: Stage,
    /// Its photos or steps so far.
    pub done: u64,
    /// All of them; 0 if it counts nothing.
    pub of: u64,
    /// The share of the whole job that is done, by this machine's own estimate. Only commands have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fraction: Option<f64>,
    /// The estimate for the rest of the whole job, unless that has stalled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seconds_left: Option<f64>,
}

/// The former owner of a shard or a chapter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Former {
    /// First digits of the node's key.
    pub peer: String,
    /// Its display name.
    pub name: String,
    /// Whether it is the reporting node.
    #[serde(default, skip_serializing_if = "is_false")]
    pub own: bool,
    /// `silent`, `left`, `leaving` or `paused`; absent if the work was only rebalanced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde hands over a reference")]
pub(super) fn is_false(value: &bool) -> bool {
    !*value
}

/// How a model does on many classes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ClassSummary {
    /// The epoch, from 1.
    pub epoch: u64,
    /// Number of test samples.
    pub samples: u32,
    /// The share that the run's classifier got right.
    pub accuracy: f64,
    /// The share whose class is among the five likeliest; null if a tuning ends with its quick model.
    pub top5_accuracy: Option<f64>,
    /// The ten most frequent mistakes.
    pub most_confused: Vec<ConfusedPair>,
    /// Test samples by label; empty before the last epoch.
    pub tested: Vec<u32>,
    /// Right answers by label, likewise.
    pub correct: Vec<u32>,
}

/// A class that is mistaken for another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ConfusedPair {
    /// The true class.
    pub label: u16,
    /// The predicted class.
    pub taken_for: u16,
    /// Number of samples.
    pub count: u32,
}

/// How well the layers tell positive samples from negative ones.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GoodnessSummary {
    /// The epoch, from 1.
    pub epoch: u64,
    /// What positive goodness should exceed and negative goodness should not; null if the loss has no threshold.
    pub threshold: Option<f32>,
    /// From the input up.
    pub layers: Vec<LayerGoodness>,
}

/// What a layer does with the test samples.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LayerGoodness {
    /// The mean goodness of a unit for positive samples, or in the right class's channels; null if the layer learns none.
    pub positive: Option<f64>,
    /// The mean goodness of a unit over all wrong labels, for hybrids, or in the other classes' channels; null likewise.
    pub negative: Option<f64>,
    /// The share of the units that never fired.
    pub dead_share: f64,
}

/// How far a job has come.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct JobState {
    /// The run's name, or null.
    pub name: Option<String>,
    /// The percentage that terminals and the dashboard show. It stays below 100.
    pub percent: u64,
    /// The stage under way before the training, such as `features`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stage: Option<Stage>,
}

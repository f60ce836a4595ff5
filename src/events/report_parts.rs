//! Structs inside reports. The rule for events applies.

use std::collections::BTreeMap;

use ffp2p_proto::Audits;
use serde::Serialize;

use crate::ff::Objective;
use crate::{data::Task, ff::MetricValues};

#[derive(Debug, Serialize)]
pub(crate) struct RunFacts {
    /// The run's name, or null.
    pub(crate) name: Option<String>,
    /// The names of its machines.
    pub(crate) machines: Vec<String>,
    /// Their names, by label.
    pub(crate) classes: Option<Vec<String>>,
    /// As `--objective`.
    pub(crate) objective: Option<Objective>,
    /// As `--seed`.
    pub(crate) seed: Option<u64>,
    /// The latest epoch that was scored, or null.
    pub(crate) epoch: Option<u64>,
    /// Its accuracy.
    pub(crate) accuracy: Option<f64>,
    /// For labels or a number, its metrics instead.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) metrics: Option<MetricValues>,
}

#[derive(Debug, Serialize)]
pub(crate) struct ColumnImportance {
    /// Its name.
    pub(crate) column: String,
    /// The accuracy, `r2` or `micro_f1` that is lost when it is shuffled among the first 1,000 test rows.
    pub(crate) lost: f64,
    /// For a number: by how much `mae` then grows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) added_error: Option<f64>,
}

#[derive(Debug, Serialize)]
pub(crate) struct CachedData {
    /// As `data rm` takes it.
    pub(crate) name: String,
    /// Its size on disk.
    pub(crate) bytes: u64,
    /// Whether all of it is here.
    pub(crate) complete: bool,
    /// Where it is kept.
    pub(crate) folder: String,
}

#[derive(Debug, Serialize)]
pub(crate) struct DataStatus {
    /// Its id.
    pub(crate) id: String,
    /// As in `--data`.
    pub(crate) kind: String,
    /// The form of a sample in words, or null.
    pub(crate) form: Option<String>,
    /// Their number.
    pub(crate) classes: usize,
    /// Training samples, or null.
    pub(crate) train: Option<u32>,
    /// Test samples, or null.
    pub(crate) test: Option<u32>,
}

#[derive(Debug, Serialize)]
pub(crate) struct PeerStatus {
    /// First digits of its key.
    pub(crate) peer: String,
    /// Its display name.
    pub(crate) name: String,
    /// `worker`, `paused` or `observer`.
    pub(crate) role: &'static str,
    /// Whether it is handing its work over.
    pub(crate) leaving: bool,
    /// Time since it started, or null.
    pub(crate) age_seconds: Option<u64>,
    /// Its speed, in millions of multiply-accumulates.
    pub(crate) mmacs_per_second: u64,
    /// As in `pace`.
    pub(crate) link_mbit: Option<f64>,
    /// As in `pace`.
    pub(crate) idle: Option<String>,
    /// As in `contribution`, or null.
    pub(crate) share: Option<f64>,
    /// The `speedup` of `contribution`, or null.
    pub(crate) speedup: Option<f64>,
    /// The `time` of `contribution`, or null.
    pub(crate) time: Option<BTreeMap<String, f64>>,
    /// The `awaited` of `contribution`, or null.
    pub(crate) awaited: Option<String>,
    /// Whether it has the whole data set.
    pub(crate) has_data: bool,
    /// Activation batches that it holds.
    pub(crate) batch_bytes: u64,
    /// Checkpoints that it holds.
    pub(crate) checkpoint_bytes: u64,
    /// Whether it has a store.
    pub(crate) on_disk: bool,
    /// Whether it has no room for more copies.
    pub(crate) full: bool,
    /// Its own counts.
    pub(crate) audits: Audits,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct ShardStatus {
    /// Its number.
    pub(crate) shard: u16,
    /// The earlier name of `shard`.
    pub(crate) row: u16,
    /// Its owner, or null.
    pub(crate) peer: Option<String>,
    /// The owner's name.
    pub(crate) name: Option<String>,
    /// The lease's term.
    pub(crate) term: Option<u64>,
    /// Steps done.
    pub(crate) step: u64,
    /// The step of its furthest checkpoint, or null.
    pub(crate) checkpoint: Option<u64>,
    /// Peers that hold that.
    pub(crate) copies: Option<usize>,
}

#[derive(Debug, Serialize)]
pub(crate) struct Trainer {
    /// A node's key.
    pub(crate) peer: String,
    /// How many it trained.
    pub(crate) chapters: u64,
}

#[derive(Debug, Serialize)]
pub(crate) struct Interface {
    /// The interface.
    pub(crate) name: String,
    /// Its IP address.
    pub(crate) address: String,
    /// Bits of its network.
    pub(crate) prefix: u8,
}

#[derive(Debug, Serialize)]
pub(crate) struct Multicast {
    /// `heard`, `silent`, the system's error, or null without an address.
    pub(crate) ipv4: Option<String>,
    /// `heard`, `silent`, the system's error, or null without an IPv6 address.
    pub(crate) ipv6: Option<String>,
}

#[derive(Debug, Serialize)]
pub(crate) struct Met {
    /// The node's name.
    pub(crate) name: String,
    /// Its addresses.
    pub(crate) listens: Vec<String>,
    /// Its run, or null.
    pub(crate) run: Option<String>,
    /// Whether it made the connection.
    pub(crate) came: bool,
    /// Whether it was heard by multicast.
    pub(crate) heard: bool,
    /// `open`, an error, or null if it was not tried.
    pub(crate) port: Option<String>,
}

#[derive(Debug, Serialize)]
pub(crate) struct Tried {
    /// An address.
    pub(crate) at: String,
    /// What went wrong there.
    pub(crate) why: String,
}

#[derive(Debug, Serialize)]
pub(crate) struct Finding {
    /// A stable name.
    pub(crate) cause: &'static str,
    /// The explanation and the remedy.
    pub(crate) text: String,
}

#[derive(Debug, Serialize)]
pub(crate) struct PhaseCost {
    /// From 0.
    pub(crate) layer: usize,
    /// Its name.
    pub(crate) phase: &'static str,
    /// Its time, summed over the threads.
    pub(crate) thread_seconds: f64,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct BatchCost {
    /// Size of an activation batch.
    pub(crate) bytes: usize,
    /// Time to encode it.
    pub(crate) encode_seconds: f64,
    /// Time to decode it.
    pub(crate) decode_seconds: f64,
}

#[derive(Debug, Serialize)]
pub(crate) struct NewcomerSpeed {
    /// When the last machine joins.
    pub(crate) joined_seconds: f64,
    /// Speed in the slowest two seconds before that. Speeds are relative to the 20 s before it joins.
    pub(crate) lowest_before: f64,
    /// Speed in the slowest two seconds after it has joined.
    pub(crate) lowest_after: f64,
    /// The longest time below 0.90.
    pub(crate) slow_seconds: f64,
    /// Speed from eight seconds later on.
    pub(crate) later: f64,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Stall {
    /// Machines.
    pub(crate) nodes: usize,
    /// In words.
    pub(crate) reason: String,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Remedy {
    /// As it is typed.
    pub(crate) flag: String,
    /// The machines that it was simulated with.
    pub(crate) nodes: usize,
    /// What they reach.
    pub(crate) speed_up: f64,
}

#[derive(Debug, Serialize)]
pub(crate) struct DryRun {
    /// As `--task`.
    pub(crate) task: Task,
    /// The columns of a table, in the order of its file.
    pub(crate) columns: Vec<ColumnUse>,
    /// By label.
    pub(crate) classes: Vec<ClassSize>,
    /// Training samples.
    pub(crate) train: u32,
    /// Test samples.
    pub(crate) test: u32,
    /// What is left out, how the samples were split, and all else that the reading has found, in words.
    pub(crate) remarks: Vec<String>,
    /// Why a score may be too high, as in the event `warnings`.
    pub(crate) warnings: Vec<String>,
    /// The network that would compute features, as `--features` takes it, or null.
    pub(crate) features: Option<String>,
    /// Whether a network would be fine-tuned.
    pub(crate) tune: bool,
    /// As `--layers`; null if the network is unknown before its download.
    pub(crate) layers: Option<String>,
    /// As `--objective`; null likewise.
    pub(crate) objective: Option<String>,
    /// The networks that this machine lacks.
    pub(crate) downloads: Vec<Download>,
    /// The expected time on this machine alone, without the downloads; null if the network is unknown before its download.
    pub(crate) seconds: Option<f64>,
    /// The reasons for its choices, in words.
    pub(crate) notes: Vec<String>,
}

#[derive(Debug, Serialize)]
pub(crate) struct ColumnUse {
    /// Its name.
    pub(crate) name: String,
    /// What it is read as, or why it is left out, in words.
    pub(crate) role: String,
}

#[derive(Debug, Serialize)]
pub(crate) struct ClassSize {
    /// Its name.
    pub(crate) name: String,
    /// Its training samples.
    pub(crate) train: usize,
    /// Its test samples.
    pub(crate) test: usize,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct Download {
    /// Its repository on the hub, or the hash of a file that only a peer can have.
    pub(crate) name: String,
    /// Its size, to a megabyte; null if only the hub knows it.
    pub(crate) bytes: Option<u64>,
}

/// A run that a sweep would train.
#[derive(Debug, Serialize)]
pub(crate) struct PlannedSettings {
    /// The values of the settings that vary, by flag.
    pub(crate) settings: BTreeMap<String, String>,
    /// Its expected time on this machine alone, or null.
    pub(crate) seconds: Option<f64>,
}

/// An unfinished job of the room.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct QueuedJob {
    /// The id of its run or sweep; null for a prediction, and while its data are being read.
    pub(crate) id: Option<String>,
    /// Its name, or null.
    pub(crate) name: Option<String>,
    /// `run`, `sweep` or `prediction`.
    pub(crate) kind: &'static str,
    /// The name of the machine that started it, or null.
    pub(crate) machine: Option<String>,
    /// `preparing`, `running` or `waiting`. A job that waits for helpers still advances on its own machine, while its command runs.
    pub(crate) state: &'static str,
    /// The percentage that is done.
    pub(crate) percent: u64,
    /// The name or else the id of the job that it waits for, or null.
    pub(crate) waits_for: Option<String>,
    /// What it waits for and why, in English, or null.
    pub(crate) reason: Option<String>,
}

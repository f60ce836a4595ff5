//! Structs inside events. The same compatibility rule applies.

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
    /// The share of the whole job that is done. Only commands estimate it.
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

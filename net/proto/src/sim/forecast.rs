//! Predicts the duration of a run by adding costs to the real decisions.

use crate::sim::events::Moment;
use crate::{Message, RunPlan, ShardId};

/// Refreshing a step costs this part of training it, by default.
const REFRESH_PART: u64 = 3;

/// Steps' worth of work that scoring costs, over all shards, by default.
const EVALUATE_STEPS: u64 = 10;

/// The cost of a simulated machine's work, in thousands of multiply-accumulates; lists have one entry a layer.
///
/// Network work delays training, because a real node trains on all its cores.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Costs {
    /// A step of one shard.
    pub train: Vec<u64>,
    /// Computing the activation batch of a step of one shard again.
    pub refresh: Vec<u64>,
    /// Reading or writing a checkpoint of one shard.
    pub checkpoint: Vec<u64>,
    /// Reading or writing a change of one shard.
    pub change: Vec<u64>,
    /// Scoring an epoch.
    pub evaluate: u64,
    /// Making a node's training images ready, once.
    pub prepare: u64,
    /// Sending or receiving a message or a request to one peer; receiving a gossiped one.
    pub message: u64,
    /// Sending a gossiped message to one peer of many, or receiving it once more.
    pub copy: u64,
    /// Sending or receiving a million bytes.
    pub megabyte: u64,
    /// The most by which a job takes longer or shorter than it should, per mille.
    pub spread: u64,
    /// The shortest job, microseconds.
    pub least_us: u64,
}

impl Costs {
    /// Costs of a run that is checked and not predicted: rough, and only training and scoring count.
    pub(crate) fn rough(plan: &RunPlan) -> Self {
        let train: Vec<u64> = plan.layers.iter().map(|layer| layer.step_cost.max(1)).collect();
        Self {
            refresh: train.iter().map(|cost| cost / REFRESH_PART).collect(),
            checkpoint: vec![0; train.len()],
            change: vec![0; train.len()],
            train,
            evaluate: EVALUATE_STEPS * plan.step_cost(),
            prepare: 0,
            message: 0,
            copy: 0,
            megabyte: 0,
            spread: 200,
            least_us: 1_000,
        }
    }

    /// The entry of a shard's layer.
    pub(crate) fn of(list: &[u64], plan: &RunPlan, shard: ShardId) -> u64 {
        list.get(plan.layer(shard)).copied().unwrap_or_default()
    }
}

// Encoded bytes of list entries, with numbers as large as they are in mid-run.
pub(crate) const LEASE: usize = 38;
const CHECKPOINT: usize = 80;
const CHANGE: usize = 88;
const BATCH: usize = 41;
const BATCH_RUN: usize = 7;
const PROGRESS: usize = 4;
const SCORE: usize = 10;
const SPAN: usize = 35;
const RECEIPT: usize = 2 * KEY + 76;
const KEY: usize = 32;

/// Bytes of a heartbeat with empty lists.
pub(crate) const HEARTBEAT: usize = 29;

/// Bytes around a gossiped message: its source, number, topic, key and signature.
pub(crate) const GOSSIP: u64 = 250;

/// Bytes around a message to one peer, and of its receipt.
const DIRECT: u64 = 70;

/// Bytes of a request for a blob, and around its answer.
pub(crate) const REQUEST_BYTES: u64 = 130;

/// Bytes of a message to all, as it goes to one peer.
pub(crate) fn gossip_bytes(message: &Message) -> u64 {
    GOSSIP + encoded_size(message)
}

/// Bytes of a message to one peer.
pub(crate) fn direct_bytes(message: &Message) -> u64 {
    DIRECT + encoded_size(message)
}

/// Bytes of a message itself. Hashes and keys make up most of it, so a fixed size per entry is close enough.
///
/// The small constants are the message's tag, the lengths of its lists and its plain numbers.
fn encoded_size(message: &Message) -> u64 {
    let bytes = match message {
        Message::Heartbeat(beat) => {
            HEARTBEAT
                + beat.leases.len() * LEASE
                + beat.progress.len() * PROGRESS
                + beat.held.len() * CHECKPOINT
                + beat.changes.len() * CHANGE
                + beat.batches.len() * BATCH_RUN
                + beat.scores.len() * SCORE
                + beat.avoids.len() * KEY
        }
        Message::Leases(list) => 2 + list.len() * LEASE,
        Message::Checkpoints(list) => 2 + list.len() * CHECKPOINT,
        Message::Changes(list) => 2 + list.len() * CHANGE,
        Message::Merged { .. } => 1 + CHECKPOINT + CHANGE,
        Message::Score(_) | Message::ScorePart(_) => 1 + SCORE,
        Message::Goodbye | Message::Alive | Message::Posted => 1,
        Message::Request { shards, .. } => 12 + shards.len(),
        Message::Announce { batches, .. } => 3 + batches.len() * BATCH,
        Message::Provenance(list) => 2 + list.len() * SPAN,
        Message::Receipt(_) => 1 + RECEIPT,
        Message::LedgerWanted(counts) => 2 + counts.len() * (KEY + 1),
        Message::Ledger { page, .. } => {
            24 + page.tally.accounts.len() * (KEY + 10) + page.receipts.len() * RECEIPT
        }
        Message::Call(list) => 2 + list.len() * KEY,
    };
    bytes as u64
}

/// A part of the work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    /// The time at which it was done, microseconds since the first step.
    pub us: u64,
    /// Bytes in and out until then, by machine.
    pub bytes: Vec<u64>,
}

/// The course that a run would take.
///
/// Times count from the first step, because how long nodes take to find each other says nothing of how fast they train.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Forecast {
    /// From the first step done to the first node that has the whole model, microseconds.
    pub took_us: u64,
    /// Each thousandth of all work.
    pub parts: Vec<Part>,
    /// The time at which a machine was last started, microseconds since the first step.
    pub started_us: u64,
    /// Steps of the plan, over all shards.
    pub steps: u64,
    /// Steps that were trained, the repeated ones included.
    pub trained: u64,
    /// Machines that trained any.
    pub busy: usize,
    /// Nodes that crashed.
    pub crashes: u64,
    /// Bytes in and out, by machine.
    pub bytes: Vec<u64>,
    /// Time that all machines together spent on the network, microseconds.
    pub network_us: u64,
    /// Events that were simulated for it.
    pub events: u64,
}

/// Parts into which all work is cut.
const PARTS: u64 = 1_000;

/// When each part of a predicted run was first done, and the traffic until then.
#[derive(Debug)]
pub(crate) struct Progress {
    /// The moment of the first step.
    began: Option<Moment>,
    /// The work of the steps done.
    work_done: u64,
    /// The work of all steps.
    all_work: u64,
    /// The moment at which each part was done, and the bytes of each machine until then.
    parts: Vec<(Moment, Vec<u64>)>,
}

impl Progress {
    pub(crate) fn new(plan: &RunPlan) -> Self {
        let all_work = plan.shards().map(|shard| plan.cost(shard) * plan.end(shard)).sum();
        Self { began: None, work_done: 0, all_work, parts: Vec::new() }
    }

    pub(crate) fn began(&self) -> Option<Moment> {
        self.began
    }

    /// Adds a step that costs `work`; `bytes` is the traffic of each machine so far.
    pub(crate) fn add(&mut self, work: u64, now: Moment, bytes: &[u64]) {
        self.began.get_or_insert(now);
        self.work_done += work;
        while self.work_done * PARTS >= (self.parts.len() as u64 + 1) * self.all_work {
            self.parts.push((now, bytes.to_vec()));
        }
    }

    /// The parts, timed from `begin`.
    pub(crate) fn parts(self, begin: Moment) -> Vec<Part> {
        self.parts.into_iter().map(|(at, bytes)| Part { us: at.us_since(begin), bytes }).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gossip_has_more_around_it_than_a_message_to_one_peer() {
        assert_eq!((gossip_bytes(&Message::Goodbye), direct_bytes(&Message::Goodbye)), (251, 71));
    }

    #[test]
    fn parts_are_timed_when_their_last_step_is_done() {
        let plan = RunPlan::example(&[1], 4, 2);
        let mut progress = Progress::new(&plan);
        for step in 1..=4 {
            progress.add(plan.cost(ShardId(0)), Moment::from_ms(10 * step), &[step]);
        }
        let parts = progress.parts(Moment::from_ms(10));
        assert_eq!(parts.len(), 1_000);
        assert_eq!(parts[249], Part { us: 0, bytes: vec![1] });
        assert_eq!(parts[250], Part { us: 10_000, bytes: vec![2] });
        assert_eq!(parts[999], Part { us: 30_000, bytes: vec![4] });
    }
}

//! Byzantine machines that add arbitrary messages, corrupt bytes and undecodable blobs to their work.
//!
//! Results that only a check could expose are in `bluffs`.

use crate::fake::messages::Bytes;
use crate::sim::network::bluffs::leap;
use crate::sim::rng::Rng;
use crate::sim::stage::Stage;
use crate::{
    Batch, BlobRef, Checkpoint, Input, Lease, MAX_LIST, Message, NodeId, RunPlan, Score, Snapshot,
    Task, Term,
};

/// Blobs that are served with other bytes, per mille.
const FALSE_BLOBS: u64 = 500;

/// True broadcasts that a false one follows, per mille.
const FALSE_MESSAGES: u64 = 150;

/// True broadcasts that an offer of junk follows, per mille.
const FALSE_BATCHES: u64 = 400;

/// True broadcasts that a forged checkpoint follows, while there may be more, per mille.
const FALSE_FACTS: u64 = 200;

#[derive(Debug, Default)]
pub(crate) struct Byzantine {
    /// Checkpoints that were forged.
    forged: u64,
    /// Times that work was stolen.
    thefts: u64,
}

impl Byzantine {
    /// The false broadcasts that follow a true one; empty for an honest node.
    pub(crate) fn lies(&mut self, stage: &mut Stage, node: usize) -> Vec<Message> {
        let mut lies = Vec::new();
        if stage.is_liar(node) && stage.scenario.thefts {
            self.thefts += 1;
            lies.push(steal(stage, node, Term(10 * self.thefts)));
        }
        if stage.is_liar(node) && stage.scenario.leaps {
            lies.push(leap(stage, node));
        }
        if !stage.is_liar(node) || stage.is_healed {
            return lies;
        }

        if stage.rng.hit(FALSE_MESSAGES) {
            let known = stage.nodes[node].state.snapshot();
            lies.push(draw(&stage.facts.plan, &known, &mut stage.rng));
            let id = stage.nodes[node].id;
            stage.note(format_args!("{id} lies"));
        }
        if stage.rng.hit(FALSE_BATCHES) {
            lies.push(offer_junk(stage, node));
        }
        if self.forged < stage.scenario.forgeries && stage.rng.hit(FALSE_FACTS) {
            let forged = forge(stage, node);
            self.forged += u64::from(forged.is_some());
            lies.extend(forged);
        }
        lies
    }
}

/// Leases on all current work, for the liar or an invented peer. `term` fences every honest owner.
fn steal(stage: &mut Stage, node: usize, term: Term) -> Message {
    let plan = &stage.facts.plan;
    let me = stage.nodes[node].id;
    let known = stage.nodes[node].state.snapshot();
    let done = known.shards.iter().map(|shard| shard.done).min().unwrap_or(0);
    let first = plan.chapter_of(done);
    let owner = if stage.rng.hit(500) { me } else { any_node(&mut stage.rng) };
    let chapters = first..plan.chapters().min(first + 8);
    let tasks = chapters.flat_map(|chapter| plan.tasks_of(chapter));
    Message::Leases(tasks.map(|task| Lease { task, term, owner, from: 0 }).collect())
}

/// Sometimes damages the bytes that a liar serves.
pub(crate) fn spoil_answer(stage: &mut Stage, node: usize, bytes: &mut Option<Vec<u8>>) {
    if stage.is_liar(node)
        && stage.rng.hit(FALSE_BLOBS)
        && let Some(bytes) = bytes
    {
        damage(bytes, &mut stage.rng);
    }
}

/// Passes off a shard's initial state as a future checkpoint. `None` if the node already holds those
/// bytes, which it may be about to drop.
fn forge(stage: &mut Stage, node: usize) -> Option<Message> {
    let known = stage.nodes[node].state.snapshot();
    let view = stage.rng.pick(&known.shards);
    let shard = view.shard;
    let plan = &stage.facts.plan;
    let ahead = view.done.saturating_add(stage.rng.below(3) * plan.chapter_steps);
    let step = plan.chapter_end(ahead.min(plan.steps - 1));
    let bytes = stage.scenario.mathematics.initial(shard);
    let blob = stage.nodes[node].trainer.name(&bytes);
    let by = stage.nodes[node].id;
    if stage.nodes[node].store.contains(&blob.hash) {
        return None;
    }
    let checkpoint = Checkpoint { shard, step, blob, by, loss_micro: 0, basis: 0, from: 0 };
    hold_junk(stage, node, blob, bytes);
    stage.note(format_args!("{by} forges {checkpoint:?}"));
    // From then on its decisions announce it themselves.
    stage.push_input(node, Input::Restored(checkpoint));
    Some(Message::Checkpoints(vec![checkpoint]))
}

/// Offers an undecodable batch for a step that a peer is about to read.
fn offer_junk(stage: &mut Stage, node: usize) -> Message {
    let known = stage.nodes[node].state.snapshot();
    let view = stage.rng.pick(&known.shards);
    let shard = view.shard;
    let step = view.done + stage.rng.below(6);
    let bytes = stage.rng.any().to_le_bytes().to_vec();
    let blob = stage.nodes[node].trainer.name(&bytes);
    let id = stage.nodes[node].id;
    hold_junk(stage, node, blob, bytes);
    stage.note(format_args!("{id} offers junk"));
    Message::Announce { basis: 0, batches: vec![Batch { shard, step, blob }] }
}

/// Puts junk into a liar's store, and among the facts.
fn hold_junk(stage: &mut Stage, node: usize, blob: BlobRef, bytes: Vec<u8>) {
    stage.facts.junk.insert(blob.hash);
    stage.nodes[node].store.insert(blob.hash, bytes);
}

/// Changes some bytes, so that they no longer match their hash.
pub(crate) fn damage(bytes: &mut Vec<u8>, rng: &mut Rng) {
    let at = rng.below(bytes.len() as u64) as usize;
    match rng.below(4) {
        0 => bytes.truncate(at),
        1 => bytes.push(0),
        _ => bytes[at] ^= 1 << rng.below(8),
    }
}

/// A message that no honest peer would send now.
fn draw(plan: &RunPlan, known: &Snapshot, rng: &mut Rng) -> Message {
    if rng.hit(500) {
        let count = if rng.hit(200) { MAX_LIST + 1 } else { 1 };
        return Message::Leases(vec![forged_lease(plan, known, rng); count]);
    }
    loop {
        let bytes: Vec<u8> = (0..32).flat_map(|_| rng.any().to_le_bytes()).collect();
        let message = Bytes(&bytes).message();
        if !is_plausible(&message, plan) {
            return message;
        }
    }
}

/// Whether a message holds a result that honest peers would repeat, or ends its sender's membership.
fn is_plausible(message: &Message, plan: &RunPlan) -> bool {
    let is_cell = |checkpoint: &Checkpoint| plan.has_checkpoint(checkpoint.shard, checkpoint.step);
    let is_epoch = |score: &Score| score.epoch <= plan.epochs();
    match message {
        Message::Heartbeat(beat) => {
            beat.held.iter().any(is_cell) || beat.scores.iter().any(is_epoch)
        }
        Message::Checkpoints(list) => list.iter().any(is_cell),
        Message::Merged { checkpoint, .. } => is_cell(checkpoint),
        Message::Score(score) => is_epoch(score),
        Message::Goodbye | Message::Receipt(_) | Message::Ledger { .. } => true,
        Message::Leases(_)
        | Message::Changes(_)
        | Message::Request { .. }
        | Message::Announce { .. }
        | Message::LedgerWanted(_)
        | Message::Alive
        | Message::Call(_)
        | Message::Posted
        | Message::ScorePart(_)
        | Message::Provenance(_) => false,
    }
}

/// A lease for a member or an invented peer, with a term that is stale, fences the owner, or is huge.
fn forged_lease(plan: &RunPlan, known: &Snapshot, rng: &mut Rng) -> Lease {
    let view = rng.pick(&known.shards);
    let current = view.owner.map_or(0, |(_, term)| term.0);
    let terms = [rng.below(current), current + rng.between(1, 1_000), u64::MAX / 2];
    let owners = [any_node(rng), rng.pick(&known.peers).id];
    let tasks = [Task::Shard(view.shard), Task::chapter(rng.below(plan.chapters() + 3))];
    let task = *rng.pick(&tasks);
    let term = Term(*rng.pick(&terms));
    let owner = *rng.pick(&owners);
    Lease { task, term, owner, from: rng.any() }
}

fn any_node(rng: &mut Rng) -> NodeId {
    NodeId([rng.below(256) as u8; 32])
}

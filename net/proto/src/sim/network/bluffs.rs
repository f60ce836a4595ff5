//! Byzantine machines that announce well-formed results without having computed them.

use std::rc::Rc;

use crate::sim::machine::node::Node;
use crate::sim::stage::Stage;
use crate::{BlobRef, Change, Checkpoint, Heartbeat, Lease, Message, NodeId, Role, ShardId, Term};

/// A machine keeps to one bluff for this long, ms.
const BLUFF_MS: u64 = 6_000;

/// The false results of one chapter.
struct Forger<'a> {
    stage: &'a mut Stage,
    node: usize,
    by: NodeId,
    basis: u64,
    delivers: bool,
}

impl Forger<'_> {
    fn offer(&mut self, bytes: Vec<u8>) -> BlobRef {
        let Node { trainer, store, .. } = &mut self.stage.nodes[self.node];
        let blob = trainer.name(&bytes);
        if self.delivers {
            store.insert(blob.hash, bytes);
        }
        blob
    }

    /// Untrained weights as the checkpoints at the start of `chapter`.
    fn starts(&mut self, chapter: u64) -> Vec<Checkpoint> {
        let mathematics = Rc::clone(&self.stage.scenario.mathematics);
        let step = self.stage.facts.plan.chapter_start(chapter);
        if step == 0 {
            return Vec::new();
        }
        let Self { by, basis, .. } = *self;
        self.stage
            .facts
            .plan
            .model_shards()
            .map(|shard| {
                let blob = self.offer(mathematics.begin(shard, step, &mathematics.initial(shard)));
                Checkpoint { shard, step, blob, by, loss_micro: 0, basis, from: 0 }
            })
            .collect()
    }

    fn change(&mut self, chapter: u64, shard: ShardId, branch: Option<u16>) -> Change {
        let name = format!("{chapter} {branch:?}");
        let blob =
            self.offer(self.stage.scenario.mathematics.change(shard, name.as_bytes(), &self.by.0));
        Change {
            shard,
            chapter,
            branch,
            blob,
            by: self.by,
            loss_micro: 0,
            basis: self.basis,
            from: 0,
        }
    }

    fn branches(&mut self, chapter: u64) -> Vec<Change> {
        let plan = self.stage.facts.plan.clone();
        if !plan.merged {
            return Vec::new();
        }
        let cells = plan
            .model_shards()
            .flat_map(|shard| (0..plan.branches_of(chapter)).map(move |at| (shard, at)));
        cells.map(|(shard, branch)| self.change(chapter, shard, Some(branch))).collect()
    }
}

/// A false final model.
pub(crate) fn leap(stage: &mut Stage, node: usize) -> Message {
    let by = stage.nodes[node].id;
    let end = stage.facts.plan.chapters();
    Message::Checkpoints(Forger { stage, node, by, basis: 0, delivers: true }.starts(end))
}

/// The messages that a bluffing node sends in place of its true heartbeat.
pub(crate) fn bluff(stage: &mut Stage, node: usize, mut beat: Heartbeat) -> Vec<Message> {
    let plan = stage.facts.plan.clone();
    let by = stage.nodes[node].id;
    let furthest = stage.nodes[node].state.snapshot().shards[0].checkpoint;
    let near = plan.chapter_of(furthest.map_or(0, |(step, _)| step)).min(plan.chapters() - 1);

    // The bytes of its key choose how a node bluffs.
    let NodeId([first_kind, leasing, delivering, ..]) = by;
    let kind = u64::from(first_kind) + stage.now().ms() / BLUFF_MS;
    if plan.is_by_chapter() && !plan.is_private() {
        beat.role = Role::Worker;
        beat.speed = 1_000;
        let tasks =
            (near..plan.chapters().min(near + 2)).flat_map(|chapter| plan.tasks_of(chapter));
        let leases = tasks.map(|task| Lease { task, term: Term(beat.seq), owner: by, from: 0 });
        beat.leases = if leasing % 4 > 0 { leases.collect() } else { Vec::new() };
    }

    let mut forger = Forger { stage, node, by, basis: beat.basis, delivers: delivering % 3 > 0 };
    let chapter = if kind.is_multiple_of(4) { plan.chapters() - 1 } else { near };
    let mut lies = Vec::new();
    if let 1 | 2 = kind % 4 {
        beat.changes = forger.branches(chapter);
        lies.push(Message::Changes(beat.changes.clone()));
    }
    if let 0 | 2 | 3 = kind % 4 {
        let ends = forger.starts(chapter + 1);
        if plan.merged {
            for &checkpoint in &ends {
                let mean = forger.change(near, checkpoint.shard, None);
                lies.push(Message::Merged { checkpoint, mean });
            }
        }
        beat.held = [forger.starts(chapter), ends.clone()].concat();
        lies.push(Message::Checkpoints(ends));
    }
    [vec![Message::Heartbeat(beat)], lies].concat()
}

//! Chooses the peers that replicate each checkpoint.
//!
//! Rendezvous hashing gives the order, and one more peer tries with each missed turn. If a worker
//! cannot reach any holder, a peer that reaches both holds an extra replica as a bridge.
//!
//! The owners of the next chapter count among the replicas, because they fetch the checkpoint anyway. At an epoch's
//! end, the peer that will score it comes first. Peers with better links are preferred. Every checkpoint is replicated
//! unless replication falls behind, because otherwise losing two nodes could restart shards from the beginning.

use std::collections::BTreeSet;

use super::checkpoint_eviction::is_backlog;
use crate::known::Known;
use crate::known::checkpoints::Entry;
use crate::placement::team::{is_in_team, is_training};
use crate::side_work::queue::scorer_at;
use crate::turn::{Turns, place};
use crate::{BlobRef, NodeId, Role, ShardId, Time};

/// The patience for replicas, ms: at least, and beyond the time by which pacing can delay them.
const MIN_TURN_MS: u64 = 15_000;
const MARGIN_MS: u64 = 3_000;

/// Peers that fetch the finished branches of a leaving peer.
const RESCUERS: u64 = 2;

/// A peer falls behind if this many chapters pass while it fetches the model, or between two heartbeats.
const CHAPTERS: u64 = 4;

/// Heartbeats until the holders have heard of a copy, and have said which step they keep next.
const REST_HEARTBEATS: u64 = 3;

/// The shards that lack replicas, each with the last step that had enough.
#[derive(Debug, Default)]
pub(crate) struct Shortages {
    turns: Turns<(ShardId, u64)>,
    pace_ms: u64,
}

impl Shortages {
    pub(crate) fn update(&mut self, known: &Known) {
        let wanted = known.wanted_holders();
        let anyone_cut = anyone_is_cut(known);
        let is_safe = |entry: &&Entry| {
            entry.holders.len() >= wanted && !(anyone_cut && known.is_cut_off(&entry.holders))
        };

        let mut shortages = Vec::new();
        for shard in known.plan().shards() {
            if known.checkpoints().latest(shard).is_none_or(|latest| is_safe(&latest)) {
                continue;
            }
            let safe = known
                .checkpoints()
                .of(shard)
                .rfind(is_safe)
                .map_or(0, |entry| entry.checkpoint.step);
            // Only progress restarts the turns; losing a replica does not.
            shortages.extend(Some((shard, safe)).max(self.of(shard)));
        }
        self.turns.track(shortages, known.now());
    }

    pub(crate) fn allow_for(&mut self, pace_ms: u64) {
        self.pace_ms = pace_ms;
    }

    fn of(&self, shard: ShardId) -> Option<(ShardId, u64)> {
        self.turns.waiting().find(|(waiting, _)| *waiting == shard)
    }

    /// The number of peers that have let their turn pass.
    fn missed(&self, entry: &Entry, known: &Known) -> usize {
        let shortage = self.of(entry.checkpoint.shard);
        let turn_ms = MIN_TURN_MS.max(self.pace_ms + MARGIN_MS);
        shortage.map_or(0, |shortage| self.turns.turn(shortage, known.now(), turn_ms) as usize)
    }
}

/// The results that this peer saves from leaving peers, each with its holder.
pub(crate) fn rescues(known: &Known) -> Vec<(BlobRef, NodeId)> {
    let mine = place(known.me(), known.keepers().map(|(id, _)| id));
    if known.role() != Role::Worker || known.is_leaving() || mine >= RESCUERS {
        return Vec::new();
    }
    let leaves = |id| known.members().get(id).is_some_and(|member| member.leaving);
    let changes = known.changes_lost_with(leaves).map(|entry| (entry.change.blob, &entry.holders));
    let checkpoints = known
        .irreplaceable_checkpoints()
        .filter(|entry| entry.holders.iter().copied().all(leaves))
        .map(|entry| (entry.checkpoint.blob, &entry.holders));
    changes.chain(checkpoints).filter_map(|(blob, holders)| known.source(blob, holders)).collect()
}

/// The checkpoints that it is this peer's turn to replicate. Shards with the most work at risk come first.
pub(crate) fn copy_duties(known: &Known, shortages: &Shortages) -> Vec<(ShardId, u64)> {
    let mut lacking =
        worth_copies(known).filter(|entry| !entry.holders.contains(&known.me())).peekable();
    if known.role() != Role::Worker || lacking.peek().is_none() {
        return Vec::new();
    }

    let wanted = known.wanted_holders();
    let replica_hosts = known.replica_hosts().collect::<Vec<NodeId>>();
    let anyone_cut = anyone_is_cut(known);
    let mine = lacking.filter(|entry| {
        // The next chapter's owners fetch it anyway.
        let takers = &known.next_owners_at(entry.checkpoint.step) - &entry.holders;
        // Leaving holders do not count.
        let staying = entry
            .holders
            .iter()
            .filter(|id| known.members().get(**id).is_none_or(|member| !member.leaving));
        let holders = staying.count() + takers.len();
        let missing = (wanted + shortages.missed(entry, known)).saturating_sub(holders);
        !(anyone_cut && known.is_cut_off(&entry.holders))
            && is_among_first(known, entry, missing, &replica_hosts, &takers)
    });
    let mut mine: Vec<_> =
        mine.map(|entry| (entry.checkpoint.shard, entry.checkpoint.step)).collect();

    mine.sort_by_cached_key(|&(shard, step)| {
        // A copy that arrives after its maker has dropped it is never stable, but it saves the work all the same.
        let own = known.checkpoints().newest_step(shard, known.me());
        (known.checkpoints().stable(shard, wanted).max(own), step, shard)
    });
    mine
}

/// The checkpoints that this peer should hold for cut-off workers, even beyond `copy_bytes`.
pub(crate) fn bridges(known: &Known, shortages: &Shortages) -> Vec<(ShardId, u64)> {
    if known.role() != Role::Worker || !anyone_is_cut(known) {
        return Vec::new();
    }
    let entries = worth_copies(known).chain(at_open_chapters(known));
    let mine = entries.filter(|entry| known.is_cut_off(&entry.holders)).filter(|entry| {
        let able = known.workers_and_me().filter(|id| !known.is_cut_from(*id, &entry.holders));
        is_among_first(
            known,
            entry,
            1 + shortages.missed(entry, known),
            &able.collect::<Vec<_>>(),
            &BTreeSet::new(),
        )
    });
    mine.map(|entry| (entry.checkpoint.shard, entry.checkpoint.step)).collect()
}

/// The latest checkpoint of each shard, and the tables that could be needed.
pub(crate) fn worth_copies(known: &Known) -> impl Iterator<Item = &Entry> {
    let latest = known.plan().model_shards().filter_map(|shard| known.checkpoints().latest(shard));
    let tables = known.tables_at_least(known.first_table());
    // A table of the backlog would be dropped on arrival, and fetched again.
    latest.chain(tables.filter(|table| !is_backlog(known, ShardId(0), table.checkpoint.step)))
}

/// Whether bridges may be needed. Owners of shards are sidelined instead.
fn anyone_is_cut(known: &Known) -> bool {
    known.plan().is_by_chapter() && known.anyone_avoids()
}

/// Whether this peer is among the first `missing` of `others` that lack the checkpoint, `takers` aside.
fn is_among_first(
    known: &Known,
    entry: &Entry,
    missing: usize,
    others: &[NodeId],
    takers: &BTreeSet<NodeId>,
) -> bool {
    let shard = entry.checkpoint.shard;
    let lacks = |id: &NodeId| !entry.holders.contains(id) && !takers.contains(id);
    if missing == 0 || !lacks(&known.me()) || !others.contains(&known.me()) {
        return false;
    }

    // The epoch's scorer fetches it anyway, so it comes first.
    let scorer = scorer_at(known, entry.checkpoint.step);
    let slowness = known.link_ranks();
    let rank = |id: NodeId| (scorer != Some(id), slowness(id), shard.rank_of(id));
    // Each rank costs a hash, so counting stops early.
    let mine = rank(known.me());
    let before = others.iter().filter(|id| lacks(id) && rank(**id) < mine);
    before.take(missing).count() < missing
}

/// The checkpoints that an open chapter begins with, where peers own chapters.
fn at_open_chapters(known: &Known) -> impl Iterator<Item = &Entry> {
    known.plan().model_shards().flat_map(|shard| {
        let start = known.start(shard);
        known.checkpoints().of(shard).filter(move |entry| entry.checkpoint.step >= start)
    })
}

/// Replicas for a peer that takes no work, and cannot follow every chapter: its link is weak, or chapters are very short.
#[derive(Debug, Default)]
pub(super) struct StepCopies {
    step: Option<u64>,
    rests_until: Time,
}

impl StepCopies {
    /// The checkpoints to fetch now; `None` if this peer follows every chapter.
    pub(super) fn due(&mut self, known: &Known, chapter_ms: u64) -> Option<Vec<(ShardId, u64)>> {
        if !falls_behind(known, chapter_ms) {
            self.step = None;
            return None;
        }
        if self.step.take().is_some_and(|step| first_lacking(known, step).is_none()) {
            self.rests_until = known.now().after(REST_HEARTBEATS * known.heartbeat_interval_ms());
        }
        if known.now() >= self.rests_until && known.step_copiers().contains(&known.me()) {
            self.step = known.next_whole_step(known.me());
        }
        Some(self.step.and_then(|step| first_lacking(known, step)).into_iter().collect())
    }
}

/// The first cell of a whole step that this peer does not hold.
fn first_lacking(known: &Known, step: u64) -> Option<(ShardId, u64)> {
    known.whole_step(step).find(|&(shard, at)| !known.holds(shard, at))
}

fn falls_behind(known: &Known, chapter_ms: u64) -> bool {
    let plan = known.plan();
    plan.is_by_chapter()
        && !plan.is_private()
        && known.own().jobs().next().is_none()
        && !known.open_chapters().is_empty()
        && chapter_ms < known.catch_up_ms(known.me()).max(known.heartbeat_interval_ms()) / CHAPTERS
        // When nobody trains, the latest step stays, and is the one to have.
        && known.workers().any(|(id, _)| is_training(known, id))
        && !is_in_team(known)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outbox::Outbox;
    use crate::testing::{
        A, B, C, ME, Scene, branch_lease, by_chapter, chain, chapter_lease, checkpoint, heartbeat,
        merged, with_feedback,
    };
    use crate::{Config, Heartbeat, RunPlan};

    /// The knowledge of one of four workers: A holds a checkpoint of each of many shards.
    fn one_of_four(me: NodeId, config: Config) -> Known {
        let plan = RunPlan::example(&[40], 100, 10);
        let mut known = Known::new(me, Role::Worker, plan, config, Time(0));
        let mut out = Outbox::new(me);
        for other in [A, B, C, ME].into_iter().filter(|id| *id != me) {
            known.on_heartbeat(other, &mut Heartbeat { seq: 1, ..heartbeat() });
        }
        for shard in 0..40 {
            known.learn_from(checkpoint(shard, 10), A, &mut out);
        }
        known.update();
        known
    }

    fn copy_duties(known: &Known) -> Vec<(ShardId, u64)> {
        super::copy_duties(known, &Shortages::default())
    }

    fn bridges(known: &Known) -> Vec<(ShardId, u64)> {
        super::bridges(known, &Shortages::default())
    }

    #[test]
    fn peers_agree_on_exactly_the_wanted_replicas() {
        let duties = [B, C, ME].map(|id| copy_duties(&one_of_four(id, Config::default())));
        assert!(duties.iter().all(|duty| (15..39).contains(&duty.len())), "each has a share");
        for shard in (0..40).map(ShardId) {
            let copies = duties.iter().filter(|duty| duty.contains(&(shard, 10)));
            assert_eq!(copies.count(), 2, "shard {shard}");
        }
    }

    #[test]
    fn a_peer_without_room_takes_no_copies_and_those_that_hold_one_no_other() {
        let full = Config { copy_bytes: 0, ..Config::default() };
        assert_eq!(copy_duties(&one_of_four(ME, full)), []);
        assert_eq!(copy_duties(&one_of_four(A, Config::default())), []);
        let alone = Config { replicas: 0, ..Config::default() };
        assert_eq!(copy_duties(&one_of_four(ME, alone)), [], "one holder is enough");
    }

    #[test]
    fn a_peer_that_does_not_work_takes_no_copies() {
        for (role, takes) in [(Role::Worker, 1), (Role::Observer, 0), (Role::Onlooker, 0)] {
            let mut scene = Scene::with(role, chain(1, 100, 10), Config::default());
            scene.meet_all(&[A]);
            scene.learn(A, [checkpoint(0, 10)]);
            scene.update();
            assert_eq!(copy_duties(&scene.known).len(), takes, "{role:?}");
        }
    }

    #[test]
    fn a_leaving_peers_checkpoint_is_replicated() {
        let mut scene = Scene::new(chain(1, 100, 10));
        let held = vec![checkpoint(0, 100)];
        scene.meet(A, Heartbeat { leaving: true, held, ..heartbeat() });
        scene.update();
        assert_eq!(copy_duties(&scene.known), [(ShardId(0), 100)]);
        scene.hold([checkpoint(0, 100)]);
        assert_eq!(copy_duties(&scene.known), []);
    }

    #[test]
    fn shards_that_could_lose_most_are_copied_first() {
        let mut scene = Scene::new(RunPlan::example(&[3], 100, 10));
        scene.meet_all(&[A, B]);
        scene.hold([checkpoint(1, 10)]);
        scene.learn(B, [checkpoint(1, 10)]);
        scene.learn(
            A,
            [(0, 10), (1, 10), (1, 20), (2, 20)].map(|(shard, step)| checkpoint(shard, step)),
        );
        scene.update();
        let order = [(0, 10), (2, 20), (1, 20)].map(|(shard, step)| (ShardId(shard), step));
        assert_eq!(copy_duties(&scene.known), order);
    }

    #[test]
    fn the_peer_that_will_score_an_epoch_is_the_first_to_copy_it() {
        let plan = RunPlan { epoch_steps: 20, ..RunPlan::example(&[8], 100, 10) };
        let config = Config { replicas: 1, ..Config::default() };
        let mut scene = Scene::with(Role::Worker, plan, config);
        // Nobody has shards, so the fastest one scores.
        for (speed, peer) in (4..).zip([A, B, C, NodeId([5; 32])]) {
            scene.meet(peer, Heartbeat { speed, ..heartbeat() });
        }
        scene.learn(A, (0..8).flat_map(|shard| [10, 20].map(|step| checkpoint(shard, step))));
        let copied = |scene: &mut Scene| -> Vec<_> {
            scene.update();
            copy_duties(&scene.known).into_iter().map(|(_, step)| step).collect()
        };
        assert_eq!(copied(&mut scene), [20; 8], "it scores epoch 1");
        scene.known.set_speed(3);
        assert!(copied(&mut scene).is_empty(), "somebody else does");
        scene.learn(A, (0..8).map(|shard| checkpoint(shard, 30)));
        assert!((1..8).contains(&copied(&mut scene).len()), "no epoch ends there");
    }

    #[test]
    fn the_owner_of_the_next_chapter_needs_no_other_peer_to_hold_a_copy() {
        let plan = by_chapter(RunPlan::example(&[8], 40, 10));
        let config = Config { replicas: 1, ..Config::default() };
        let mut scene = Scene::with(Role::Worker, plan.clone(), config);
        scene.meet_all(&[A, B]);
        scene.learn(A, (0..8).map(|shard| checkpoint(shard, 10)));
        scene.update();
        assert!((1..8).contains(&copy_duties(&scene.known).len()), "B has some, too");
        scene.lease(&[chapter_lease(&plan, 1, 1, B)]);
        assert_eq!(copy_duties(&scene.known), [], "B continues from all of them");
        scene.lease(&[chapter_lease(&plan, 1, 2, A)]);
        assert!((1..8).contains(&copy_duties(&scene.known).len()), "A holds them already");
    }

    #[test]
    fn the_owners_of_two_branches_count_as_two_copies() {
        let plan = merged(RunPlan::example(&[8], 40, 10), 2);
        let mut scene = Scene::new(plan.clone());
        scene.meet_all(&[A, B, C]);
        scene.learn(A, (0..8).map(|shard| checkpoint(shard, 10)));
        scene.lease(&[branch_lease(&plan, (1, 0), 1, B)]);
        assert!(!copy_duties(&scene.known).is_empty());
        scene.lease(&[branch_lease(&plan, (1, 1), 1, C)]);
        assert_eq!(copy_duties(&scene.known), []);
    }

    #[test]
    fn tables_that_could_be_needed_are_copied_and_older_ones_are_not() {
        let mut scene = Scene::new(with_feedback(chain(3, 100, 10)));
        scene.meet_all(&[A]);
        scene.learn(A, [10, 20, 30].map(|step| checkpoint(2, step)));
        scene.learn(A, [10, 20].map(|step| checkpoint(0, step)));
        scene.known.set_first_table(20);
        scene.update();
        let wanted = [(0, 20), (2, 20), (2, 30)].map(|(shard, step)| (ShardId(shard), step));
        let mut duties = copy_duties(&scene.known);
        duties.sort_unstable();
        assert_eq!(duties, wanted, "of a shard only the latest");
    }

    /// A holds checkpoints of an open chapter; B cannot reach A, as it says.
    fn cut(plan: RunPlan) -> Scene {
        let mut scene = Scene::new(plan);
        scene.meet_all(&[A]);
        scene.learn(A, [checkpoint(0, 10), checkpoint(0, 20)]);
        scene.meet(B, Heartbeat { avoids: vec![A], ..heartbeat() });
        scene.update();
        scene
    }

    #[test]
    fn one_peer_bridges_a_cut() {
        let mut scene = cut(by_chapter(chain(2, 40, 10)));
        let open = vec![(ShardId(0), 20), (ShardId(0), 10), (ShardId(0), 20)];
        assert_eq!(bridges(&scene.known), open);
        assert_eq!(copy_duties(&scene.known), [], "a bridge counts as no copy");
        let exports = Heartbeat { role: Role::Observer, ..heartbeat() };
        scene.hear(C, Heartbeat { held: vec![checkpoint(0, 20)], ..exports });
        assert_eq!(bridges(&scene.known), [(ShardId(0), 10)], "C holds the other one");
        scene.hear(B, heartbeat());
        assert_eq!(bridges(&scene.known), [], "it has found A");
    }

    #[test]
    fn only_peers_that_reach_the_holders_bridge_and_one_of_them_is_enough() {
        let mut scene = cut(by_chapter(RunPlan::example(&[20], 40, 10)));
        scene.learn(A, (1..20).map(|shard| checkpoint(shard, 20)));
        scene.update();
        let bridged = |scene: &Scene| {
            let shards = bridges(&scene.known).into_iter().map(|(shard, _)| shard);
            shards.collect::<BTreeSet<_>>().len()
        };
        assert_eq!(bridged(&scene), 20);
        scene.hear(C, Heartbeat { avoids: vec![A], ..heartbeat() });
        assert_eq!(bridged(&scene), 20, "C cannot");
        scene.hear(C, heartbeat());
        assert!((1..20).contains(&bridged(&scene)), "C bridges the others");
    }

    #[test]
    fn where_peers_own_shards_nobody_bridges() {
        assert_eq!(bridges(&cut(chain(2, 40, 10)).known), []);
        assert_eq!(copy_duties(&cut(chain(2, 40, 10)).known), [(ShardId(0), 20)]);
    }
}

//! Backup tasks, as in MapReduce: an idle peer also trains the branch that all wait for, if it would finish sooner.
//!
//! Any two results of a branch are equal, so a backup needs no lease, and the first result counts.
//!
//! A branch is also late if its owner is too slow to be given work. Equal idle peers go by their keys, and a backup
//! without a result gives way to a new owner. Federated runs have no backups.
//!
//! Rule: a peer has one backup at a time. Further peers join in only after the first has had its time.

use std::cmp::Reverse;

use super::branch_pace::{is_much_slower, share};
use super::candidates::{Candidate, Candidates};
use super::finish_time::branch_work;
use super::team::Team;
use crate::known::Known;
use crate::known::checkpoints::Entry;
use crate::outbox::{Outbox, Signal};
use crate::recent::Recent;
use crate::turn::Turns;
use crate::{NodeId, ShardId, Task, Time};

/// News of a result may take this long, ms.
const LATENCY_MS: u64 = 250;
/// An owner may take this many times as long for a shard as it has announced.
const TOLERANCE: u64 = 2;
/// After so many late branches in a row, an owner's leases are ignored for a while.
///
/// The time for which the leases are ignored doubles with each repeat.
const MAX_STRIKES: u32 = 2;

/// A branch of the first open chapter that another peer has yet to deliver.
#[derive(Debug)]
struct Awaited {
    task: Task,
    owner: NodeId,
    /// Its lowest shard without a result, and the time of the owner's last result.
    shard: ShardId,
    since: Time,
    was_late: bool,
    /// Whether its owner took it for a member with side work, which may be over by now.
    is_stand_in: bool,
}

/// A branch that is worth a backup.
#[derive(Clone, Copy)]
struct Due {
    task: Task,
    owner: Candidate,
}

#[derive(Debug, Default)]
pub(super) struct Backups {
    awaited: Vec<Awaited>,
    /// The branches that are worth a backup.
    turns: Turns<Task>,
    strikes: Recent<NodeId, u32>,
    own: Option<Backup>,
}

/// A branch that this peer trains too.
#[derive(Clone, Copy, Debug)]
struct Backup {
    task: Task,
    /// The owner and the lowest shard without a result when it began.
    owner: Option<NodeId>,
    shard: Option<ShardId>,
}

impl Backup {
    fn begin(task: Task, known: &Known) -> Self {
        Self { task, owner: known.leases().owner(task), shard: known.first_missing(task) }
    }

    /// Whether the branch has a new owner that is no further behind than this peer. Both would finish at the same time.
    fn is_superseded(&self, known: &Known) -> bool {
        let owner = known.leases().owner(self.task);
        owner != self.owner
            && owner != Some(known.me())
            && known.is_taken(self.task)
            && known.first_missing(self.task) == self.shard
    }
}

impl Backups {
    pub(super) fn own(&self) -> Option<Task> {
        self.own.map(|backup| backup.task)
    }

    pub(super) fn settle(&mut self, known: &Known, out: &mut Outbox) {
        if known.plan().is_private()
            || !known.takes_work()
            || known.only_listens()
            || known.own().fit.is_computing
            || known.own().speed == 0
        {
            *self = Self::default();
            return;
        }

        self.track(known);
        self.own.take_if(|backup| !is_open(known, backup.task) || backup.is_superseded(known));
        if self.awaited.is_empty() {
            return;
        }

        let team = Team::new(known, &Candidates::of(known).list);
        let due = self.find_due(known, &team, out);
        self.turns.track(due.iter().map(|due| due.task), known.now());
        if self.own.is_none() && known.own().jobs.in_trainer.is_empty() {
            self.own = self.own_turn(known, &team, &due).map(|task| Backup::begin(task, known));
        }
    }

    /// The branches that are worth a backup, the slowest owner's first. Each is a strike against its owner.
    fn find_due(&mut self, known: &Known, team: &Team, out: &mut Outbox) -> Vec<Due> {
        let work = branch_work(known.plan());
        let mut due = Vec::new();
        for awaited in &mut self.awaited {
            let Some(owner) = team.candidate(awaited.owner) else { continue };
            let Some(best) = team.ranking().find(|other| other.id != owner.id) else { continue };
            awaited.is_stand_in |= team.is_stand_in(owner.id, known);
            let is_chosen = team.has(owner.id) || awaited.is_stand_in;
            // A backup behind the slow link would keep the run there, and the team would never catch up.
            if is_chosen && awaited.is_behind_slow_links(known, team) {
                awaited.since = known.now();
            }

            let is_late = awaited.is_late(known, &owner);
            let is_as_planned = is_chosen && !is_late;
            // A backup keeps a peer from other work, so a punctual owner has to be much slower.
            let backup_ms = (work / best.speed).saturating_mul(if is_late { 1 } else { TOLERANCE });
            let owner_ms = awaited.ms_left(known, &owner).saturating_sub(LATENCY_MS);
            if is_as_planned || owner_ms <= backup_ms {
                continue;
            }

            due.push(Due { task: awaited.task, owner });
            if awaited.has_start(known) && !std::mem::replace(&mut awaited.was_late, true) {
                let strikes = self.strikes.entry(owner.id);
                *strikes = strikes.saturating_add(1);
                if *strikes >= MAX_STRIKES {
                    out.signal(Signal::Straggler(owner.id));
                }
            }
        }
        due.sort_unstable_by_key(|due| (due.owner.speed, due.task));
        due
    }

    /// The branch that falls to this peer, once the peers before it have had their time.
    fn own_turn(&self, known: &Known, team: &Team, due: &[Due]) -> Option<Task> {
        let free = team.ranking().filter(|helper| due.iter().all(|due| due.owner.id != helper.id));
        let mut helpers = Vec::from_iter(free);
        // Peers learn of each other's speeds late. By speed alone, several equal ones would each put themselves first.
        let fastest = helpers.iter().map(|helper| helper.speed).max()?;
        helpers.sort_by_cached_key(|&&Candidate { id, speed }| {
            let speed = if is_much_slower(speed, fastest) { speed } else { fastest };
            (known.has_long_side_work(id), !team.has(id), Reverse(speed), id)
        });

        let place = helpers.iter().position(|helper| helper.id == known.me())?;
        let task = due[place.checked_rem(due.len())?].task;
        let patience = TOLERANCE * (branch_work(known.plan()) / known.own().speed + LATENCY_MS);
        let turn = self.turns.turn(task, known.now(), patience);
        ((place / due.len()) as u64 <= turn).then_some(task)
    }

    fn track(&mut self, known: &Known) {
        let mut before = std::mem::take(&mut self.awaited);
        let advanced = owners_with_progress(&before, known);
        for task in known.plan().tasks_of(known.open_chapters().start) {
            let Some(owner) = known.leases().owner(task) else { continue };
            if owner == known.me() || !is_open(known, task) || !known.is_taken(task) {
                continue;
            }
            let Some(shard) = known.first_missing(task) else { continue };

            let earlier = before
                .extract_if(.., |earlier| (earlier.task, earlier.owner) == (task, owner))
                .next();
            let was_late = earlier.as_ref().is_some_and(|earlier| earlier.was_late);
            let is_stand_in = earlier.as_ref().is_some_and(|earlier| earlier.is_stand_in);
            let since = earlier
                .filter(|earlier| earlier.shard == shard && !advanced.contains(&owner))
                .map_or(known.now(), |earlier| earlier.since);
            self.awaited.push(Awaited { task, owner, shard, since, was_late, is_stand_in });
        }

        for punctual in before.iter().filter(|ended| !ended.was_late && !ended.was_overtaken(known))
        {
            *self.strikes.entry(punctual.owner) = 0;
        }
    }
}

/// The owners that have delivered a result. An owner trains its branches one after another, so any result shows that it
/// keeps its pace. That does not excuse one that has leased far more than its share.
fn owners_with_progress(awaited: &[Awaited], known: &Known) -> Vec<NodeId> {
    let mut owners = Vec::new();
    for branch in awaited {
        let has_advanced =
            known.first_missing(branch.task).is_none_or(|shard| shard > branch.shard);
        if !has_advanced || branch.was_overtaken(known) {
            continue;
        }
        let leased = awaited.iter().filter(|other| other.owner == branch.owner).count() as u64;
        if leased <= share(known, &Candidates::of(known).list, branch.owner) + 1 {
            owners.push(branch.owner);
        }
    }
    owners
}

fn is_open(known: &Known, task: Task) -> bool {
    task.in_chapter().is_some_and(|chapter| known.open_chapters().contains(&chapter))
        && !known.is_done_here(task)
}

impl Awaited {
    /// The owner's time for the awaited shard, by what it has announced.
    fn announced_ms(&self, known: &Known, owner: &Candidate) -> u64 {
        let plan = known.plan();
        plan.cost(self.shard)
            .saturating_mul(plan.chapter_steps.div_ceil(plan.branches.max(1).into()))
            / owner.speed
    }

    fn start<'a>(&self, known: &'a Known) -> Option<&'a Entry> {
        known.checkpoints().at(self.shard, known.plan().chapter_start(self.task.in_chapter()?))
    }

    /// Whether only peers that are left out for their links hold the shard's start.
    fn is_behind_slow_links(&self, known: &Known, team: &Team) -> bool {
        self.start(known)
            .is_some_and(|start| start.holders.iter().all(|id| team.is_out_for_its_link(*id)))
    }

    /// Whether the owner could have had the shard's start. If nobody else got it either, its maker is at fault.
    fn has_start(&self, known: &Known) -> bool {
        let is_pair = known.workers().count() == 1;
        self.start(known).is_none_or(|start| {
            is_pair || start.holders.len() > 1 || start.holders.contains(&self.owner)
        })
    }

    /// Whether another peer has taken the branch over, or made the awaited result.
    fn was_overtaken(&self, known: &Known) -> bool {
        let Task::Branch { chapter, branch } = self.task else { return false };
        let result = known.changes().at(chapter, self.shard, Some(branch));
        let maker = result.map(|entry| entry.change.by);
        known.leases().owner(self.task).into_iter().chain(maker).any(|id| id != self.owner)
    }

    fn is_late(&self, known: &Known, owner: &Candidate) -> bool {
        // Side work may take every second turn, and so may a check.
        let takes_turns = known.has_long_side_work(owner.id)
            || known.awaits_verdict()
            || known.is_checking(owner.id);
        let tolerance = if takes_turns { 2 * TOLERANCE } else { TOLERANCE };
        known.now().since(self.since).saturating_sub(LATENCY_MS) / tolerance
            > self.announced_ms(known, owner)
    }

    /// The time that the owner still needs. Each shard is expected to take as long as the awaited one.
    fn ms_left(&self, known: &Known, owner: &Candidate) -> u64 {
        let shards = known.plan().model_shards().skip(self.shard.index()).count().max(1);
        let waited = known.now().since(self.since);
        if self.is_late(known, owner) {
            waited.saturating_mul(shards as u64)
        } else {
            self.announced_ms(known, owner).saturating_mul(shards as u64).saturating_sub(waited)
        }
    }
}

//! When a check is due, and whose turn it is.
//!
//! Another machine checks a result if it can do so in time. Otherwise its maker repeats it, with the known answer, so
//! that no run waits for a machine that is far slower than its trainer.

use super::duty::{Duty, Reason};
use super::receipt::{OwnWork, Scope};
use super::tally::ALL;
use crate::known::Known;
use crate::{NodeId, ShardId};

/// A machine is too slow for a check if it needs this many times as long as the fastest, and longer than [`slack_ms`].
const MAX_SLOWNESS: u64 = 4;

/// Turns last this many times as long while a peer that comes earlier is busy with a check.
const BUSY_TURNS: u64 = 10;

/// The turns that a machine lets pass before it checks its own work in another's place.
const OWN_WORK_TURNS: u64 = 2;

/// A machine's latest result counts as its last once the run is this many chapters further, besides those in training.
const STALE_CHAPTERS: u64 = 8;

/// In a dispute, a machine computes the result at most this often.
const MAX_COMPUTATIONS: usize = 2;

/// The golden ratio's share of 65,536. Its multiples are spread evenly.
const GOLDEN: u64 = 40_503;

/// How well a machine suits a check, the best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fitness {
    Spare,
    Trainer,
    /// A spare machine, for a result that the user may wait for. Its speed is less certain, and it lacks the starts.
    Standby,
    /// It has computed the work before.
    Involved,
    Slow,
    /// Its word would add nothing.
    Spent,
}

/// A worker that could do a check.
#[derive(Clone, Copy, Debug)]
pub(super) struct Candidate {
    id: NodeId,
    speed: u64,
    /// The time in which it would fetch the model.
    fetch_ms: u64,
}

/// The workers, this peer included, in the order of their keys.
pub(super) fn candidates(known: &Known) -> Vec<Candidate> {
    let all = known.speeds().filter(|(id, _)| *id == known.me() || known.standing(*id).gets_work());
    let mut peers = Vec::from_iter(all.map(|(id, speed)| Candidate {
        id,
        speed,
        fetch_ms: known.catch_up_ms(id),
    }));
    peers.sort_by_key(|peer| peer.id);
    peers
}

/// Whether a duty should be done now. A latest result waits until it is likely to be the last.
pub(super) fn is_due(duty: &Duty, known: &Known) -> bool {
    // The machine that has found a difference would only find it again, before another could decide.
    let mut disputes = known.ledger().duties().iter().take_while(|it| it.is_dispute());
    let overlaps =
        |it: &Duty| it.scope.since <= duty.scope.chapter && duty.scope.since <= it.scope.chapter;
    if !duty.is_dispute() && disputes.any(overlaps) {
        return false;
    }

    let Reason::Last(maker) = duty.reason else { return true };
    let plan = known.plan();
    let tally = known.ledger().tally();
    let chapter = duty.scope.chapter;
    let is_over = if plan.is_by_chapter() {
        tally.covered(ShardId(0)) == plan.steps
    } else {
        chapter + 1 == plan.chapters() || tally.is_complete(plan)
    };
    let stale = chapter + STALE_CHAPTERS + plan.shard_count() as u64;
    let is_gone =
        maker != known.me() && !known.standing(maker).gets_work() && !known.is_forked(maker);
    is_over || is_gone || stale < tally.finished_chapters(plan)
}

/// Whether this peer has made results of `duty`, and why it checks them.
pub(super) fn own_work(duty: &Duty, known: &Known) -> OwnWork {
    let is_maker = duty.maker() == Some(known.me());
    if !is_maker && !known.claims().has_maker(duty.scope, known.me()) {
        OwnWork::Absent
    } else if candidates(known).len() == 1 {
        OwnWork::Alone
    } else if is_maker {
        OwnWork::Unavoidable
    } else {
        OwnWork::Included
    }
}

/// How long `duty` must have been due until it is this peer's turn, ms; `None` if it has nothing to add.
pub(super) fn turn_ms(duty: &Duty, peers: &[Candidate], known: &Known) -> Option<u64> {
    let me = known.me();
    if duty.reason == Reason::Own || known.plan().is_private() {
        return duty.maker().is_none_or(|maker| maker == me).then_some(0);
    }

    let work = duty.scope.work(known.plan());
    let fastest = peers.iter().map(|peer| peer.speed).max().unwrap_or(0).max(1);
    let limit_ms = (work / fastest).saturating_mul(MAX_SLOWNESS).max(slack_ms(fastest, known));
    let ranks =
        Vec::from_iter(peers.iter().zip(distances(duty, peers, known)).map(|(peer, distance)| {
            let Candidate { id, speed, fetch_ms } = *peer;
            let takes_ms = (work / speed.max(1)).saturating_add(fetch_ms);
            (fitness(duty, id, takes_ms > limit_ms, known), distance, id)
        }));

    let mine = *ranks.iter().find(|(_, _, id)| *id == me)?;
    if mine.0 == Fitness::Spent && !(peers.len() == 1 && duty.reason == Reason::Sample) {
        return None;
    }
    let earlier = Vec::from_iter(ranks.iter().filter(|rank| **rank < mine));
    let mut place = earlier.len() as u64;
    if mine.0 >= Fitness::Involved && earlier.iter().any(|rank| rank.0 < Fitness::Involved) {
        place += OWN_WORK_TURNS;
    }
    // A repeated dissent counts against a silent maker, so one that is at work gets its time, however slow it is.
    if let Reason::Dispute(comparison) = duty.reason
        && mine.0 == Fitness::Slow
        && known.is_checking(comparison.claim.by)
    {
        return None;
    }
    // After the training, a second computation costs nothing.
    if !known.is_trained() && earlier.iter().any(|(_, _, id)| known.is_checking(*id)) {
        place *= BUSY_TURNS;
    }
    Some(known.config().silent_ms.saturating_add(limit_ms).saturating_mul(place))
}

/// A delay that nobody would notice in this run.
fn slack_ms(speed: u64, known: &Known) -> u64 {
    const LEAST_MS: u64 = 250;
    let plan = known.plan();
    (plan.step_cost().saturating_mul(plan.steps) / speed / 100).max(LEAST_MS)
}

fn fitness(duty: &Duty, id: NodeId, is_slow: bool, known: &Known) -> Fitness {
    let ledger = known.ledger();
    if let Reason::Dispute(comparison) = duty.reason {
        let is_maker = id == comparison.claim.by;
        let votes = || ledger.votes(duty.scope.chapter, comparison.claim);
        // A vote that was contested only by a maker at work is cast again if that maker leaves without answering.
        let is_defended = known.workers_and_me().any(|it| it == comparison.claim.by)
            || votes().any(|it| !it.comparison.differs());
        let own =
            votes().filter(|it| it.checker == id && (is_defended || !it.comparison.is_contested));
        return match own.count() + usize::from(is_maker) {
            0 if is_slow => Fitness::Trainer,
            0 => Fitness::Spare,
            MAX_COMPUTATIONS.. => Fitness::Spent,
            // Its maker may contradict itself, which says more than a repeated dissent.
            _ if is_maker => Fitness::Involved,
            _ => Fitness::Slow,
        };
    }

    if ledger.passes(duty.scope).any(|receipt| receipt.checker == id) && duty.maker().is_none() {
        return Fitness::Spent;
    }
    match duty.maker() {
        Some(maker) if maker == id => Fitness::Involved,
        _ if is_slow => Fitness::Slow,
        Some(_) if is_spare(id, known) => Fitness::Standby,
        Some(_) => Fitness::Trainer,
        None if known.claims().has_maker(duty.scope, id) => Fitness::Involved,
        None if is_spare(id, known) => Fitness::Spare,
        None => Fitness::Trainer,
    }
}

/// Orders the peers around the ring of their keys. A machine's results go to its successor. A chapter's branches go to
/// evenly spaced points of a ring on which each peer's arc is as long as it is fast.
fn distances(duty: &Duty, peers: &[Candidate], known: &Known) -> Vec<u64> {
    if let Some(maker) = duty.maker() {
        let first = peers.partition_point(|peer| peer.id <= maker);
        return (0..peers.len())
            .map(|at| ((at + peers.len() - first) % peers.len()) as u64)
            .collect();
    }

    let Scope { chapter, branch, .. } = duty.scope;
    let length: u64 = peers.iter().map(|peer| peer.speed.max(1)).sum();
    // Peers may disagree a little on the speeds, so the point is a share of the ring.
    let step = (1 << 16) / u64::from(known.plan().branches_of(chapter));
    let share = (chapter % (1 << 16) * GOLDEN + step * u64::from(branch.unwrap_or(0))) % (1 << 16);
    let point = ((u128::from(length) * u128::from(share)) >> 16) as u64;
    let mut end = 0;
    Vec::from_iter(peers.iter().map(|peer| {
        end += peer.speed.max(1);
        (end + length - 1 - point) % length
    }))
}

/// Whether a machine has no task, and has had none for a round of the pipeline.
pub(super) fn is_spare(id: NodeId, known: &Known) -> bool {
    let round = known.plan().shard_count() as u64 + 1;
    let account = known.ledger().tally().account(id);
    known.leases().of(id).next().is_none()
        && account.is_none_or(|it| it.last.chapter + round < known.ledger().finished_chapters())
}

/// Whether this peer is the spare one that should check `chapter` unasked. The check is free only if its fetches leave
/// the trainers' links idle for half of the time.
pub(super) fn volunteers(chapter: u64, peers: &[Candidate], known: &Known) -> bool {
    let (mut spare, trainers): (Vec<&Candidate>, _) =
        peers.iter().partition(|peer| is_spare(peer.id, known));
    let speed: u64 = trainers.iter().map(|peer| peer.speed).sum();
    let chapter_ms = Scope::whole(chapter).work(known.plan()) / speed.max(1);
    spare.retain(|peer| peer.fetch_ms <= chapter_ms / 2);

    let next = spare.get(chapter as usize % spare.len().max(1));
    known.ledger().tally().percent(chapter) < ALL && next.is_some_and(|peer| peer.id == known.me())
}

/// Whether this peer has voted in the dispute before.
pub(super) fn is_repeat(duty: &Duty, known: &Known) -> bool {
    duty.is_dispute() && fitness(duty, known.me(), false, known) == Fitness::Slow
}

/// Whether every worker has computed a disputed result twice, and got its own result both times.
pub(super) fn is_deadlocked(duty: &Duty, known: &Known) -> bool {
    duty.is_dispute()
        && known.workers_and_me().all(|id| fitness(duty, id, false, known) == Fitness::Spent)
}

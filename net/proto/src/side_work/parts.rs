//! The last score in parts, so that peers share the work for which the user waits.
//!
//! Part `n` travels as the score of epoch `epochs + 1 + n`, which peers without parts ignore.
//!
//! Rule: nobody waits for another peer. Each takes parts that nobody has claimed, and then repeats the claimed ones.

use crate::known::Known;
use crate::message::Piece;
use crate::turn;
use crate::{RunPlan, Score};

/// The parts of the last score. Two, three, four and six peers get equal shares.
pub const SCORE_PARTS: u64 = 12;

impl RunPlan {
    /// The part of the last score that `epoch` stands for, from 0; `None` for an ordinary epoch.
    /// See [`State::share_last_score`](crate::State::share_last_score).
    pub fn score_part(&self, epoch: u64) -> Option<u64> {
        epoch.checked_sub(self.epochs().saturating_add(1)).filter(|part| *part < SCORE_PARTS)
    }
}

/// The part that this peer scores next, as an epoch; `None` if it scores whole epochs only.
pub(super) fn next_part(known: &Known) -> Option<u64> {
    let done = known.score_parts()?;
    let last = known.plan().epochs();
    let peers = known.workers().count() as u64 + 1;
    if peers == 1 && done.is_empty() {
        return None;
    }

    let missing = (0..SCORE_PARTS).filter(|part| !done.contains_key(part));
    let missing = missing.map(|part| last + 1 + part);
    let claimed_speed = |epoch: &u64| {
        let claimants = known.workers().filter(|(_, worker)| worker.works_on(Piece::Score(*epoch)));
        claimants.map(|(_, worker)| worker.speed).max()
    };
    let free: Vec<u64> = missing.clone().filter(|epoch| claimed_speed(epoch).is_none()).collect();

    // Unlike speeds, keys give all peers the same order.
    let place = turn::place(known.me(), known.workers().map(|(id, _)| id));
    // Equal peers choose at the same moment, before they hear of each other's choice, so each has a fixed share.
    let own = free.iter().find(|epoch| (*epoch - last - 1) * peers / SCORE_PARTS == place);
    let spare = free.get((place * free.len() as u64 / peers) as usize);
    own.or(spare).copied().or_else(|| missing.min_by_key(claimed_speed))
}

/// The score of `epoch` that these parts add up to.
pub(crate) fn total<'a>(epoch: u64, parts: impl Iterator<Item = &'a Score>) -> Score {
    let none = Score { epoch, samples: 0, softmax_correct: 0, other_correct: 0 };
    parts.fold(none, |sum, part| Score {
        epoch,
        samples: sum.samples.saturating_add(part.samples),
        softmax_correct: sum.softmax_correct.saturating_add(part.softmax_correct),
        other_correct: sum.other_correct.saturating_add(part.other_correct),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{A, B, Scene, chain, heartbeat, score};
    use crate::{Config, Heartbeat, Notice, Output, Role};

    #[test]
    fn a_peer_does_the_free_parts_and_then_that_of_the_slowest_claimant() {
        let mut scene = Scene::with(Role::Worker, chain(2, 40, 10), Config::default());
        let last = scene.known.plan().epochs();
        scene.known.share_last_score();
        assert_eq!(next_part(&scene.known), None, "alone");
        scene.meet(A, Heartbeat { evaluating: last + 1, speed: 9, ..heartbeat() });
        scene.meet(B, Heartbeat { evaluating: last + 6, speed: 2, ..heartbeat() });
        let mut order = Vec::new();
        scene.out.drain();
        while let Some(epoch) = next_part(&scene.known) {
            assert!(scene.known.scores().is_empty());
            order.push(scene.known.plan().score_part(epoch).unwrap());
            scene.known.learn_score(Score { samples: 0, ..score(epoch) }, &mut scene.out);
            scene.known.learn_score(score(epoch), &mut scene.out);
            scene.known.learn_score(Score { samples: 99, ..score(epoch) }, &mut scene.out);
        }
        assert_eq!(order[10..], [5, 0]);
        let all = Score { epoch: last, samples: 120, softmax_correct: 84, other_correct: 96 };
        assert_eq!(scene.out.drain().0, [Output::Notify(Notice::Score(all))]);
    }
}

//! The last score in parts, so that peers share the work for which the user waits.
//!
//! Part `n` travels as the score of epoch `epochs + 1 + n`, which peers without parts ignore.
//!
//! Rule: nobody waits for another peer. Each does its own parts, and then those that are still missing.

use super::order::own_place;
use crate::known::Known;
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
    let place = own_place(known, last);
    let first_part_of = |place: u64| (place * SCORE_PARTS).div_ceil(peers);
    let first = first_part_of(place);
    let end = first_part_of(place + 1);
    // Another peer reaches its last parts last.
    let others = (0..first).rev().chain((end..SCORE_PARTS).rev());
    let is_needed = first < end || peers <= SCORE_PARTS || !done.is_empty();
    let part = (first..end).chain(others).find(|part| is_needed && !done.contains_key(part));
    part.map(|part| last + 1 + part)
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
    use crate::testing::{A, B, Scene, chain, score};
    use crate::{Config, Notice, Output, Role};

    #[test]
    fn a_peer_does_its_share_and_then_what_the_others_left() {
        let mut scene = Scene::with(Role::Worker, chain(2, 40, 10), Config::default());
        let last = scene.known.plan().epochs();
        scene.known.share_last_score();
        assert_eq!(next_part(&scene.known), None, "alone");
        scene.meet_all(&[A, B]);
        let first = 4 * own_place(&scene.known, last);
        let mut order = Vec::new();
        scene.out.drain();
        while let Some(epoch) = next_part(&scene.known) {
            assert!(scene.known.scores().is_empty());
            order.push(scene.known.plan().score_part(epoch).unwrap());
            scene.known.learn_score(Score { samples: 0, ..score(epoch) }, &mut scene.out);
            scene.known.learn_score(score(epoch), &mut scene.out);
            scene.known.learn_score(Score { samples: 99, ..score(epoch) }, &mut scene.out);
        }
        assert!(order.len() == 12 && order[..4].iter().copied().eq(first..first + 4), "{order:?}");
        let all = Score { epoch: last, samples: 120, softmax_correct: 84, other_correct: 96 };
        assert_eq!(scene.out.drain().0, [Output::Notify(Notice::Score(all))]);
    }
}

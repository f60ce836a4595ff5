//! Audits that other peers cause: disputes, corrections, and work from further ahead.
//!
//! A peer that causes a useless audit waits for its next one, twice as long each time.

use super::Auditor;
use crate::audit::case::{Case, Claim};
use crate::known::Known;
use crate::outbox::{Outbox, Signal};
use crate::{Checkpoint, Correction, Message, NodeId, Notice, RunPlan};

/// Interval for repeating our corrections to a peer that lacks them, ms.
const TELL_MS: u64 = 2_000;

impl Auditor {
    /// `from` has another result of a chapter: recomputing shows which is wrong.
    pub(crate) fn dispute(&mut self, chapter: u64, from: NodeId, known: &Known) {
        if !known.can_audit() || self.is_full() {
            return;
        }
        if from != known.me() {
            if self.disputers.is_paused(from, known.now()) || !self.disputed.insert(chapter) {
                return;
            }
            self.disputers.pause(from, known.now());
        }
        let case = self.case(chapter, known);
        case.is_whole = true;
        case.is_disputed = true;
    }

    /// `from` holds these checkpoints. If it is unverified, and ahead or waiting to have a correction believed, its
    /// latest work is probed.
    pub(crate) fn offered(
        &mut self,
        from: NodeId,
        held: &[Checkpoint],
        known: &Known,
        out: &mut Outbox,
    ) {
        if !known.audits_enabled()
            || !known.can_audit()
            || known.is_verified(from)
            || !self.may_try(from, known)
        {
            return;
        }

        let plan = known.plan();
        let is_repeater = self.repeaters.contains(&from);
        let mut valid = held.to_vec();
        if is_repeater {
            for checkpoint in &mut valid {
                checkpoint.basis = known.corrections().basis(checkpoint.step);
            }
        }
        valid.retain(|checkpoint| {
            plan.has_checkpoint(checkpoint.shard, checkpoint.step)
                && plan.layer(checkpoint.shard) == 0
                && known.corrections().agrees(checkpoint)
        });

        for end in &valid {
            let chapter = plan.chapter_ending(end.step);
            let is_ahead = known.checkpoints().latest_step(end.shard) < end.step;
            if end.by == from
                && (is_repeater || is_ahead)
                && let Some(starts) = first_layer_starts(&valid, chapter, plan)
            {
                let case = self.trial.insert(Case::new(chapter, known.now()));
                case.start_from(&starts, from, out);
                case.claim = Some((from, Claim::Made(*end)));
                return;
            }
        }
    }

    fn may_try(&self, peer: NodeId, known: &Known) -> bool {
        self.trial.is_none() && !self.claimants.is_paused(peer, known.now())
    }

    /// `from` claims that a chapter has a different result.
    pub(crate) fn claimed(
        &mut self,
        from: NodeId,
        claim: Correction,
        known: &Known,
        out: &mut Outbox,
    ) {
        if !known.is_correction(&claim) {
            return;
        }

        let chapter = claim.chapter;
        let corrections = known.corrections();
        if claim.against == Some(known.me()) && !std::mem::replace(&mut self.is_accused, true) {
            out.notify(Notice::Accused { by: from, chapter });
        }

        // Anybody can repeat a true result, and taking it as a correction discards all later work.
        let is_replay = known.audits_enabled()
            && !known.is_verified(from)
            && claim.ends.iter().all(|end| corrections.has_seen(end));
        let is_of_use = !corrections.contains(&claim)
            && corrections.has_room(chapter)
            && claim.starts.iter().all(|start| corrections.agrees(start));
        if !is_of_use {
            return;
        }

        if !known.can_audit() {
            // Workers adopt it if it is true; a few may never do so.
            if known.most_follow(from, claim.against) {
                out.signal(Signal::Believed(claim));
            }
            return;
        }

        if is_replay {
            if chapter < self.restored {
                self.repeaters.insert(from);
            }
            return;
        }
        if self.is_full() || self.claimants.is_paused(from, known.now()) {
            return;
        }

        let case = if claim.starts.iter().all(|start| corrections.has_seen(start)) {
            let mut claims = self.cases.values().filter_map(|case| case.claim.as_ref());
            if claims.any(|(peer, _)| *peer == from) {
                return;
            }
            self.case(chapter, known)
        } else if self.trial.is_none() {
            let trial = self.trial.insert(Case::new(chapter, known.now()));
            trial.start_from(&[], from, out);
            trial
        } else {
            return;
        };

        let is_first = case.claim.is_none();
        for start in &claim.starts {
            case.starts.set(*start, [from], out);
        }
        if is_first {
            case.is_whole = true;
            case.claim = Some((from, Claim::Corrected(claim)));
        }
    }

    /// Sends this peer's corrections to the peers with another basis.
    pub(super) fn tell(&mut self, known: &Known, out: &mut Outbox) {
        self.told.retain(|id, _| {
            known.members().get(*id).is_some_and(|member| member.basis != known.basis())
        });
        if known.corrections().iter().next().is_none() {
            return;
        }

        let others = known
            .members()
            .iter()
            .filter(|(_, member)| member.heard && member.basis != known.basis());
        for (id, _) in others {
            if self.told.get(&id).is_none_or(|at| known.now().since(*at) >= TELL_MS) {
                self.told.insert(id, known.now());
                for correction in known.corrections().iter() {
                    out.send(id, Message::Corrected(correction.clone()));
                }
            }
        }
    }
}

/// The checkpoints among `offered` from which the first layer begins `chapter`; `None` if one is missing.
fn first_layer_starts(
    offered: &[Checkpoint],
    chapter: u64,
    plan: &RunPlan,
) -> Option<Vec<Checkpoint>> {
    let step = plan.chapter_start(chapter);
    if step == 0 {
        return Some(Vec::new());
    }
    plan.shards_of(0)
        .map(|shard| {
            offered.iter().find(|start| (start.shard, start.step) == (shard, step)).copied()
        })
        .collect()
}

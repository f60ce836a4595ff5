//! Reports the finished model to the user.
//!
//! The report waits for all final checkpoints, the quick model, the last score and the seal. It is repeated if a
//! checkpoint is lost or proves invalid.

use crate::known::Known;
use crate::outbox::{Outbox, Signal};
use crate::{Notice, Role};

#[derive(Debug, Default)]
pub(crate) struct Completion {
    /// Whether the model was reported.
    told: bool,
    /// Whether the shell has assembled the reported model.
    assembled: bool,
}

impl Completion {
    pub(crate) fn settle(&mut self, known: &Known, out: &mut Outbox) {
        let plan = known.plan();
        let complete = known.own().complete;
        if complete.is_none() || known.own().fit.is_open {
            *self = Self::default();
        }
        if self.told {
            return;
        }

        let Some(model) = known.held_at(plan.steps) else { return };
        if complete.is_none() {
            out.signal(Signal::Complete);
        }
        let is_sealed = !known.own().checks.is_open;
        if is_sealed && known.own().sealed.is_none() {
            out.signal(Signal::Sealed);
        }
        if complete.is_none() || (is_sealed && known.own().sealed.is_none()) {
            out.heartbeat(Vec::new());
        }

        let is_scored = !known.awaits_score(plan.epochs());
        // A paused peer scores nothing, and the others may have left.
        let is_left = known.own().paused && known.workers().next().is_none();
        let is_over = is_scored || is_left || known.role() == Role::Observer;
        if is_sealed && is_over && !known.own().fit.is_open {
            self.told = true;
            out.notify(Notice::Complete(model));
        }
    }

    pub(crate) fn assembled(&mut self) {
        self.assembled = self.told;
    }

    pub(crate) fn is_done(&self) -> bool {
        self.assembled
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::known::own::ChecksView;
    use crate::outbox::Effect;
    use crate::testing::{A, Scene, chain, checkpoint, score, with_feedback};
    use crate::{Checkpoint, Config, Output, RunPlan};

    /// Runs the duty, and returns the model if it is reported.
    fn told(scene: &mut Scene, completion: &mut Completion) -> Option<Vec<Checkpoint>> {
        completion.settle(&scene.known, &mut scene.out);
        let mut model = None;
        while let Some(effect) = scene.out.next() {
            match effect {
                Effect::Signal(Signal::Complete) => scene.known.complete(),
                Effect::Output(Output::Notify(Notice::Complete(checkpoints))) => {
                    model = Some(checkpoints)
                }
                Effect::Output(_) | Effect::Signal(_) | Effect::Heartbeat(_) => {}
            }
        }
        model
    }

    fn plan() -> RunPlan {
        RunPlan { epoch_steps: 10, ..chain(2, 20, 10) }
    }

    #[test]
    fn the_model_is_reported_when_it_is_here_and_scored() {
        let mut scene = Scene::new(plan());
        let mut completion = Completion::default();
        let model = [checkpoint(0, 20), checkpoint(1, 20)];
        scene.hold([model[0]]);
        scene.learn(A, [model[1]]);
        assert_eq!(told(&mut scene, &mut completion), None);
        assert_eq!(scene.known.own().complete, None, "A has the rest");
        scene.hold([model[1]]);
        assert_eq!(told(&mut scene, &mut completion), None);
        assert_eq!(scene.known.own().complete, Some(scene.known.now()));
        scene.known.learn_score(score(1), &mut scene.out);
        assert_eq!(told(&mut scene, &mut completion), None);
        scene.known.learn_score(score(2), &mut scene.out);
        completion.assembled();
        assert!(!completion.is_done(), "nothing was told");
        assert_eq!(told(&mut scene, &mut completion), Some(model.to_vec()));
        assert!(!completion.is_done());
        completion.assembled();
        assert!(completion.is_done());
        assert_eq!(told(&mut scene, &mut completion), None, "once");
    }

    #[test]
    fn no_wait_waives_the_seal() {
        let mut scene = Scene::with(Role::Observer, plan(), Config::default());
        let mut completion = Completion::default();
        scene.hold([checkpoint(0, 20), checkpoint(1, 20)]);
        scene.known.publish_checks(ChecksView { is_open: true, ..ChecksView::default() });
        scene.wait(1 << 40);
        assert_eq!(told(&mut scene, &mut completion), None);
        scene.known.publish_checks(ChecksView::default());
        assert!(told(&mut scene, &mut completion).is_some());
    }

    #[test]
    fn others_hear_at_once_that_this_peer_holds_the_model() {
        let mut scene = Scene::new(plan());
        scene.hold([checkpoint(0, 20), checkpoint(1, 20)]);
        scene.drain();
        Completion::default().settle(&scene.known, &mut scene.out);
        assert!(matches!(scene.out.next(), Some(Effect::Signal(Signal::Complete))));
        assert!(matches!(scene.out.next(), Some(Effect::Signal(Signal::Sealed))));
        assert!(matches!(scene.out.next(), Some(Effect::Heartbeat(first)) if first.is_empty()));
        assert!(scene.out.next().is_none());
    }

    #[test]
    fn a_peer_that_only_exports_does_not_wait_for_scores() {
        let mut scene = Scene::with(Role::Observer, plan(), Config::default());
        scene.hold([checkpoint(0, 20), checkpoint(1, 20)]);
        assert!(told(&mut scene, &mut Completion::default()).is_some());
    }

    #[test]
    fn a_lone_paused_peer_does_not_wait_for_a_score() {
        let mut scene = Scene::new(plan());
        let mut completion = Completion::default();
        scene.meet_all(&[A]);
        scene.hold([checkpoint(0, 20), checkpoint(1, 20)]);
        scene.known.pause(true);
        assert_eq!(told(&mut scene, &mut completion), None, "A scores it");
        scene.known.depart(A);
        assert!(told(&mut scene, &mut completion).is_some());
    }

    #[test]
    fn the_feedback_shard_is_no_part_of_the_model() {
        let mut scene =
            Scene::with(Role::Observer, with_feedback(chain(3, 20, 10)), Config::default());
        scene.hold([checkpoint(0, 20), checkpoint(1, 20)]);
        let model = told(&mut scene, &mut Completion::default());
        assert_eq!(model.map(|checkpoints| checkpoints.len()), Some(2));
    }

    #[test]
    fn a_model_is_reported_again_after_a_loss() {
        let mut scene = Scene::with(Role::Observer, plan(), Config::default());
        let mut completion = Completion::default();
        scene.hold([checkpoint(0, 20), checkpoint(1, 20)]);
        assert!(told(&mut scene, &mut completion).is_some());
        scene.known.lost(checkpoint(1, 20).blob.hash, &mut scene.out);
        assert_eq!(told(&mut scene, &mut completion), None);
        assert!(!completion.is_done());
        scene.wait(7);
        scene.hold([checkpoint(1, 20)]);
        assert!(told(&mut scene, &mut completion).is_some());
        assert_eq!(scene.known.own().complete, Some(scene.known.now()));
    }
}

//! Recomputes another peer's chapter with the sequential reference, so every auditor gets the same bytes.

use bytes::Bytes;
use ffp2p_proto::{Checkpoint, Recomputed};

use super::trainer::{Scorer, hashed};
use crate::{
    env::Env,
    ff::{Workers as _, encoded_len},
    spec::{ActivationKind, Run, Spec, weights},
    train::{
        random_starts::RandomStarts,
        schedule::Schedule,
        sequential::{ByLayers, Sequential},
    },
};

/// Bytes a weight: its value and two moments.
const MODEL_BYTES: usize = 3 * size_of::<f32>();

/// The result of a chapter, and the bytes of its final checkpoints.
pub(super) type Outcome = (Recomputed, Vec<Bytes>);

/// What a chapter is recomputed from.
pub(super) struct ChapterInputs<'a> {
    /// The checkpoints at its start.
    pub(super) starts: &'a [(Checkpoint, Bytes)],
    /// The start of the first chapter, as far as the node keeps it.
    pub(super) random_starts: RandomStarts,
    /// The changes of the branches that need no training.
    pub(super) known: &'a [(u16, Vec<Bytes>)],
}

/// How much of a chapter an audit recomputes.
#[derive(Clone, Copy)]
pub(super) struct Scope {
    /// Whether all layers are recomputed, or only the first.
    pub(super) has_all_layers: bool,
    /// The only branch that is needed, if any.
    pub(super) branch: Option<u16>,
}

/// Trains `chapter` from its starting checkpoints, reusing the `known` branches if it goes layer by layer.
/// `None` if `proceed` stopped it, training failed, or a checkpoint does not belong to this run.
pub(super) fn recompute(
    env: &Env,
    run: &Run,
    chapter: u64,
    scope: Scope,
    ChapterInputs { starts, random_starts, known }: ChapterInputs<'_>,
    scorer: &Scorer<'_>,
    proceed: impl Fn() -> bool,
) -> Option<Outcome> {
    let spec = &run.spec;
    let schedule = Schedule::new_in(env, run, 1).ok()?.with_random_starts(random_starts);
    // Yields to training between steps.
    let next = || {
        scorer.turn();
        proceed()
    };

    // The activations of one branch are what its trainer has held, too.
    let is_online_branch = scope.branch.is_some() && spec.activations == ActivationKind::Online;
    let layers = if scope.has_all_layers {
        (is_online_branch || goes_by_layers(spec)).then(|| spec.network.depth())
    } else {
        Some(1)
    };

    let ((ends, bytes), changes) = if let Some(layers) = layers {
        let sequential = ByLayers {
            schedule,
            chapter,
            starts,
            known,
            workers: scorer,
            buffers: &|| scorer.buffers(),
            proceed: &next,
        };
        if let Some(branch) = scope.branch {
            let changes = sequential.train_branch(layers, branch)?;
            return Some((Recomputed { ends: Vec::new(), changes }, Vec::new()));
        }
        let (ends, changes) = sequential.train(layers)?;
        (ends.into_iter().map(hashed).unzip(), changes)
    } else {
        let mut sequential = Sequential::new(spec.clone(), schedule);
        if sequential.resume(starts) != spec.run_plan().chapter_start(chapter) {
            return None;
        }
        scorer.turn();
        let changes = sequential.chapter_with_changes(chapter, scorer, &mut |_| next()).ok()??;
        (
            sequential
                .checkpoints()
                .into_iter()
                .map(|(checkpoint, bytes)| (checkpoint.blob, bytes))
                .unzip(),
            changes,
        )
    };
    Some((Recomputed { ends, changes }, bytes))
}

/// Whether a branch's activations take less memory than the weights of all layers. Adapters are smaller
/// still, but only this way can skip the auditor's own branches.
fn goes_by_layers(spec: &Spec) -> bool {
    let network = &spec.network;
    let step: usize = network.shards().into_iter().map(|shard| encoded_len(network, shard)).sum();
    spec.activations == ActivationKind::Online
        && network.feedback_shard().is_none()
        && (network.layers.tuning().freezes_weights
            || (step as u64).saturating_mul(spec.chapter_steps.div_ceil(network.branches.into()))
                < (weights(network) * MODEL_BYTES) as u64)
}

#[cfg(test)]
mod tests {
    use ffp2p_net::Activity;

    use super::*;
    use crate::{data::Data, ff::Inline, node::trainer::ComputeGate, system::pool::Pool};

    const WHOLE: Scope = Scope { has_all_layers: true, branch: None };

    #[test]
    fn a_branch_is_recomputed_without_its_siblings() {
        let settings = Spec::builder().layers([784, 16, 16]).batch_size(20).epochs(1);
        let settings = settings.objective(crate::ff::Objective::Softmax).chapter_steps(5);
        let run =
            settings.branches(3).shards(2).check(Data::open("digits:200+20").unwrap()).unwrap();
        let gate = ComputeGate::new(Pool::new(1));
        gate.leave();
        let mut sequential = Sequential::new(run.spec.clone(), Schedule::new(&run, 1).unwrap());
        sequential.chapter_with_changes(0, &Inline, &mut |_| true).unwrap();
        let starts = sequential.checkpoints();
        let changes = sequential.chapter_with_changes(1, &Inline, &mut |_| true).unwrap().unwrap();

        for (has_all_layers, shards) in [(false, 2), (true, 4)] {
            for (branch, expected) in (0..).zip(changes.chunks(4)) {
                let scope = Scope { has_all_layers, branch: Some(branch) };
                let random_starts = RandomStarts::default();
                let inputs = ChapterInputs { starts: &starts[..shards], random_starts, known: &[] };
                let scorer = gate.scorer(Activity::Checking);
                let (made, _) =
                    recompute(Env::process(), &run, 1, scope, inputs, &scorer, || true).unwrap();
                assert_eq!((&made.changes[..], made.ends.len()), (&expected[..shards], 0));
            }
        }
    }

    #[test]
    fn a_probe_is_the_first_layer_of_the_chapter() {
        use crate::ff::{Delta, Objective};
        let plain =
            || Spec::builder().layers([784, 16, 16]).batch_size(20).epochs(1).chapter_steps(5);
        let gate = ComputeGate::new(Pool::new(1));
        gate.leave();
        for settings in [
            plain(),
            plain().delta(Delta::F32).activations(ActivationKind::Refreshed),
            plain().objective(Objective::Softmax).branches(3).shards(2),
        ] {
            let run = settings.check(Data::open("digits:200+20").unwrap()).unwrap();
            let first = run.spec.network.shards_per_layer;
            let mut sequential = Sequential::new(run.spec.clone(), Schedule::new(&run, 1).unwrap());
            let mut starts = Vec::new();
            for chapter in 0..2 {
                let changes = sequential
                    .chapter_with_changes(chapter, &Inline, &mut |_| true)
                    .unwrap()
                    .unwrap();
                let scope = Scope { has_all_layers: false, branch: None };
                let scorer = gate.scorer(Activity::Checking);
                let (made, _) = recompute(
                    Env::process(),
                    &run,
                    chapter,
                    scope,
                    ChapterInputs {
                        starts: &starts,
                        random_starts: RandomStarts::of(&run.spec.network),
                        known: &[],
                    },
                    &scorer,
                    || true,
                )
                .unwrap();
                starts = sequential.checkpoints()[..first].to_vec();
                assert!(made.ends.iter().eq(starts.iter().map(|(start, _)| &start.blob)));
                assert!(made.changes.iter().eq(changes.chunks(first).step_by(2).flatten()));
            }
        }
    }

    #[test]
    fn a_recomputed_chapter_matches_the_original() {
        use crate::ff::{Delta, Objective};
        let plain =
            || Spec::builder().layers([784, 16, 16]).batch_size(20).epochs(2).chapter_steps(5);
        for (settings, by_layers) in [
            (plain(), true),
            (plain().delta(Delta::F32), true),
            (plain().objective(Objective::Softmax).branches(3).shards(2), true),
            (plain().activations(ActivationKind::Refreshed), false),
        ] {
            let run = settings.check(Data::open("digits:200+20").unwrap()).unwrap();
            assert_eq!(goes_by_layers(&run.spec), by_layers);
            assert_chapters_are_recomputed(run);
        }
    }

    fn assert_chapters_are_recomputed(run: Run) {
        let mut sequential = Sequential::new(run.spec.clone(), Schedule::new(&run, 1).unwrap());
        let gate = ComputeGate::new(Pool::new(1));
        gate.leave();
        let mut starts = Vec::new();
        for chapter in 0..3 {
            let changes = sequential.chapter_with_changes(chapter, &Inline, &mut |_| true).unwrap();
            let ends = sequential.checkpoints();
            let again = |starts: &[_], proceed: bool| {
                recompute(
                    Env::process(),
                    &run,
                    chapter,
                    WHOLE,
                    ChapterInputs { starts, random_starts: RandomStarts::default(), known: &[] },
                    &gate.scorer(Activity::Checking),
                    || proceed,
                )
            };
            let (made, _) = again(&starts, true).unwrap();
            assert!(made.ends.iter().eq(ends.iter().map(|(end, _)| &end.blob)));
            assert_eq!(Some(made.changes), changes);
            // A branch that is given is used as it is.
            let given = [(0, vec![Bytes::new(); ends.len()])];
            let scorer = gate.scorer(Activity::Checking);
            let outcome = recompute(
                Env::process(),
                &run,
                chapter,
                WHOLE,
                ChapterInputs {
                    starts: &starts,
                    random_starts: RandomStarts::default(),
                    known: &given,
                },
                &scorer,
                || true,
            );
            assert_eq!(
                outcome.is_none(),
                run.spec.network.is_merged() && goes_by_layers(&run.spec)
            );
            drop(scorer);
            assert_eq!(again(&starts, false), None);
            assert_eq!(again(&ends, true), None, "it begins elsewhere");
            starts = ends;
        }
    }
}

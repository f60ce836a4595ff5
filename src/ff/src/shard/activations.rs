//! Activation batches: a layer's outputs for one step.
//!
//! The optimiser's state must be finite too, with no negative second moment.
//!
//! Rule: rows come in the order positive, negative, neutral pass, each in batch order; the softmax
//! objective has the neutral pass alone, and hybrids have none.

use std::fmt;

use ndarray::{Array2, Axis};

use crate::numerics::{
    Buffers,
    matrix::{self, columns_mut, flat},
    reductions,
    rows::ByteMatrix,
    workers::{Inline, Workers, each, share},
};

/// The outputs of a shard, or of a whole layer, that the next layer reads in one step of B samples.
#[derive(Debug, Clone, PartialEq)]
pub struct Activations {
    /// 3B x H outputs (2B x H with hybrids, B x H with the softmax objective), row-major, none below zero unless they are tokens; each row of
    /// each shard has a goodness of 1 for each unit or is all zero, unless it was normalised over the mini-batch.
    pub states: Array2<f32>,
    /// B x classes logits of the neutral pass, row-major, accumulated over the layers so far; B x 0
    /// with the softmax objective. Groups with adapters have their pooled outputs here instead.
    pub logits: Array2<f32>,
}

/// A layer's [`Activations`], whose states are still encoded.
#[derive(Debug)]
pub struct EncodedActivations<'a> {
    pub(crate) states: ByteMatrix<'a>,
    pub(crate) logits: Array2<f32>,
}

/// A layer's activations from its shards': states side by side in the order given, logits averaged.
///
/// # Panics
/// If there is no shard, or the shards differ in rows or classes.
#[must_use]
pub fn concat(shards: &[Activations]) -> Activations {
    side_by_side(shards, &mut Buffers::default(), &Inline)
}

/// As [`concat()`], but reuses memory and does not copy a single shard.
pub(crate) fn concat_in(
    mut shards: Vec<Activations>,
    buffers: &mut Buffers,
    workers: &dyn Workers,
) -> Activations {
    if shards.len() == 1 {
        return shards.swap_remove(0);
    }
    let all = side_by_side(&shards, buffers, workers);
    for shard in shards {
        buffers.give(shard.states);
    }
    all
}

fn side_by_side(
    shards: &[Activations],
    buffers: &mut Buffers,
    workers: &dyn Workers,
) -> Activations {
    let rows = shards[0].states.nrows();
    let width = shards.iter().map(|shard| shard.states.ncols()).sum();
    let mut states = buffers.take((rows, width));
    let mut logits = Array2::zeros(shards[0].logits.dim());
    let part = share(rows, 1, workers);
    each(workers, states.axis_chunks_iter_mut(Axis(0), part).enumerate(), |(at, mut states)| {
        let own = at * part..at * part + states.nrows();
        let mut start = 0;
        for shard in shards {
            let end = start + shard.states.ncols();
            columns_mut(&mut states, start..end).assign(&matrix::rows(&shard.states, own.clone()));
            start = end;
        }
    });
    for shard in shards {
        logits += &shard.logits;
    }
    logits *= 1.0 / shards.len() as f32;
    Activations { states, logits }
}

/// The part of a shard with an overflow, a NaN or a negative second moment. Training cannot continue then.
///
/// Rule: the producer detects everything that a decoder would refuse: outputs and losses at each
/// step, parameters at a chapter's end. So all peers find the same fault at the same step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// The layer's parameters, their moments, or its outputs.
    Weights,
    /// The head's parameters, their moments, or its logits.
    Head,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Weights => "weights",
            Self::Head => "head",
        })
    }
}

impl Activations {
    /// The pooled outputs of all groups so far, which a group with adapters passes up in place of logits.
    pub(crate) fn pooled_outputs(&self) -> &Array2<f32> {
        &self.logits
    }

    /// The part that is not finite, if any.
    #[must_use]
    pub fn fault(&self) -> Option<Fault> {
        // Normalised states are small, so their sum is finite if each of them is.
        let width = self.states.ncols().max(1);
        let mut rows = flat(&self.states).chunks_exact(width);
        if !rows.all(|row| reductions::sum(row).is_finite()) {
            return Some(Fault::Weights);
        }
        let are_good = self.logits.iter().all(|x| x.is_finite());
        (!are_good).then_some(Fault::Head)
    }
}

#[cfg(test)]
mod tests {
    use ndarray::array;

    use super::*;
    use crate::{
        Encoding, Inline, LayerInput, Network, NetworkSpec, Optimizer, Parameter, ShardState,
        tests::{batch, tiny},
    };

    #[test]
    fn shards_are_concatenated() {
        let a = Activations { states: array![[1.0], [2.0], [3.0]], logits: array![[1.0, 4.0]] };
        let b = Activations {
            states: array![[4.0, 5.0], [6.0, 7.0], [8.0, 9.0]],
            logits: array![[3.0, 0.0]],
        };
        let both = concat(&[a.clone(), b.clone()]);
        assert_eq!(both.states, array![[1.0, 4.0, 5.0], [2.0, 6.0, 7.0], [3.0, 8.0, 9.0]]);
        assert_eq!(both.logits, array![[2.0, 2.0]]);
        assert!(both.states.is_standard_layout());
        assert_eq!(concat(std::slice::from_ref(&a)), a);
        let mut buffers = Buffers::default();
        buffers.give(Array2::from_elem(both.states.dim(), 9.0));
        assert_eq!(concat_in(vec![a.clone()], &mut buffers, &Inline), a);
        assert_eq!(concat_in(vec![a, b], &mut buffers, &Inline), both);
    }

    /// A network with these settings trained until one of its shards has a fault: shard, steps, fault.
    fn first_fault(change: impl Fn(&mut NetworkSpec)) -> Option<(usize, u64, Fault)> {
        let mut spec = tiny(Optimizer::Sgd, Encoding::U8, 1);
        spec.steps = 400;
        change(&mut spec);
        assert_eq!(spec.check(), Ok(()));
        let mut network = Network::init(spec.clone());
        for step in 0..spec.steps {
            let (reports, _) = network.learn(&LayerInput::from_batch(&batch(&spec, step)), &Inline);
            let reported = reports.iter().map(|report| report.fault);
            let kept = network.shards().iter().map(ShardState::fault);
            let faults = reported.chain(kept).enumerate();
            if let Some((at, fault)) = faults.filter_map(|(at, fault)| Some((at, fault?))).next() {
                return Some((at % spec.shards().len(), step + 1, fault));
            }
        }
        None
    }

    #[test]
    fn a_fault_names_its_part() {
        let of = |change: fn(&mut NetworkSpec)| {
            first_fault(change).map(|(shard, _, fault)| (shard, fault))
        };
        assert_eq!(of(|_| ()), None);
        assert_eq!(of(|spec| spec.head_weight_decay = 1e3), Some((0, Fault::Head)));
        assert_eq!(of(|spec| spec.head_lr = f32::MAX), Some((0, Fault::Head)));
        assert_eq!(of(|spec| spec.lr = f32::MAX), Some((0, Fault::Weights)));
        assert_eq!(of(|spec| spec.weight_decay = 1e6), Some((0, Fault::Weights)));
        assert_eq!(of(|spec| spec.peer_normalization = f32::MAX), Some((0, Fault::Weights)));
    }

    #[test]
    fn every_tensor_is_checked() {
        let spec = tiny(Optimizer::Adam, Encoding::F32, 1);
        let mut network = Network::init(spec.clone());
        network.learn(&LayerInput::from_batch(&batch(&spec, 0)), &Inline);
        let good = &network.shards()[0];
        assert_eq!(good.fault(), None);
        let with = |change: &dyn Fn(&mut ShardState)| {
            let mut state = good.clone();
            change(&mut state);
            state.fault()
        };
        type Of = fn(&mut ShardState) -> &mut Parameter;
        let parameters: [(Of, Fault); 3] = [
            (|state| &mut state.weights, Fault::Weights),
            (|state| &mut state.bias, Fault::Weights),
            (|state| &mut state.head, Fault::Head),
        ];
        for (of, fault) in parameters {
            assert_eq!(with(&|state| of(state).value[[0, 1]] = f32::NAN), Some(fault));
            assert_eq!(with(&|state| of(state).first[1] = f32::INFINITY), Some(fault));
            assert_eq!(with(&|state| of(state).second[1] = f32::INFINITY), Some(fault));
            assert_eq!(with(&|state| of(state).second[1] = -1.0), Some(fault));
        }
        assert_eq!(with(&|state| state.statistics[1] = f32::NAN), Some(Fault::Weights));
    }

    #[test]
    fn non_finite_activations_are_a_fault() {
        let of = |state: f32, logit: f32| {
            Activations { states: array![[0.5, state], [1.0, 0.0]], logits: array![[logit, 0.0]] }
                .fault()
        };
        assert_eq!(of(1.0, -3.0), None);
        for bad in [f32::NAN, f32::INFINITY, f32::NEG_INFINITY] {
            assert_eq!((of(bad, 0.0), of(1.0, bad)), (Some(Fault::Weights), Some(Fault::Head)));
        }
    }
}

//! Faults: numbers that are out of range, so that training cannot continue.
//!
//! Rule: the producer detects everything that a decoder would refuse: outputs and losses at each
//! step, parameters at a chapter's end. So all peers find the same fault at the same step.

use std::fmt;

use super::activations::Activations;
use crate::numerics::matrix::flat;
use crate::numerics::reductions;

/// The part of a shard with an overflow, a NaN or a negative second moment.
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
    use crate::tests::{batch, tiny};
    use crate::{Encoding, Inline, Network, NetworkSpec, Optimizer, Parameter, ShardState};

    /// A network with these settings trained until one of its shards has a fault: shard, steps, fault.
    fn first_fault(change: impl Fn(&mut NetworkSpec)) -> Option<(usize, u64, Fault)> {
        let mut spec = tiny(Optimizer::Sgd, Encoding::U8, 1);
        spec.steps = 400;
        change(&mut spec);
        assert_eq!(spec.check(), Ok(()));
        let mut network = Network::init(spec.clone());
        for step in 0..spec.steps {
            let (reports, _) = network.train_step(&batch(&spec, step), &Inline);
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
        network.train_step(&batch(&spec, 0), &Inline);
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

//! The state of a shard: its parameters and running statistics.
//!
//! Rule: only this file maps fields to the list of [`NetworkSpec::parameters`]. Code that stores,
//! sends or checks a shard walks that list.

use ndarray::Array2;

use super::activations::Fault;
use crate::backbone::tokens::Adapter;
use crate::optimizer::Parameter;
use crate::rng::{Key, Purpose};
use crate::spec::{NetworkSpec, Shard, WiredOp};

/// A unit's running mean output before the first step (ffnew.m).
const INITIAL_PEER_MEAN: f32 = 0.5;

/// A shard's weights and training state.
#[derive(Debug, Clone, PartialEq)]
pub struct ShardState {
    /// Inputs x units, or filter values x filters.
    pub weights: Parameter,
    /// 1 x units.
    pub bias: Parameter,
    /// The further parameters of a pair or of a stage.
    pub extra: Vec<Parameter>,
    /// The head's hidden layers, shaped like `weights`; 0 x 0 if absent.
    pub hidden: [Parameter; 2],
    /// The head's output: features x classes.
    pub head: Parameter,
    /// With batch normalisation: running means, then variances, of each normalisation in parameter
    /// order. Otherwise each unit's running mean output in the positive pass.
    pub statistics: Vec<f32>,
    /// Steps done.
    pub step: u64,
}

impl ShardState {
    /// A shard before its first step: weights N(0, 1/fan-in), gains 1, biases and head 0 (ffnew.m). Outside a
    /// stage, the first filters of a convolution start as the identity.
    #[must_use]
    pub fn init(spec: &NetworkSpec, shard: Shard) -> Self {
        let key = Key::new(spec.seed, Purpose::Weights);
        let mut stream =
            Key { layer: shard.layer as u32, shard: shard.index as u32, ..key }.stream();

        let mut state = Self::zeros(spec, shard);
        for (parameter, declared) in state.iter_mut().zip(spec.parameters(shard)) {
            if declared.group.is_hidden_weights() {
                let deviation = 1.0 / (parameter.value.nrows() as f32).sqrt();
                for x in &mut parameter.value {
                    *x = deviation * stream.normal();
                }
            }
        }

        let wiring = spec.wiring(shard);
        if let Some(place) = &wiring.joint {
            state.parameter_mut(place.weights).value.fill(0.0);
        }
        for wired in wiring.layer {
            if wired.op.has_adapter() {
                // Its columns are its inputs. The second factor is zero, so that tuning starts from the frozen network.
                let down = &mut state.parameter_mut(wired.first_parameter).value;
                *down *= (down.nrows() as f32 / down.ncols() as f32).sqrt();
                state.parameter_mut(wired.first_parameter + 1).value.fill(0.0);
            }
            let Some(op) = wired.op.as_conv_norm_act() else { continue };
            let indices = op.indices(wired.first_parameter);
            if let Some(gain) = indices.gain {
                state.parameter_mut(gain).value.fill(1.0);
            } else if let Some((product, weights)) = op.product.zip(indices.weights) {
                product.with(|op| op.init(shard.index, &mut state.parameter_mut(weights).value));
            }
        }
        state
    }

    /// A shard with zero parameters and initial statistics.
    pub(crate) fn zeros(spec: &NetworkSpec, shard: Shard) -> Self {
        let mean = if spec.norm.is_rms() { INITIAL_PEER_MEAN } else { 0.0 };
        let mut statistics = vec![mean; spec.statistics(shard)];
        for at in spec.variances(shard) {
            statistics[at] = 1.0;
        }
        Self::new(
            spec.parameters(shard).map(|parameter| Array2::zeros(parameter.shape())),
            statistics,
        )
    }

    /// As [`ShardState::from_parts`], at step 0 and without optimiser state.
    #[must_use]
    pub fn new(tensors: impl IntoIterator<Item = Array2<f32>>, statistics: Vec<f32>) -> Self {
        Self::from_parts(tensors.into_iter().map(Parameter::new), statistics, 0)
    }

    /// Drops the optimiser state and resets the step.
    #[must_use]
    pub fn only_weights(self) -> Self {
        let (parameters, statistics) = self.into_parts();
        Self::new(parameters.into_iter().map(|parameter| parameter.value), statistics)
    }

    /// As [`ShardState::only_weights`] of a clone, without copying the optimiser state.
    #[must_use]
    pub fn copy_weights(&self) -> Self {
        Self::new(self.iter().map(|parameter| parameter.value.clone()), self.statistics.clone())
    }

    /// A shard from parameters in the order of [`NetworkSpec::parameters`]. Use
    /// [`ShardState::fits`] to check their number and shapes.
    #[must_use]
    pub fn from_parts(
        parameters: impl IntoIterator<Item = Parameter>,
        statistics: Vec<f32>,
        step: u64,
    ) -> Self {
        let mut parameters = parameters.into_iter();
        let [weights, bias] = std::array::from_fn(|_| parameters.next().unwrap_or_default());
        let mut extra: Vec<Parameter> = parameters.collect();
        let [head, second, first] = std::array::from_fn(|_| extra.pop().unwrap_or_default());
        Self { weights, bias, extra, hidden: [first, second], head, statistics, step }
    }

    pub(crate) fn into_parts(self) -> (Vec<Parameter>, Vec<f32>) {
        let Self { weights, bias, extra, hidden, head, statistics, .. } = self;
        ([weights, bias].into_iter().chain(extra).chain(hidden).chain([head]).collect(), statistics)
    }

    /// All parameters, in the order of [`NetworkSpec::parameters`].
    pub fn iter(&self) -> impl Iterator<Item = &Parameter> {
        self.layer_parameters().chain(self.head_parameters())
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Parameter> {
        let Self { weights, bias, extra, hidden, head, .. } = self;
        [weights, bias].into_iter().chain(extra).chain(hidden).chain([head])
    }

    pub(crate) fn layer_parameters(&self) -> impl Iterator<Item = &Parameter> {
        [&self.weights, &self.bias].into_iter().chain(&self.extra)
    }

    pub(crate) fn head_parameters(&self) -> impl Iterator<Item = &Parameter> {
        self.hidden.iter().chain([&self.head])
    }

    /// The parameter with this index in [`NetworkSpec::parameters`].
    pub(crate) fn parameter(&self, at: usize) -> &Parameter {
        self.iter().nth(at).expect("the shard has the parameters of its spec")
    }

    pub(crate) fn adapter(&self, wired: &WiredOp) -> Option<Adapter<'_>> {
        let value = |at: usize| &self.parameter(wired.first_parameter + at).value;
        wired.op.has_adapter().then(|| Adapter { down: value(0), up: value(1), bias: value(2) })
    }

    pub(crate) fn parameter_mut(&mut self, at: usize) -> &mut Parameter {
        self.iter_mut().nth(at).expect("the shard has the parameters of its spec")
    }

    /// Whether all parameters and statistics have the spec's shapes.
    #[must_use]
    pub fn fits(&self, spec: &NetworkSpec, shard: Shard) -> bool {
        self.statistics.len() == spec.statistics(shard)
            && self.iter().count() == spec.parameters(shard).count()
            && self.iter().zip(spec.parameters(shard)).all(|(parameter, declared)| {
                parameter.fits(spec.optimizer.for_group(declared.group), declared.shape())
            })
    }

    /// The part that is out of range, if any. Such a state must not become a checkpoint.
    #[must_use]
    pub fn fault(&self) -> Option<Fault> {
        let is_finite = self.statistics.iter().all(|x| x.is_finite());
        if !(is_finite && self.layer_parameters().all(Parameter::is_in_range)) {
            return Some(Fault::Weights);
        }
        (!self.head_parameters().all(Parameter::is_in_range)).then_some(Fault::Head)
    }
}

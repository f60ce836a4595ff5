//! The interface of a layer type.

use ndarray::{Array2, ArrayView2};

use crate::limits::SpecError;
use crate::map::Map;
use crate::numerics::product::times;
use crate::numerics::{Buffers, Workers};
use crate::optimizer::{Parameter, ParameterSpec, Rule};

/// The two factors of a weight gradient, with a row per sample.
#[derive(Clone, Copy)]
pub(crate) struct Gradient<'a> {
    pub(crate) inputs: ArrayView2<'a, f32>,
    /// Ascent directions of the pre-activations.
    pub(crate) directions: ArrayView2<'a, f32>,
}

/// A layer type, sized for one shard. It computes pre-activations; normalisation, bias, ReLU,
/// dropout and the head are common to all types.
pub(crate) trait Kind {
    fn output(&self) -> Map;

    /// Refuses an unsuitable input. Sizes may come from a peer, so arithmetic must not overflow.
    fn check(&self) -> Result<(), SpecError> {
        Ok(())
    }

    /// The main parameter, named `weight`.
    fn weights(&self) -> ParameterSpec;

    /// Further parameters, in the order in which `forward` and `backward` receive them.
    fn extra(&self) -> Vec<ParameterSpec> {
        Vec::new()
    }

    /// Adjusts the random initial weights of shard number `_index`.
    fn init(&self, _index: usize, _weights: &mut Array2<f32>) {}

    /// The rows of one matrix product, if the mini-batch is multiplied in tiles.
    fn tile_rows(&self) -> Option<usize> {
        None
    }

    /// Overwrites `outputs` with the pre-activations. Both matrices have a row per sample.
    fn forward(
        &self,
        weights: &Array2<f32>,
        extra: &[Parameter],
        inputs: &Array2<f32>,
        outputs: &mut Array2<f32>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    );

    /// The directions of the inputs, from those of the pre-activations of the last `forward`. Only the upper
    /// convolution of a pair and the hidden layers of a head need them.
    fn input_directions(
        &self,
        weights: &Array2<f32>,
        directions: &Array2<f32>,
        _buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Array2<f32> {
        times(directions.view(), weights.t(), workers)
    }

    /// Updates the parameters. `rule` is for `weights`; [`Rule::for_group`] gives the others.
    fn backward(
        &self,
        weights: &mut Parameter,
        extra: &mut [Parameter],
        gradient: Gradient<'_>,
        rule: &Rule,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    );
}

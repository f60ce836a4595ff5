//! The interface of a product: what turns an operation's inputs into its pre-activations.

use ndarray::{Array2, ArrayView2};

use super::quantized::Quantized;
use crate::limits::SpecError;
use crate::map::Map;
use crate::numerics::{Buffers, Workers};
use crate::optimizer::{Parameter, ParameterSpec, Rule};

/// With max pooling, the position in its window that each output came from; otherwise empty.
pub(crate) type ArgmaxIndices = Vec<u8>;

/// What the forward pass of a product keeps for the backward pass.
#[derive(Default)]
pub(crate) struct SavedTensors {
    pub(crate) argmax: ArgmaxIndices,
    pub(crate) quantized: Option<Quantized>,
}

impl SavedTensors {
    pub(crate) fn recycle(self, buffers: &mut Buffers) {
        self.quantized.into_iter().for_each(|factors| factors.recycle(buffers));
    }
}

/// What the backward pass of a product needs. Matrices have a row per sample.
#[derive(Clone, Copy)]
pub(crate) struct Backward<'a> {
    pub(crate) inputs: ArrayView2<'a, f32>,
    /// Gradients of the pre-activations.
    pub(crate) gradients: ArrayView2<'a, f32>,
    /// What the forward pass returned.
    pub(crate) saved: &'a SavedTensors,
}

impl<'a> Backward<'a> {
    /// The operands of a dense product, which saves nothing.
    pub(crate) fn new(inputs: ArrayView2<'a, f32>, gradients: ArrayView2<'a, f32>) -> Self {
        static NOTHING: SavedTensors =
            SavedTensors { argmax: ArgmaxIndices::new(), quantized: None };
        Self { inputs, gradients, saved: &NOTHING }
    }
}

/// A kind of product, sized for one shard. Normalisation, bias, ReLU, dropout and the head are common to all.
pub(crate) trait ProductOp {
    fn output(&self) -> Map;

    /// Refuses an unsuitable input. Sizes may come from a peer, so arithmetic must not overflow.
    fn check(&self) -> Result<(), SpecError> {
        Ok(())
    }

    fn weights(&self) -> ParameterSpec;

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
        inputs: &Array2<f32>,
        outputs: &mut Array2<f32>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> SavedTensors;

    /// The gradients of the inputs. Only products inside a layer or a head need them.
    fn input_gradients(
        &self,
        weights: &Array2<f32>,
        backward: Backward<'_>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Array2<f32>;

    /// Updates the weights.
    fn backward(
        &self,
        weights: &mut Parameter,
        backward: Backward<'_>,
        rule: &Rule,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    );
}

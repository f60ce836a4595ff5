//! The operations of a frozen transformer. Each file has the weights, the forward pass and the ONNX nodes of one.
//!
//! Rule: a photo's result does not depend on the photos beside it. In a graph, tokens are the rows of a matrix.

mod attention;
mod embedding;
pub(super) mod functions;
mod linear;
mod quantized;
#[cfg(test)]
mod tests;

use ndarray::Array2;

use self::embedding::FrozenEmbedding;
use self::linear::FrozenLinear;
use super::fidelity::Fidelity;
use crate::network::{NetworkError, Tensor};
use crate::numerics::Buffers;
use crate::numerics::matrix::{flat, flat_mut};
use crate::onnx::{OnnxGraph, OnnxValue};
use crate::ops::{TokenKind, TokenOp};

/// An operation with its weights, for photos of any side.
#[derive(Debug, Clone)]
pub(crate) enum FrozenTokenOp {
    Embedding(FrozenEmbedding),
    Linear(FrozenLinear),
    Attention { heads: usize },
}

impl FrozenTokenOp {
    pub(super) fn load(op: &TokenOp, tensors: &[Tensor]) -> Result<Self, NetworkError> {
        Ok(match op.kind {
            TokenKind::Embedding(embedding) => {
                Self::Embedding(FrozenEmbedding::load(embedding, op.channels, tensors)?)
            }
            TokenKind::Linear(linear) => Self::Linear(FrozenLinear::load(op, linear, tensors)?),
            TokenKind::Attention { heads } => Self::Attention { heads },
        })
    }

    /// `values` are those of the list so far. All matrices have a row per photo.
    pub(super) fn run(
        &self,
        op: &TokenOp,
        values: &[Array2<f32>],
        fidelity: Fidelity,
        buffers: &mut Buffers,
    ) -> Array2<f32> {
        let inputs = flat(&values[op.input]);
        let mut outputs = buffers.take((values[op.input].nrows(), op.output().values()));
        let to = flat_mut(&mut outputs);
        match self {
            Self::Embedding(embedding) => embedding.run(op.input_map, inputs, to),
            Self::Linear(linear) => {
                let shortcut = op.shortcut().map(|number| flat(&values[number]));
                let period = match fidelity {
                    Fidelity::Fast => op.input_map.height,
                    Fidelity::Precise => 1,
                };
                linear.run(period, inputs, shortcut, to);
            }
            Self::Attention { heads } => attention::run(op.output(), *heads, inputs, to),
        }
        outputs
    }

    /// Its nodes, without the shortcut.
    pub(crate) fn write_onnx(
        &self,
        graph: &mut impl OnnxGraph,
        op: &TokenOp,
        input: &OnnxValue,
    ) -> OnnxValue {
        match self {
            Self::Embedding(embedding) => embedding.write_onnx(graph, op.input_map, input),
            Self::Linear(linear) => linear.write_onnx(graph, input),
            Self::Attention { heads } => attention::write_onnx(graph, op.output(), *heads, input),
        }
    }
}

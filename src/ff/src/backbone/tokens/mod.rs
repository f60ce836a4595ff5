//! The operations of a transformer. Each file has the frozen weights, the passes and the ONNX nodes of one.
//!
//! Rule: a photo's result does not depend on the photos beside it. In a graph, tokens are the rows of a matrix.

mod adapted;
pub(crate) mod attention;
mod embedding;
mod functions;
mod linear;
mod pooling;
mod quantized;
#[cfg(test)]
mod tests;
pub(super) mod text;
#[cfg(test)]
mod tuning_tests;

use std::sync::Arc;

pub(crate) use self::adapted::{AdaptedLinear, AdapterTape};
use self::embedding::FrozenEmbedding;
pub(super) use self::embedding::add_positions;
pub(crate) use self::linear::Adapter;
use self::linear::FrozenLinear;
use super::fidelity::Fidelity;
use crate::network::{NetworkError, Tensor};
use crate::numerics::workers::Workers;
use crate::onnx::{OnnxGraph, OnnxValue};
use crate::ops::{Pooling, TokenKind, TokenOp};

/// An operation with its weights, for photos of any side.
#[derive(Debug, Clone)]
pub(crate) enum FrozenTokenOp {
    Embedding(FrozenEmbedding),
    /// The network of the features and that of a tuning share it.
    Linear(Arc<FrozenLinear>),
    Attention {
        heads: usize,
    },
    Pooling(Pooling),
    FirstToken,
}

impl FrozenTokenOp {
    pub(super) fn load(op: &TokenOp, tensors: &[Tensor]) -> Result<Self, NetworkError> {
        Ok(match op.kind {
            TokenKind::Embedding(embedding) => {
                Self::Embedding(FrozenEmbedding::load(embedding, op.channels, tensors)?)
            }
            TokenKind::Linear(linear) => {
                Self::Linear(Arc::new(FrozenLinear::load(op, linear, tensors)?))
            }
            TokenKind::Attention { heads } => Self::Attention { heads },
            TokenKind::Pooling(pooling) => Self::Pooling(pooling),
            TokenKind::FirstToken => Self::FirstToken,
        })
    }

    /// Its outputs for whole photos, without the shortcut.
    pub(crate) fn run(
        &self,
        op: &TokenOp,
        fidelity: Fidelity,
        inputs: &[f32],
        to: &mut [f32],
        workers: &dyn Workers,
    ) {
        match self {
            Self::Embedding(embedding) => embedding.run(op.input_map, inputs, to),
            Self::Linear(linear) => linear.run(fidelity.period(op), inputs, to, workers),
            Self::Attention { heads } => attention::run(op.output(), *heads, inputs, to, workers),
            Self::FirstToken => pooling::first_token(op.input_map, inputs, to),
            Self::Pooling(pooling) => pooling.run(op.input_map, inputs, to),
        }
    }

    /// Its tensors under their published names, with the adapter folded in.
    pub(crate) fn published(&self, op: &TokenOp, adapter: Option<Adapter<'_>>) -> Vec<Tensor> {
        match (self, op.kind) {
            (Self::Embedding(embedding), _) => embedding.published(),
            (Self::Linear(linear), TokenKind::Linear(op)) => linear.published(op, adapter),
            _ => Vec::new(),
        }
    }

    /// Its tensors in the [compact form](super::frozen::compact).
    pub(super) fn compact(&self, op: &TokenOp) -> Vec<Tensor> {
        match (self, op.kind) {
            (Self::Linear(linear), TokenKind::Linear(op)) => linear.compact(op),
            _ => self.published(op, None),
        }
    }

    /// Its nodes, without the shortcut.
    pub(crate) fn write_onnx(
        &self,
        graph: &mut impl OnnxGraph,
        op: &TokenOp,
        adapter: Option<Adapter<'_>>,
        input: &OnnxValue,
    ) -> OnnxValue {
        match self {
            Self::Embedding(embedding) => embedding.write_onnx(graph, op.input_map, input),
            Self::Linear(linear) => linear.write_onnx(graph, adapter, input),
            Self::FirstToken => pooling::write_first_token(graph, op.input_map, input),
            Self::Pooling(pooling) => pooling.write_onnx(graph, op.input_map, input),
            Self::Attention { heads } => attention::write_onnx(graph, op.output(), *heads, input),
        }
    }
}

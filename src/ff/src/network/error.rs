//! Errors of assembling a network.

use crate::limits::SpecError;
use crate::spec::Shard;

/// Why a network cannot be assembled.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NetworkError {
    /// The spec cannot be trained.
    #[error(transparent)]
    Spec(#[from] SpecError),
    /// Too few or too many shards.
    #[error("the network has {expected} shards, not {found}")]
    Shards {
        /// Shards of the spec.
        expected: usize,
        /// Shards given.
        found: usize,
    },
    /// A shard with the wrong shape.
    #[error("shard {index} of layer {layer} does not have the shape of the spec", layer = .0.layer, index = .0.index)]
    Shape(Shard),
    /// A tensor is missing, has the wrong shape, or is not finite.
    #[error("there is no tensor {name} of shape {shape:?} with finite values")]
    Tensor {
        /// The expected name.
        name: String,
        /// The expected shape.
        shape: Vec<usize>,
    },
}

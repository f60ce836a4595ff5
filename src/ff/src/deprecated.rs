//! Names of earlier versions. Programs that use them still compile; this package does not use them.

use crate::map::Map;
use crate::optimizer::{Optimizer, Parameter};
use crate::shard::ShardState;
use crate::spec::{NetworkSpec, Precision, Shard};

/// The earlier name of [`Map`].
#[deprecated(note = "use `Map`")]
pub type Frame = Map;

/// The earlier name of [`Precision`].
#[deprecated(note = "use `Precision`")]
pub type Products = Precision;

impl Map {
    /// The earlier name of [`Map::positions`].
    #[deprecated(note = "use `positions`")]
    #[must_use]
    pub fn places(self) -> usize {
        self.positions()
    }
}

impl NetworkSpec {
    /// The shapes of [`NetworkSpec::parameters`], without those of pairs and stages.
    #[deprecated(note = "use `parameters`")]
    #[must_use]
    pub fn tensor_shapes(&self, shard: Shard) -> [(usize, usize); 5] {
        self.common_parameters(shard).map(|parameter| parameter.shape())
    }

    /// The optimisers of [`NetworkSpec::parameters`], without those of pairs and stages.
    #[deprecated(note = "use `parameters`")]
    #[must_use]
    pub fn optimizers(&self, shard: Shard) -> [Optimizer; 5] {
        self.common_parameters(shard).map(|parameter| self.optimizer.for_group(parameter.group))
    }
}

impl ShardState {
    /// As [`ShardState::iter`], without the parameters of pairs and stages.
    #[deprecated(note = "use `iter`")]
    #[must_use]
    pub fn parameters(&self) -> [&Parameter; 5] {
        [&self.weights, &self.bias, &self.hidden[0], &self.hidden[1], &self.head]
    }
}

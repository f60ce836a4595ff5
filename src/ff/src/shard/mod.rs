//! A shard, the unit that has its own weights, and one step of its training.
//!
//! Rule: a step reads the shard, the spec, the step's input and nothing of any other shard.

pub(crate) mod activations;
pub(crate) mod batch_norm;
pub(crate) mod dropout;
pub(crate) mod first_layer;
mod goodness;
pub(crate) mod goodness_head;
mod head;
mod objectives;
mod pass;
mod state;
mod step;

pub use activations::Fault;
pub use activations::{Activations, concat};

pub use objectives::StepReport;
pub use state::ShardState;

use crate::numerics::{Buffers, Mark, Phase, Workers};
use crate::spec::{NetworkSpec, Shard};

/// The shard that is being computed, and the memory and threads to use.
pub(crate) struct Context<'a> {
    pub(crate) spec: &'a NetworkSpec,
    pub(crate) shard: Shard,
    pub(crate) buffers: &'a mut Buffers,
    pub(crate) workers: &'a dyn Workers,
}

impl Context<'_> {
    fn mark(&self, phase: Phase) {
        self.workers.mark(Mark::Phase(phase));
    }
}

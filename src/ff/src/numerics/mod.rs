//! The base of every computation: matrices, sums, memory and threads.

mod buffers;
pub(crate) mod bytes;
pub(crate) mod kernel;
pub(crate) mod matrix;
pub(crate) mod multiply;
pub(crate) mod orthogonal;
pub(crate) mod patches;
pub(crate) mod product;
pub(crate) mod reductions;
pub(crate) mod ridge;
pub(crate) mod rows;
pub(crate) mod simd;
pub(crate) mod workers;

pub use buffers::Buffers;
pub use workers::{Inline, Mark, Phase, Task, Workers};

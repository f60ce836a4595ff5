//! Names of earlier versions. Programs that use them still compile; this package does not use them.

/// The earlier name of [`Run`](crate::spec::Run).
#[deprecated(note = "use `Run`")]
pub type Checked = crate::spec::Run;

/// The earlier name of [`Simulation`](crate::sim::Simulation).
#[deprecated(note = "use `Simulation`")]
pub type Rehearsal = crate::sim::Simulation;

/// The earlier name of [`model`](crate::model).
#[deprecated(note = "use `model`")]
pub mod export {
    pub use crate::model::*;
}

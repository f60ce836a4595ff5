//! Workloads that characterise a machine: how it rounds, and how fast it multiplies.

mod baseline;
mod rounding;

pub use baseline::ProductBaseline;
pub use rounding::Rounding;

//! The two models of a tuning.

pub(super) mod comparison;
pub(super) mod quick_file;
pub(super) mod weight;

//! The commands that write, measure, describe and verify a model.

pub(super) mod eval;
pub(super) mod export;
pub(super) mod inspect;
mod metrics;
pub(super) mod verify;
mod worst;

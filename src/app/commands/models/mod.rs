//! The commands that write, measure, describe and verify a model.

pub(super) mod eval;
pub(super) mod export;
pub(super) mod inspect;
pub(super) mod verify;
mod worst;

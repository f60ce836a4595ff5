//! Predicts the duration of a run by adding costs to the real decisions.

pub(crate) mod costs;
pub(crate) mod message_size;
pub(crate) mod outcome;
pub(crate) mod progress;

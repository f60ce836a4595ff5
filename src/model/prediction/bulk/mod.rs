//! Answers many photos or rows, on this machine or with helpers, and resumes after an interruption.
//!
//! Rule: an answer depends only on the model and the sample: not on its batch, its machine or the journal.

mod inference;
mod session;
mod sources;
#[cfg(test)]
mod tests;

pub(crate) use self::{
    inference::{Answer, Inference, likeliest},
    session::{Count, PhotoSink, Session},
    sources::{PhotoSources, is_repeatable, read_photo},
};
pub(super) use sources::STANDARD_INPUT;

//! Errors of decoding a checkpoint.
//!
//! Rule: messages never quote the bytes, which are untrusted.

/// Why a checkpoint cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CheckpointError {
    /// The header is cut off or does not decode.
    #[error("the header of the checkpoint does not decode")]
    Header,
    /// It belongs to another shard, spec or version.
    #[error("the checkpoint belongs to another shard, spec or version")]
    Other,
    /// Its step differs from the announced one.
    #[error("the checkpoint is of step {found}, not of step {expected} as announced")]
    Step {
        /// The announced step.
        expected: u64,
        /// The step in the bytes.
        found: u64,
    },
    /// The length is wrong.
    #[error("a checkpoint of {expected} bytes is {found} bytes long")]
    Length {
        /// The length that the shapes give.
        expected: usize,
        /// The length found.
        found: usize,
    },
    /// A number that is not finite, or a second moment below zero.
    #[error("the checkpoint holds a number that no training makes")]
    Number,
}

//! What exists only for earlier versions: their programs, their commands and their runs.
//!
//! It may use any layer. So an old format that a lower layer must read stays there, as `spec/format_2.rs` does.

pub(crate) mod deprecated;
#[cfg(feature = "net")]
pub(crate) mod earlier_sweeps;
#[cfg(feature = "cli")]
pub(crate) mod spec_args;

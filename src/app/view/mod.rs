//! A run on standard output: JSON lines for scripts, a live board for a terminal, plain lines otherwise.

mod board;
mod brief;
mod epochs;
pub(crate) mod layout;
mod machines;
mod output;
mod printer;
mod queue;
mod sentences;
mod sinks;
mod speed;
mod terminal;

pub use output::complain;
pub(crate) use output::{error_in, is_complaint, line, remark};
pub use queue::Log;
pub(crate) use sentences::{sentence, time_spent, trained};
pub(crate) use sinks::for_training;
pub use sinks::{JsonLines, TextView, for_stdout};

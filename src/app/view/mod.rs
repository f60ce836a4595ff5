//! A run on standard output: JSON lines for scripts, a live board for a terminal, plain lines otherwise.

mod board;
mod brief;
pub(crate) mod comparison;
mod errors;
pub(crate) mod keyboard;
pub(crate) mod layout;
mod machines;
mod output;
mod printer;
mod queue;
mod sentences;
mod sinks;
mod speed;

pub(crate) use brief::saved_lines;
pub use errors::complain;
pub(crate) use errors::{
    MESSAGES_VARIABLE, are_messages_events, error_in, is_complaint, remark, report,
};
pub(crate) use layout::Counter;
pub(crate) use output::{StandardOutput, can_ask, failed_write, line, note_failed_write};
pub(crate) use printer::Question;
pub use queue::Log;
pub(crate) use sentences::{sentence, time_spent, trained};
pub use sinks::{JsonLines, TextView, for_stdout};
pub(crate) use sinks::{for_command, for_parent};

//! Finds runs on the network, loads their inputs and fetches their models.
//!
//! Rule: nothing here prompts or prints. It reports to a sink, and an error says what the user could supply.

mod error;

pub use error::JoinError;

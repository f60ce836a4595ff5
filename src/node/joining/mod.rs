//! Finds runs on the network, loads their inputs and fetches their models.
//!
//! Rule: nothing here prompts or prints. It reports to a sink, and an error says what the user could supply.

pub(crate) mod backbone;
pub(crate) mod candidates;
pub(crate) mod discovery;
pub(crate) mod error;
pub(crate) mod lan;
pub(crate) mod loading;
pub(crate) mod model_fetching;
pub(crate) mod network;
pub(crate) mod observer;
pub(crate) mod search;
pub(crate) mod unfinished_runs;

pub use discovery::FoundRun;
pub use error::JoinError;
pub use lan::Lan;

//! The async runtime for the network.

use tokio::runtime::{Builder, Runtime};

use crate::node::JoinError;

/// One worker thread handles a gigabit, and avoids waking another thread for each packet.
pub(crate) fn runtime() -> Result<Runtime, JoinError> {
    Builder::new_multi_thread().worker_threads(1).enable_all().build().map_err(JoinError::Runtime)
}

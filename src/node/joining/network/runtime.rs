//! The async runtime for the network.

use tokio::{
    runtime::{Builder, Handle, Runtime},
    time::sleep,
};

use crate::{
    env::{Cancelled, Env},
    node::JoinError,
    system::control::CONTROL_POLL,
};

/// One worker thread handles a gigabit, and avoids waking another thread for each packet.
pub(crate) fn runtime() -> Result<Runtime, JoinError> {
    Builder::new_multi_thread().worker_threads(1).enable_all().build().map_err(JoinError::Runtime)
}

/// Drops `work` if this thread's job is cancelled.
pub(crate) async fn run_until_cancelled<T>(
    env: &Env,
    work: impl Future<Output = T>,
) -> Result<T, Cancelled> {
    let cancellation = async {
        while !env.control().is_cancelled() {
            sleep(CONTROL_POLL).await;
        }
    };
    tokio::select! {
        result = work => Ok(result),
        () = cancellation => Err(Cancelled),
    }
}

/// The runtime of a command, or of a program's job. All its threads have the context in which it was made.
#[derive(Debug)]
pub(crate) struct JobRuntime {
    handle: Handle,
    runtime: Option<Runtime>,
}

impl JobRuntime {
    pub(crate) fn new() -> Result<Self, JoinError> {
        let runtime = runtime()?;
        Ok(Self { handle: runtime.handle().clone(), runtime: Some(runtime) })
    }

    pub(crate) fn handle(&self) -> &Handle {
        &self.handle
    }
}

impl Drop for JobRuntime {
    fn drop(&mut self) {
        // An audit that was given up may still be in the middle of a layer.
        self.runtime.take().into_iter().for_each(Runtime::shutdown_background);
    }
}

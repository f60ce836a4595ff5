//! The async runtime for the network.

use tokio::{
    runtime::{Builder, Handle, Runtime},
    time::sleep,
};

use crate::{
    node::JoinError,
    system::{
        context::{Cancelled, Context},
        control::CONTROL_POLL,
    },
};

/// One worker thread handles a gigabit, and avoids waking another thread for each packet.
pub(crate) fn runtime() -> Result<Runtime, JoinError> {
    let context = Context::current();
    Builder::new_multi_thread()
        .worker_threads(1)
        .on_thread_start(move || context.adopt_thread())
        .enable_all()
        .build()
        .map_err(JoinError::Runtime)
}

/// Drops `work` if this thread's job is cancelled.
pub(crate) async fn run_until_cancelled<T>(work: impl Future<Output = T>) -> Result<T, Cancelled> {
    let context = Context::current();
    let cancellation = async {
        while !context.control().is_cancelled() {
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

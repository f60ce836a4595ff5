//! The node of a program's job. It has threads of its own, so it blocks no task of the program.

use std::{future::pending, panic::resume_unwind, sync::Arc, thread};

use tokio::{
    runtime::Handle,
    sync::{mpsc, oneshot},
    time::sleep,
};

use super::Node;
use crate::{
    env::Env,
    node::{
        error::NodeError,
        joining::{
            JoinError,
            network::{JobRuntime, run_until_cancelled},
        },
        types::Control,
    },
    system::control::{CONTROL_POLL, JobControl},
};

/// As large as a main thread's stack, because the commands do the same work there.
const STACK_BYTES: usize = 8 << 20;

/// Bounds the wait for background tasks after a failed start.
const MAX_CLOSING_POLLS: usize = 20;

/// The runtime of a job's node. Dropping it cancels the job.
#[derive(Debug)]
pub(super) struct OwnThreads {
    control: JobControl,
    runtime: Arc<JobRuntime>,
}

impl OwnThreads {
    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Handle) -> T + Send + 'static,
    ) -> Result<T, NodeError> {
        let runtime = Arc::clone(&self.runtime);
        let (running, ended) = oneshot::channel::<()>();
        let thread = thread::Builder::new()
            .stack_size(STACK_BYTES)
            .spawn(move || {
                let _running = running;
                work(runtime.handle())
            })
            .map_err(NodeError::NoThread)?;
        // Nothing is sent: the channel closes when the work returns or panics.
        let _ = ended.await;
        Ok(thread.join().unwrap_or_else(|panic| resume_unwind(panic)))
    }
}

impl Drop for OwnThreads {
    fn drop(&mut self) {
        self.control.cancel();
    }
}

impl Node {
    /// Runs `launch` on a thread of its own, where it may block, and where the job's control can pause or cancel it.
    pub(crate) async fn on_own_threads<F>(
        env: Env,
        launch: impl FnOnce(Env) -> F,
    ) -> Result<Self, JoinError>
    where
        F: Future<Output = Result<Self, JoinError>> + Send + 'static,
    {
        let control = env.control().clone();
        let threads = OwnThreads { runtime: Arc::new(JobRuntime::new()?), control };
        let env = env.interruptible();
        let launch = Box::pin(launch(env.clone()));

        let work = move |runtime: &Handle| {
            env.check()?;
            let launched = runtime.block_on(run_until_cancelled(&env, launch));
            launched.map_err(JoinError::from).flatten().map_err(|error| {
                wait_for_tasks(runtime);
                // Callers know a cancellation in one form, whichever stage has met it.
                if error.is_cancelled() { NodeError::Cancelled.into() } else { error }
            })
        };
        let node = threads.run(work).await??;
        Ok(Self { own_threads: Some(threads), ..node })
    }

    /// Runs the node to its end, and returns what `result` makes of it.
    pub(super) async fn run_to_end<T: Send + 'static>(
        mut self,
        controls: mpsc::Receiver<Control>,
        result: fn(&mut Self) -> Result<T, NodeError>,
    ) -> Result<T, NodeError> {
        let threads = self.own_threads.take();
        let work = async move |controls| {
            let mut node = self;
            node.work_and_close(controls, pending()).await?;
            result(&mut node)
        };
        let Some(threads) = threads else { return work(controls).await };

        let (sender, merged) = mpsc::channel(1);
        threads.runtime.handle().spawn(merge_controls(threads.control.clone(), controls, sender));
        // If the caller drops this future, the node is dropped too, without handing its work over.
        let (_waiting, dropped) = oneshot::channel::<()>();
        let work = async {
            tokio::select! {
                result = Box::pin(work(merged)) => result,
                _ = dropped => Err(NodeError::Cancelled),
            }
        };
        threads.run(|runtime| runtime.block_on(work)).await?
    }
}

/// An announcement that has been dropped still has to tell its helpers.
fn wait_for_tasks(runtime: &Handle) {
    for _ in 0..MAX_CLOSING_POLLS {
        if runtime.metrics().num_alive_tasks() == 0 {
            return;
        }
        thread::sleep(CONTROL_POLL);
    }
}

/// Passes on the caller's requests, and the changes of the job's control, until the node ends.
async fn merge_controls(
    job: JobControl,
    mut requests: mpsc::Receiver<Control>,
    node: mpsc::Sender<Control>,
) {
    let mut sent = Control::Resume;
    while !node.is_closed() {
        let wanted = match (job.is_cancelled(), job.is_paused()) {
            (true, _) => Control::Abandon,
            (false, true) => Control::Pause,
            (false, false) => Control::Resume,
        };
        // Sending fails only once the node has ended.
        if wanted != sent {
            sent = wanted;
            let _ = node.send(wanted).await;
        }
        tokio::select! {
            Some(request) = requests.recv() => drop(node.send(request).await),
            () = sleep(CONTROL_POLL) => {}
        }
    }
}

//! The trainer thread, which executes commands in order and knows nothing about peers.

mod commands;
mod compute_gate;
mod input_cache;
mod loaded_shard;
mod speed;
mod worker;

use std::{
    io,
    sync::{
        Arc,
        mpsc::{SyncSender, TrySendError, sync_channel},
    },
    time::Duration,
};

use ffp2p_proto::MAX_SHARDS;
use tokio::sync::{mpsc, oneshot};

use super::error::NodeError;
use crate::{env::Env, train::schedule::Schedule};
pub(super) use commands::{BranchEnd, Command, Merged, Reply};
pub(super) use compute_gate::ComputeGate;
pub(super) use loaded_shard::hashed;
pub(super) use speed::standard_speed;
use worker::Worker;

/// How long a closing node waits for a computation whose result it no longer needs.
pub(super) const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Queue capacity: more commands than the state machine ever has outstanding.
const QUEUE: usize = 8 * MAX_SHARDS;

/// The trainer thread, and the queue to it.
#[derive(Debug)]
pub(super) struct Trainer {
    /// The queue to the thread; `None` after closing.
    commands: Option<SyncSender<Command>>,
    /// Tells that the thread has ended. A panic drops the sender without a message.
    ended: Option<oneshot::Receiver<()>>,
    gate: Arc<ComputeGate>,
}

impl Trainer {
    /// Starts the thread. It first runs a benchmark, because placement depends on speed. With
    /// `by_chapter` it also prepares the images, so that later chapters' owners do not wait for
    /// that. Without a schedule it trains nothing.
    pub(super) fn start(
        env: &Env,
        schedule: Option<Schedule>,
        gate: Arc<ComputeGate>,
        answers: mpsc::Sender<Vec<Reply>>,
        by_chapter: bool,
    ) -> io::Result<Self> {
        let (commands, queue) = sync_channel(QUEUE);
        let (end, ended) = oneshot::channel();
        let shared = Arc::clone(&gate);
        let env = env.clone();

        std::thread::Builder::new().name("train".to_owned()).spawn(move || {
            let gate = &shared;
            gate.pool().inside(move || {
                let Some(schedule) = schedule else {
                    while queue.recv().is_ok() {}
                    return;
                };
                let mut worker = Worker::new(&env, schedule, gate);
                if worker.prepare(&answers, by_chapter) {
                    worker.run(queue, &answers);
                }
            });
            // Fails if the node has stopped waiting.
            let _ = end.send(());
        })?;
        Ok(Self { commands: Some(commands), ended: Some(ended), gate })
    }

    /// The time of each activity of this node.
    pub(super) fn spent(&self) -> Vec<Duration> {
        self.gate.spent()
    }

    /// Suspends or resumes idle benchmarks.
    pub(super) fn pause(&self, paused: bool) {
        self.gate.pause(paused);
    }

    /// Sets whether the current audit gets only idle time.
    pub(super) fn set_audit_yields(&self, yields: bool) {
        self.gate.set_urgent(ffp2p_net::Activity::Checking, !yields);
    }

    pub(super) fn command(&self, command: Command) -> Result<(), NodeError> {
        let Some(commands) = &self.commands else { return Err(NodeError::Stopped("trainer")) };
        commands.try_send(command).map_err(|error| match error {
            TrySendError::Full(_) => NodeError::Panicked("queue to the trainer"),
            TrySendError::Disconnected(_) => NodeError::Stopped("trainer"),
        })
    }

    /// Ends the thread after its current command. The reply channel must be closed first.
    ///
    /// With `--nice` on a busy machine, that command can take minutes. It writes nothing, so the wait is bounded.
    pub(super) async fn close(&mut self) -> Result<(), NodeError> {
        self.commands = None;
        let Some(ended) = self.ended.take() else { return Ok(()) };
        let ended = tokio::time::timeout(CLOSE_TIMEOUT, ended).await.unwrap_or(Ok(()));
        ended.map_err(|_| NodeError::Panicked("trainer"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{data::Data, spec::Spec, system::pool::Pool};

    #[test]
    fn closing_does_not_wait_for_a_stalled_thread() {
        let settings = Spec::builder().layers([784, 8]).batch_size(20);
        let run = settings.check(Data::open("digits:40+10").unwrap()).unwrap();
        let gate = Arc::new(ComputeGate::new(Pool::new(1)));
        let _stall = gate.buffers();
        let (answers, _) = mpsc::channel(1);
        let schedule = Schedule::new(&run, 1).unwrap();
        let mut trainer =
            Trainer::start(Env::process(), Some(schedule), Arc::clone(&gate), answers, true)
                .unwrap();
        let runtime = tokio::runtime::Runtime::new().unwrap();
        assert!(runtime.block_on(trainer.close()).is_ok());
    }
}

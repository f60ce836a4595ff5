//! Tells others of a run's preparation: announces the run while its data are read, and passes on the progress.
//!
//! Rule: an announcement is a courtesy. If it cannot be made, the run starts all the same.
//! Rule: the progress is only shown. A peer that lies about it moves a bar, and nothing else.

use std::{sync::Arc, time::Duration};

use ffp2p_net::{BlobSource, Config, Event, Handle, NoBlobs, RunInfo};
use ffp2p_proto::MAX_MEMBERS;
use tokio::{
    sync::oneshot,
    task::{JoinHandle, JoinSet},
    time::{sleep, timeout},
};

use super::bulletins::read_bulletin;
use crate::{
    env::Env,
    events::progress::{Gauge, Prepared},
    node::{
        description::preparation::announced_progress, features::PhotoOwner,
        joining::network::start_node,
    },
};

/// A run that is ready sooner is never announced.
const DELAY: Duration = Duration::from_millis(300);

const UPDATE_INTERVAL: Duration = Duration::from_millis(500);

/// A node without work that stands in for the one that is being prepared, at the same address.
#[derive(Debug)]
pub(crate) struct Announcement {
    env: Env,
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
    id: ffp2p_proto::Hash,
}

impl Announcement {
    /// With an `owner`, the node also deals out its photos. The `stamp` is that of a command that describes the run.
    /// Needs a Tokio runtime with a thread that the caller does not block.
    pub(crate) fn start(
        env: &Env,
        network: &Config,
        run: RunInfo,
        stamp: Option<u64>,
        owner: Option<Arc<PhotoOwner>>,
        gauge: Gauge,
    ) -> Self {
        let id = run.id;
        gauge.set_name(run.name.clone());
        if let Some(stamp) = stamp {
            env.requests().ask(id, &network.machine, stamp - 1, &network.name);
        }

        let blobs: Arc<dyn BlobSource> = match owner.clone() {
            Some(owner) => owner,
            None => Arc::new(NoBlobs),
        };
        let network = Config { run: Some(run), visits: true, ..network.clone() };
        let (stop, mut stopped) = oneshot::channel();
        let of_task = env.clone();
        let task = tokio::spawn(async move {
            if timeout(DELAY, &mut stopped).await.is_ok() {
                return;
            }
            match start_node(&of_task, network, blobs).await {
                Ok((net, mut events)) => {
                    let serve = async {
                        match owner {
                            Some(owner) => owner.serve(&net, &mut events, &gauge).await,
                            None => while events.recv().await.is_some() {},
                        }
                    };
                    tokio::select! {
                        _ = stopped => {}
                        () = serve => {}
                        () = report_progress(&net, &gauge) => {}
                    }
                    net.shutdown().await;
                }
                Err(error) => tracing::debug!(%error, "the run is not announced"),
            }
        });
        Self { env: env.clone(), stop, task, id }
    }

    /// Calls `end_job` if `ffp2p stop` withdraws the request before the run begins.
    pub(crate) fn on_withdrawal(self, end_job: impl FnOnce() + Send + 'static) -> Self {
        let task = self.task.abort_handle();
        let id = self.id;
        let env = self.env.clone();
        tokio::spawn(async move {
            while !task.is_finished() {
                sleep(UPDATE_INTERVAL).await;
                if env.requests().is_stopped(id) {
                    return end_job();
                }
            }
        });
        self
    }

    pub(crate) fn is_withdrawn(&self) -> bool {
        self.env.requests().is_stopped(self.id)
    }

    /// Ends the announcement, and waits until its node has left.
    pub(crate) async fn end(self) {
        drop(self.stop);
        if let Err(error) = self.task.await {
            tracing::error!(%error, "the announcement failed");
        }
    }
}

async fn report_progress(net: &Handle, gauge: &Gauge) {
    loop {
        net.describe(announced_progress(gauge));
        sleep(UPDATE_INTERVAL).await;
    }
}

/// How much of the bar a run's preparation has filled, so that all machines show the same progress. A member's bulletin
/// has the thousandths, as a JSON number. Each node reads it from a new peer, and keeps the largest.
#[derive(Debug)]
pub(crate) struct JobShare {
    net: Handle,
    gauge: Gauge,
    prepared: Prepared,
    answers: JoinSet<Option<u16>>,
}

impl JobShare {
    pub(crate) fn new(net: Handle, gauge: Gauge) -> Self {
        let mut this = Self { net, gauge, prepared: Prepared::default(), answers: JoinSet::new() };
        this.raise(this.gauge.prepared());
        this
    }

    pub(crate) fn on_network(&mut self, event: &Event) {
        if let Event::Connected(peer) = *event
            && self.answers.len() < MAX_MEMBERS
        {
            let net = self.net.clone();
            self.answers.spawn(async move {
                serde_json::from_slice(&read_bulletin(&net, peer).await?).ok()
            });
        }
    }

    /// Takes the answers that have arrived.
    pub(crate) fn update(&mut self) {
        while let Some(answer) = self.answers.try_join_next() {
            if let Ok(Some(permille)) = answer {
                self.raise(Prepared::from_permille(permille));
            }
        }
    }

    pub(crate) fn prepared(&self) -> Prepared {
        self.prepared
    }

    fn raise(&mut self, prepared: Prepared) {
        if prepared > self.prepared {
            self.prepared = prepared;
            self.gauge.raise_prepared(prepared);
            self.net.post(prepared.permille().to_string().into());
        }
    }
}

//! Announces a run while its data are being read.
//!
//! Rule: an announcement is a courtesy. If it cannot be made, the run starts all the same.

use std::{sync::Arc, time::Duration};

use ffp2p_net::{BlobSource, Config, Handle, NoBlobs, RunInfo};
use tokio::{
    sync::oneshot,
    task::JoinHandle,
    time::{sleep, timeout},
};

use crate::{
    env::Env,
    events::progress::Gauge,
    node::{
        description::preparation::announced_progress, features::PhotoOwner,
        joining::network::endpoint::start_node,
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
            env.requests().ask(id, &network.machine, stamp - 1, network.allowed.as_ref());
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

//! A run that helpers have finished while this machine was away is fetched, not trained again.
//!
//! Rule: only a machine that was seen in the run can replace this one's checkpoints. Another's model is only named.

use std::time::{Duration, Instant};

use ffp2p_net::{Config, PeerInfo};
use ffp2p_proto::AUDIT_ALL;
use tokio::time::sleep;

use super::{Frontend, Session, selected_run::SelectedRun};
use crate::{
    env::Env,
    events::{EventSink, notes::note},
    node::{
        Dismissal, JoinError,
        joining::discovery::LISTEN_TIME,
        lifecycle::{
            lookout::{Lookout, TICK},
            offers::find_offer,
        },
    },
    store::kept::catalogue::Entry,
};

/// How often a resumed node asks whether a helper that was away has the model.
const ASK_AGAIN: Duration = Duration::from_secs(5);

fn was_member(entry: &Entry, peer: &PeerInfo) -> bool {
    entry.members.contains(&peer.machine.to_string())
}

impl<F: Frontend> Session<F> {
    /// Fetches the last checkpoints of a run into `selected`. Returns whether a helper may still turn up with them.
    pub(super) fn fetch_if_finished(
        &self,
        selected: &mut SelectedRun,
        entry: &Entry,
        sink: &mut dyn EventSink,
    ) -> Result<bool, JoinError> {
        let has_model = entry.percent == 100 && !entry.stores(&self.catalogue.state()).is_empty();
        if has_model || entry.members.is_empty() || selected.had_workers {
            return Ok(false);
        }

        let takes_offers = self.config.audit_percent < AUDIT_ALL;
        self.runtime.block_on(async {
            let lookout = Lookout::open(&self.env, &self.network).await?;
            let began = Instant::now();
            while began.elapsed() < LISTEN_TIME {
                sleep(TICK).await;
                let offer = find_offer(lookout.net(), entry.run, |peer| was_member(entry, peer));
                if takes_offers && let Some(offer) = offer.await {
                    let holder = offer.holder();
                    let label = entry.label();
                    note(sink, format!("{holder} has finished run {label}; fetching its model"));
                    match offer.fetch_checkpoints(&self.env, lookout.net(), sink).await {
                        Ok(fetched) => selected.fetched = fetched,
                        Err(error) => note(sink, format!("{error}; training goes on here")),
                    }
                    return Ok(false);
                }
                if lookout.discovery().runs.iter().any(|run| run.id == entry.network_id) {
                    return Ok(false);
                }
            }

            if let Some(offer) = find_offer(lookout.net(), entry.run, |_| true).await {
                let advice = format!(
                    "{} says that it has finished this run; if you trust it, \
                     `ffp2p export --run {}` fetches its model",
                    offer.holder(),
                    entry.run.short()
                );
                note(sink, advice);
            }
            Ok(takes_offers)
        })
    }
}

/// Returns when a former member offers the model while the node `is_training`.
pub(super) async fn until_offered(
    env: &Env,
    entry: &Entry,
    network: &Config,
    is_training: impl Fn() -> bool,
) -> Dismissal {
    if let Ok(lookout) = Lookout::open(env, network).await {
        while is_training() {
            sleep(ASK_AGAIN).await;
            if find_offer(lookout.net(), entry.run, |peer| was_member(entry, peer)).await.is_some()
                && is_training()
            {
                return Dismissal { is_stopped: false, is_last: false };
            }
        }
    }
    std::future::pending().await
}

//! Passes on how much of the bar a run's preparation has filled, so that all machines show the same progress.
//!
//! A member's bulletin is the filled part of the bar, in thousandths. Each node reads it from a new peer, and keeps the
//! largest.
//!
//! Rule: the figure is only shown. A peer that lies about it moves a bar, and nothing else.

use ffp2p_net::{Event, Handle};
use ffp2p_proto::MAX_MEMBERS;
use tokio::task::JoinSet;

use super::bulletins::read_bulletin;
use crate::events::progress::{Gauge, Prepared};

/// The largest figure that this node has heard. Its bulletin has the thousandths, as a JSON number.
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

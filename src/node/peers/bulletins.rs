//! Reads the bulletins of a node's peers again and again, for an invitation or for shared features.
//!
//! Polling needs no retries, and the released `Message` enum cannot gain variants.

use std::{collections::BTreeSet, time::Duration};

use bytes::Bytes;
use ffp2p_net::{Event, Handle};
use ffp2p_proto::NodeId;
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{Interval, interval, timeout},
};

const TIMEOUT: Duration = Duration::from_secs(5);

/// `None` if the peer does not answer in time.
pub(crate) async fn read_bulletin(net: &Handle, from: NodeId) -> Option<Bytes> {
    timeout(TIMEOUT, net.fetch_bulletin(from)).await.ok().flatten()
}

#[derive(Debug)]
pub(crate) enum News {
    Event(Box<Event>),
    /// A new round of questions has begun.
    Round,
    Bulletin(NodeId, Option<Bytes>),
}

/// Each connected peer has at most one question open.
#[derive(Debug)]
pub(crate) struct BulletinReader {
    net: Handle,
    rounds: Interval,
    connected: BTreeSet<NodeId>,
    asked: BTreeSet<NodeId>,
    answers: JoinSet<(NodeId, Option<Bytes>)>,
}

impl BulletinReader {
    pub(crate) fn new(net: Handle, every: Duration) -> Self {
        Self {
            net,
            rounds: interval(every),
            connected: BTreeSet::new(),
            asked: BTreeSet::new(),
            answers: JoinSet::new(),
        }
    }

    /// `None` once the network has ended.
    pub(crate) async fn next(&mut self, events: &mut mpsc::Receiver<Event>) -> Option<News> {
        tokio::select! {
            event = events.recv() => {
                if let Some(Event::Connected(peer)) = event {
                    self.connected.insert(peer);
                } else if let Some(Event::Disconnected(peer)) = event {
                    self.connected.remove(&peer);
                }
                Some(News::Event(Box::new(event?)))
            }
            _ = self.rounds.tick() => {
                for &peer in self.connected.iter().filter(|peer| self.asked.insert(**peer)) {
                    let net = self.net.clone();
                    self.answers.spawn(async move { (peer, read_bulletin(&net, peer).await) });
                }
                Some(News::Round)
            }
            Some(Ok((peer, bulletin))) = self.answers.join_next() => {
                self.asked.remove(&peer);
                Some(News::Bulletin(peer, bulletin))
            }
        }
    }
}

//! Keeps track of the other runs on the network, over the connections that a node has anyway.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use ffp2p_net::{Described, Found, Handle};
use ffp2p_proto::{Hash, NodeId};
use parking_lot::Mutex;
use tokio::task::JoinSet;

use crate::node::joining::discovery::Discovery;

/// In each tick, the new peers are asked for their run.
pub(crate) const TICK: Duration = Duration::from_millis(250);

/// One peer is asked again this often, so that a full room costs no more traffic.
const ASK_AGAIN: Duration = Duration::from_secs(1);

/// The latest answer of each connected peer, and its time.
type Answers = Mutex<BTreeMap<NodeId, (Found, Instant)>>;

/// It stops asking when it is dropped.
#[derive(Debug)]
pub(crate) struct Lookout {
    answers: Arc<Answers>,
    is_locked: bool,
    _task: JoinSet<()>,
}

impl Lookout {
    /// The peers of the `own` run are not asked.
    pub(crate) fn start(net: &Handle, own: Option<Hash>, is_locked: bool) -> Self {
        let answers = Arc::default();
        let mut task = JoinSet::new();
        task.spawn(keep_asking(net.clone(), own, Arc::clone(&answers)));
        Self { answers, is_locked, _task: task }
    }

    pub(crate) fn discovery(&self) -> Discovery {
        let aged = |(found, at): &(Found, Instant)| {
            let mut found = found.clone();
            if let Some(about) = &mut found.about {
                about.age_seconds = about.age_seconds.saturating_add(at.elapsed().as_secs());
            }
            found
        };
        let found = self.answers.lock().values().map(aged).collect();
        Discovery::from_answers(found, self.is_locked)
    }
}

async fn keep_asking(net: Handle, own: Option<Hash>, answers: Arc<Answers>) {
    // `None` while a question is open.
    let mut answered = BTreeMap::<NodeId, Option<Instant>>::new();
    let mut asked_again = Instant::now();
    let mut questions = JoinSet::new();
    while let Some(peers) = net.peers().await {
        while let Some(Ok(peer)) = questions.try_join_next() {
            answered.insert(peer, Some(Instant::now()));
        }
        answered.retain(|peer, _| peers.contains_key(peer));
        answers.lock().retain(|peer, _| peers.contains_key(peer));
        let stalest = answered.iter().filter_map(|(peer, at)| Some(((*at)?, *peer))).min();
        if let Some((_, peer)) = stalest.filter(|_| asked_again.elapsed() >= ASK_AGAIN) {
            asked_again = Instant::now();
            answered.remove(&peer);
        }
        for (peer, run) in peers {
            let Some(run) = run.filter(|_| run != own && !answered.contains_key(&peer)) else {
                continue;
            };
            answered.insert(peer, None);
            let net = net.clone();
            let answers = Arc::clone(&answers);
            questions.spawn(async move {
                if let Ok(Described { spec, about }) = net.fetch_spec(peer, run).await {
                    answers.lock().insert(peer, (Found { run, spec, peer, about }, Instant::now()));
                }
                peer
            });
        }
        tokio::time::sleep(TICK).await;
    }
}

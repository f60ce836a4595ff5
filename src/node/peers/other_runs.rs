//! Compares other runs on the network with ours.
//!
//! Rule: another run's spec is untrusted, and is verified against its id. A node moves to that run
//! only if its own flags also describe it.

use std::{cmp::Reverse, collections::BTreeSet};

use ffp2p_net::{AboutData, Described, FetchError, Handle};
use ffp2p_proto::{Hash, NodeId};
use tokio::task::{JoinError, JoinSet};

use super::departure::{Departure, Fits, Move, NodeStatus};
use crate::{
    env::Env,
    node::description::{
        difference::{Side, difference},
        is_demonstration, is_id_of, is_invitation,
        preparation::is_preparation,
    },
    node::sweep::{is_sweep, is_team},
    spec::Spec,
};

/// Maximum spec requests over the node's lifetime.
const MAX_REQUESTS: usize = 64;

/// A peer younger than this still has time to move.
const JUST_STARTED_SECONDS: u64 = 10;

/// A peer's description of the other run that it trains.
#[derive(Debug)]
pub(crate) struct Answer {
    peer: NodeId,
    run: Hash,
    version: String,
    described: Result<Described, FetchError>,
}

/// What a node does about another run.
#[derive(Debug)]
pub(crate) enum Reaction {
    Leave(Departure),
    /// The peer will move to this run.
    ExpectPeer,
    Describe,
}

#[derive(Debug)]
pub(crate) struct OtherRuns {
    env: Env,
    spec: Spec,
    about: AboutData,
    /// This run's id on the network.
    id: Hash,
    known: BTreeSet<Hash>,
    requests: usize,
    asked: JoinSet<Answer>,
}

impl OtherRuns {
    /// `spec` and `about` describe this node's run.
    pub(crate) fn new(env: &Env, spec: Spec, about: AboutData, id: Hash) -> Self {
        let known = BTreeSet::new();
        let asked = JoinSet::new();
        Self { env: env.clone(), spec, about, id, known, requests: 0, asked }
    }

    /// Requests another run's spec, once per run.
    pub(crate) fn ask(&mut self, net: &Handle, peer: NodeId, run: Hash, version: String) {
        let is_no_run = is_invitation(run) || is_preparation(run) || is_sweep(run) || is_team(run);
        if is_no_run || !self.is_new(run) {
            return tracing::debug!(%peer, %run, "it trains another run, too");
        }
        let net = net.clone();
        self.asked.spawn(async move {
            let described = net.fetch_spec(peer, run).await;
            Answer { peer, run, version, described }
        });
    }

    /// Whether a peer of `run` is to be asked for its spec.
    fn is_new(&mut self, run: Hash) -> bool {
        let asks = self.requests < MAX_REQUESTS && self.known.insert(run);
        self.requests += usize::from(asks);
        asks
    }

    /// Waits for the next answer; `None` if none is awaited.
    pub(crate) async fn next(&mut self) -> Option<Result<Answer, JoinError>> {
        self.asked.join_next().await
    }

    pub(crate) fn reaction(
        &self,
        answer: &Answer,
        fits: Option<&Fits>,
        status: NodeStatus,
    ) -> Reaction {
        if let Some(fits) = fits
            && status.allows_move()
        {
            if let Some(to) = self.better(answer, fits, status.is_new()) {
                return Reaction::Leave(Departure::Move(Box::new(to)));
            }
            if self.will_join_us(answer, fits) {
                return Reaction::ExpectPeer;
            }
        }
        Reaction::Describe
    }

    /// The run to move to, if any: a group with our spec or, while the node `is_new`, a run that
    /// `fits` and comes first. The ordering ensures that only one side moves.
    fn better(&self, answer: &Answer, fits: &Fits, is_new: bool) -> Option<Move> {
        let Described { spec, about } = answer.described.as_ref().ok()?;
        let spec = Spec::from_canonical(spec).ok().filter(|spec| is_id_of(answer.run, spec))?;
        let is_better = spec == self.spec
            || (is_new && order(&spec) < order(&self.spec) && fits.accepts(&spec));
        let name = about.as_ref().and_then(|about| about.run.clone());
        is_better.then_some(Move { spec, id: answer.run, name })
    }

    /// Whether the peer has just started a run that `fits`, and will leave it for this one.
    fn will_join_us(&self, answer: &Answer, fits: &Fits) -> bool {
        let Ok(Described { spec, about: Some(about) }) = &answer.described else { return false };
        about.age_seconds < JUST_STARTED_SECONDS
            && Spec::from_canonical(spec)
                .is_ok_and(|spec| order(&spec) > order(&self.spec) && fits.accepts(&spec))
    }

    /// Describes how the peer's run differs. `None` if that is not worth a note, or if the peer
    /// disconnected; another may then be asked.
    pub(crate) fn describe(&mut self, answer: Answer) -> Option<(NodeId, String)> {
        let Answer { peer, run, version, described } = answer;
        let [own, theirs] = [self.id, run].map(|id| self.env.requests().of(id));
        let text = match described {
            // One machine has started both, so they differ on purpose.
            _ if own.is_superseded_by(&theirs) || theirs.is_superseded_by(&own) => return None,
            // Nobody is advised to go back to a complete run.
            Ok(Described { about: Some(about), .. }) if about.progress.permille >= 1000 => {
                return None;
            }
            Ok(Described { about, .. }) if is_demonstration(about.as_ref()) => return None,
            Ok(described) => self.compare(run, &version, &described),
            Err(FetchError::Disconnected | FetchError::Closed) => {
                self.known.remove(&run);
                return None;
            }
            Err(error) => format!("its description did not come: {error}"),
        };
        Some((peer, format!("trains another run ({}): {text}", run.short())))
    }

    /// The differences between a peer's run and ours, or why they are unknown.
    fn compare(&self, run: Hash, version: &str, described: &Described) -> String {
        let theirs = match Spec::from_canonical(&described.spec) {
            Ok(spec) => spec,
            Err(error) => {
                let own = env!("CARGO_PKG_VERSION");
                return format!("{error}; it runs ffp2p {version}, this node ffp2p {own}");
            }
        };
        if !is_id_of(run, &theirs) {
            return "the spec that it gave is of yet another run; it is ignored".to_owned();
        }
        if theirs == self.spec {
            let name = described.about.as_ref().and_then(|about| about.run.as_ref());
            let way = name.map(|name| format!(". To join that one: `ffp2p join --run {name}`"));
            return format!(
                "same settings, but each `ffp2p up` has its own run{}",
                way.unwrap_or_default()
            );
        }

        let data = described.about.as_ref().and_then(|about| about.data.as_ref());
        let theirs = Side { spec: &theirs, data };
        let ours = Side { spec: &self.spec, data: Some(&self.about) };
        difference(theirs, ours)
    }

    pub(crate) async fn close(&mut self) {
        self.asked.shutdown().await;
    }
}

/// A run with more classes comes first, because a machine can join only one that has all of its own.
fn order(spec: &Spec) -> (Reverse<usize>, Hash) {
    (Reverse(spec.network.classes), spec.run_id())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{data::Data, node::description::about_data};

    fn none() -> OtherRuns {
        let run = Spec::builder().check(Data::open("digits:200+20").unwrap()).unwrap();
        let about = about_data(&run);
        OtherRuns::new(Env::process(), run.spec, about, Hash([9; 32]))
    }

    fn run(number: usize) -> Hash {
        Hash::of(&number.to_le_bytes())
    }

    #[test]
    fn spec_requests_are_deduplicated_and_bounded() {
        let mut others = none();
        assert!(others.is_new(run(0)) && !others.is_new(run(0)));
        let asked = (1..1_000).filter(|&number| others.is_new(run(number))).count();
        assert_eq!(asked, MAX_REQUESTS - 1);
        assert_eq!(others.known.len(), MAX_REQUESTS);
    }

    #[test]
    fn another_peer_is_asked_when_one_is_gone() {
        let mut others = none();
        let peer = NodeId([1; 32]);
        let answer = |described| Answer { peer, run: run(0), version: "9".to_owned(), described };
        assert!(others.is_new(run(0)));
        assert_eq!(others.describe(answer(Err(FetchError::Disconnected))), None);
        assert!(others.is_new(run(0)));
        let spec = others.spec.canonical().into();
        let (_, text) = others.describe(answer(Ok(Described { spec, about: None }))).unwrap();
        assert!(text.contains("yet another run"), "{text}");
    }
}

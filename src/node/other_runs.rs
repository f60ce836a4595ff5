//! Peers that train other runs.
//!
//! Rule: each other run is asked for its spec once, within a bound, and what comes back is a
//! stranger's: it is checked, named by its hash, and compared. A node moves to it only if its own flags
//! describe that run as well.

use std::collections::BTreeSet;

use ffp2p_net::{AboutData, Described, FetchError, Handle};
use ffp2p_proto::{Hash, NodeId};
use tokio::task::{JoinError, JoinSet};

use crate::{
    about::is_id_of,
    difference::{Run, difference},
    spec::{ForeignSpecError, Spec},
};

/// Questions to peers of other runs, over the life of the node.
const MAX_QUESTIONS: usize = 64;

/// Age of a peer that has time left to move.
const JUST_STARTED_SECONDS: u64 = 10;

/// A peer's description of the other run that it trains.
#[derive(Debug)]
pub(super) struct Answer {
    peer: NodeId,
    run: Hash,
    version: String,
    described: Result<Described, FetchError>,
}

/// Another run that a node's flags describe as well, and in which it is to start again.
#[derive(Debug)]
pub(crate) struct Move {
    pub(crate) spec: Spec,
    /// Its id on the network.
    pub(crate) id: Hash,
    pub(crate) name: Option<String>,
}

/// Tells whether a node's flags describe a run, too.
pub(crate) struct Fits(pub(crate) Box<dyn Fn(&Spec) -> bool + Send + Sync>);

/// The other runs that peers train.
#[derive(Debug)]
pub(super) struct OtherRuns {
    spec: Spec,
    about: AboutData,
    known: BTreeSet<Hash>,
    questions: usize,
    asked: JoinSet<Answer>,
}

impl OtherRuns {
    /// None are known; `spec` and `about` are this node's.
    pub(super) fn new(spec: Spec, about: AboutData) -> Self {
        Self { spec, about, known: BTreeSet::new(), questions: 0, asked: JoinSet::new() }
    }

    /// Asks a peer of another run what that is, unless somebody was asked already.
    pub(super) fn ask(&mut self, net: &Handle, peer: NodeId, run: Hash, version: String) {
        if !self.is_new(run) {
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
        let asks = self.questions < MAX_QUESTIONS && self.known.insert(run);
        self.questions += usize::from(asks);
        asks
    }

    /// Waits for the next answer; `None` if none is awaited.
    pub(super) async fn next(&mut self) -> Option<Result<Answer, JoinError>> {
        self.asked.join_next().await
    }

    /// The run of an answer, if this node belongs there: a group with its spec or, while it `is_new`, a run that
    /// `fits` and has a smaller id, so that of two nodes only one moves.
    pub(super) fn better(&self, answer: &Answer, fits: &Fits, is_new: bool) -> Option<Move> {
        let Described { spec, about } = answer.described.as_ref().ok()?;
        let spec = Spec::from_canonical(spec).ok().filter(|spec| is_id_of(answer.run, spec))?;
        let is_better =
            spec == self.spec || is_new && spec.run_id() < self.spec.run_id() && fits.0(&spec);
        let name = about.as_ref().and_then(|about| about.run.clone());
        is_better.then_some(Move { spec, id: answer.run, name })
    }

    /// Whether the peer has just started a run that `fits`, and will leave it for this one.
    pub(super) fn will_come(&self, answer: &Answer, fits: &Fits) -> bool {
        let Ok(Described { spec, about: Some(about) }) = &answer.described else { return false };
        let gives_way = |spec: Spec| spec.run_id() > self.spec.run_id() && fits.0(&spec);
        about.age_seconds < JUST_STARTED_SECONDS && Spec::from_canonical(spec).is_ok_and(gives_way)
    }

    /// How the run that a peer trains differs from this one; nothing if the peer is gone, and another
    /// one may be asked.
    pub(super) fn describe(&mut self, answer: Answer) -> Option<(NodeId, String)> {
        let Answer { peer, run, version, described } = answer;
        let text = match described {
            Ok(described) => {
                self.compare(run, &version, &described).unwrap_or_else(|reason| reason)
            }
            Err(FetchError::Disconnected | FetchError::Closed) => {
                self.known.remove(&run);
                return None;
            }
            Err(error) => format!("its description did not come: {error}"),
        };
        Some((peer, format!("trains another run ({}): {text}", run.short())))
    }

    /// The differences between the run of that id and this one.
    ///
    /// # Errors
    /// The reason why they are unknown.
    fn compare(&self, run: Hash, version: &str, described: &Described) -> Result<String, String> {
        let unknown = |error: ForeignSpecError| {
            let own = env!("CARGO_PKG_VERSION");
            format!("{error}; it runs ffp2p {version}, this node ffp2p {own}")
        };
        let theirs = Spec::from_canonical(&described.spec).map_err(unknown)?;
        if !is_id_of(run, &theirs) {
            return Err("the spec that it gave is of yet another run; it is ignored".to_owned());
        }
        if theirs == self.spec {
            let name = described.about.as_ref().and_then(|about| about.run.as_ref());
            let way = name.map(|name| format!(". To join that one: `ffp2p join --run {name}`"));
            return Ok(format!(
                "same settings, but each `ffp2p up` has its own run{}",
                way.unwrap_or_default()
            ));
        }
        let data = described.about.as_ref().and_then(|about| about.data.as_ref());
        let theirs = Run { spec: &theirs, data };
        let ours = Run { spec: &self.spec, data: Some(&self.about) };
        Ok(difference(theirs, ours).to_string())
    }

    /// Ends all questions.
    pub(super) async fn close(&mut self) {
        self.asked.shutdown().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{about::about_data, data::Data};

    fn none() -> OtherRuns {
        let checked = Spec::builder().check(Data::open("digits:200+20").unwrap()).unwrap();
        let about = about_data(&checked);
        OtherRuns::new(checked.spec, about)
    }

    fn run(number: usize) -> Hash {
        Hash::of(&number.to_le_bytes())
    }

    #[test]
    fn each_run_is_asked_for_once_and_only_some_in_all() {
        let mut others = none();
        assert!(others.is_new(run(0)) && !others.is_new(run(0)));
        let asked = (1..1_000).filter(|&number| others.is_new(run(number))).count();
        assert_eq!(asked, MAX_QUESTIONS - 1);
        assert_eq!(others.known.len(), MAX_QUESTIONS);
    }

    #[test]
    fn another_peer_is_asked_when_one_is_gone() {
        let (mut others, peer) = (none(), NodeId([1; 32]));
        let answer = |described| Answer { peer, run: run(0), version: "9".to_owned(), described };
        assert!(others.is_new(run(0)));
        assert_eq!(others.describe(answer(Err(FetchError::Disconnected))), None);
        assert!(others.is_new(run(0)));
        let spec = others.spec.canonical().into();
        let (_, text) = others.describe(answer(Ok(Described { spec, about: None }))).unwrap();
        assert!(text.contains("yet another run"), "{text}");
    }
}

//! Lists the runs on the network without joining any.
//!
//! The specs are unverified: the caller checks each against its run id.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ffp2p_proto::{Hash, NodeId};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::config::Config;
use crate::discovery::report::Report;
use crate::endpoint::spawn;
use crate::error::{FetchError, StartError, SurveyError};
use crate::event::Event;
use crate::exchange::blob_serving::NoBlobs;
use crate::handle::Handle;
use crate::wire::about::{About, Described};

const MAX_FOUND: usize = 64;

/// Extra time for a discovered but busy peer to describe its run.
const ANSWER_GRACE: Duration = Duration::from_secs(6);

/// A run that is being trained.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// The run id that the peer claims.
    pub run: Hash,
    /// The spec; not verified.
    pub spec: Bytes,
    /// A peer that trains it.
    pub peer: NodeId,
    /// The description of the run by `peer`.
    pub about: Option<About>,
}

impl Found {
    fn has_data(&self) -> bool {
        self.about.as_ref().is_some_and(|about| about.data.is_some())
    }
}

/// The result of a survey.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Survey {
    /// The runs, each as one peer describes it.
    pub runs: Vec<Found>,
    /// Addresses of nodes in other rooms.
    pub locked: Vec<String>,
}

/// Searches for at most `wait`, and for at most `further` after the first result. If peers were
/// discovered but no run, it waits six more seconds. `config.run` is ignored.
///
/// # Errors
/// When the node does not start, or nothing is found: the error says what was tried.
pub async fn survey(
    config: Config,
    wait: Duration,
    further: Duration,
) -> Result<Survey, SurveyError> {
    let deadline = Instant::now() + wait;
    let config = Config { run: None, ..config };
    let (handle, mut events) = spawn(config, Arc::new(NoBlobs)).await?;
    let mut seen = Collector { found: Vec::new(), failed: None, late: None };
    seen.collect(&handle, &mut events, deadline, further).await;

    let mut report = handle.report().await;
    if seen.found.is_empty() && report.as_ref().is_some_and(Report::expects_answers) {
        let mut deadline = Instant::now() + ANSWER_GRACE;
        if let Some((peer, run)) = seen.late.take()
            && seen.ask(&handle, peer, run, deadline).await
        {
            deadline = deadline.min(Instant::now() + further);
        }
        seen.collect(&handle, &mut events, deadline, further).await;
        report = handle.report().await;
    }

    handle.shutdown().await;
    let Some(report) = report else {
        return Err(StartError::Setup("the survey ended early".to_owned()).into());
    };
    let locked = report.locked();
    if !seen.found.is_empty() || !locked.is_empty() {
        return Ok(Survey { runs: seen.found, locked });
    }
    Err(match seen.failed {
        Some((peer, reason)) => SurveyError::NoSpec { peer, reason },
        None => SurveyError::Nobody(Box::new(report)),
    })
}

struct Collector {
    found: Vec<Found>,
    failed: Option<(NodeId, FetchError)>,
    /// A peer whose answer missed the deadline.
    late: Option<(NodeId, Hash)>,
}

impl Collector {
    /// Adds a run, preferring the description from a peer that has the data.
    fn add(&mut self, new: Found) {
        match self.found.iter_mut().find(|old| old.run == new.run && old.spec == new.spec) {
            Some(old) if new.has_data() && !old.has_data() => *old = new,
            Some(_) => {}
            None => self.found.push(new),
        }
    }

    async fn collect(
        &mut self,
        handle: &Handle,
        events: &mut mpsc::Receiver<Event>,
        mut deadline: Instant,
        further: Duration,
    ) {
        while self.found.len() < MAX_FOUND
            && let Ok(Some(event)) = tokio::time::timeout_at(deadline, events.recv()).await
        {
            let Event::OtherRun { peer, run, .. } = event else {
                if matches!(event, Event::KeptOut { .. } | Event::NotReached { .. })
                    && handle.report().await.is_some_and(|report| !report.locked().is_empty())
                {
                    deadline = deadline.min(Instant::now() + further);
                }
                continue;
            };

            let is_first = self.found.is_empty();
            if self.ask(handle, peer, run, deadline).await && is_first {
                deadline = deadline.min(Instant::now() + further);
            }
        }
    }

    /// Asks a peer for its run. Returns whether it answered.
    async fn ask(&mut self, handle: &Handle, peer: NodeId, run: Hash, until: Instant) -> bool {
        match tokio::time::timeout_at(until, handle.fetch_spec(peer, run)).await {
            Ok(Ok(Described { spec, about })) => {
                self.add(Found { run, spec, peer, about });
                return true;
            }
            Ok(Err(reason)) => self.failed = Some((peer, reason)),
            Err(_) => {
                self.late = Some((peer, run));
                self.failed = Some((peer, FetchError::Transfer("no answer".to_owned())));
            }
        }
        false
    }
}

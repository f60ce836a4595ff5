//! What a session asks of its command: prompts, signals and output.

use std::{fmt::Display, pin::Pin};

use super::selected_run::{SelectedRun, Target};
use crate::{
    data::counted,
    events::{Comparison, EventSink},
    node::{Departure, Dismissal, Fits, JoinError, Network, Node, NodeError},
    spec::Spec,
    store::StoreError,
    text::megabytes,
    train::config::RunConfig,
};

/// Completes when the node is to leave its run.
pub(crate) type Recall = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The user's side of a session.
pub(crate) trait Frontend {
    type Error: From<SessionError> + From<JoinError> + From<NodeError> + From<StoreError> + Display;

    fn cause(error: &Self::Error) -> Cause;

    /// A new sink. Each node consumes one.
    fn sink(&self) -> Result<Box<dyn EventSink>, Self::Error>;

    /// Adds the notes that accompany a node.
    fn with_notes(&self, sink: Box<dyn EventSink>, node: NodeFacts<'_>) -> Box<dyn EventSink>;

    /// Chooses the first run. It may ask for a room's code.
    async fn choose(
        &self,
        given: &RunConfig,
        visitor: &mut Network,
        sink: &mut dyn EventSink,
    ) -> Result<Target, Self::Error>;

    /// Gets the pretrained networks that the run's model file includes.
    fn require_backbones(&self, spec: &Spec, visitor: &Network) -> Result<(), Self::Error>;

    /// Whether Enter starts the demonstration while there is no job.
    fn offers_demonstration(&self) -> bool;

    /// Attends to the user while this machine waits for a job. Returns when Enter is pressed.
    async fn until_enter(&self, visitor: &Network) -> Result<(), Self::Error>;

    /// Runs the node under the user's control, until it ends or departs for another run.
    async fn run_node(
        &self,
        node: Node,
        fits: Option<Fits>,
        called_away: impl Future<Output = Dismissal>,
        recall: Option<Recall>,
    ) -> Result<Option<Departure>, Self::Error>;

    /// Shows the state of a sweep on the page, if there is one.
    fn show_sweep(&self, comparison: &Comparison);

    /// Whether the user has stopped the latest node.
    fn was_stopped(&self) -> bool;

    /// Has `last_work` done if a request to stop ends the process, so that the session cannot return.
    fn before_exit(&self, last_work: Box<dyn FnOnce() + Send>);

    /// Until the next node runs, a request to stop ends the process.
    fn unwatch(&self);
}

/// What the notes of a starting node depend on.
pub(crate) struct NodeFacts<'a> {
    pub(crate) selected: &'a SelectedRun,
    pub(crate) given: &'a RunConfig,
    /// How the run differs from the last one on the same files.
    pub(crate) earlier_run: Vec<String>,
    pub(crate) threads: usize,
    /// Whether the session has switched to a run with the same settings.
    pub(crate) has_moved: bool,
    /// Whether other machines need `--secret`.
    pub(crate) has_secret: bool,
    pub(crate) on_disk: bool,
    /// Whether the data set is another machine's, and so will be deleted here.
    pub(crate) borrows_data: bool,
    pub(crate) exit_when_done: bool,
    pub(crate) helps_all_day: bool,
}

/// The failures of the session itself.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SessionError {
    #[error("the session has ended without a model")]
    Interrupted,
    #[error(
        "the run needs about {} of disk space, and this helper may use {}; raise --helper-space",
        megabytes(*needed),
        megabytes(*space)
    )]
    NoSpace { needed: u64, space: u64 },
    #[error(
        "its space holds {} for machines that have not fetched them, the oldest of run {oldest}; `ffp2p export` there, or `ffp2p runs rm` on this helper, frees it",
        counted(*models, "finished model")
    )]
    OwesModels { models: usize, oldest: String },
}

/// The kind of an error, by which a helper decides whether to go on to the next run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The run is beyond this machine's means.
    Declined,
    Diverged,
    Interrupted,
    /// This machine's network, store or dashboard has failed.
    Machine,
    Other,
}

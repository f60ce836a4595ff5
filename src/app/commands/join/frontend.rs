//! The terminal, the page and the signals of `join`, as its session uses them.

use std::sync::Arc;

use super::{run_selection::choose, running::run_node};
use crate::{
    app::{
        cli::{JoinArgs, NodeArgs},
        commands::shared::{
            access::until_enter,
            backbone::require_backbones_of_run,
            error::CommandError,
            event_sinks::event_sinks,
            run_notes::RunNotes,
            signals::{self, Signals},
        },
        dashboard::Site,
        view::{self, keyboard},
    },
    env::Env,
    events::{Comparison, EventSink},
    job::session::{Cause, Frontend, NodeFacts, Recall, SessionError, Target},
    node::{Departure, Dismissal, Fits, Network, Node, NodeError},
    spec::Spec,
    train::config::{RunConfig, run_inputs::recorded_data_path},
};

pub(super) struct Terminal {
    pub(super) args: JoinArgs,
    pub(super) signals: Signals,
    pub(super) site: Option<Arc<Site>>,
}

impl Frontend for Terminal {
    type Error = CommandError;

    #[expect(clippy::wildcard_enum_match_arm, reason = "a helper treats all other errors alike")]
    fn cause(error: &CommandError) -> Cause {
        match error {
            CommandError::Declined(_) => Cause::Declined,
            CommandError::Node(NodeError::Diverged(_)) => Cause::Diverged,
            CommandError::Interrupted => Cause::Interrupted,
            CommandError::Dashboard(_)
            | CommandError::Node(NodeError::Network(_) | NodeError::Store(_)) => Cause::Machine,
            _ => Cause::Other,
        }
    }

    fn sink(&self) -> Result<Box<dyn EventSink>, CommandError> {
        let JoinArgs { ref node, leave_on_eof, ref chosen, .. } = self.args;
        let view =
            if leave_on_eof && node.output.json { view::for_parent() } else { node.output.view() };
        let is_default_store = node.store.is_none() && !leave_on_eof;
        let sink = event_sinks(view, &node.output, self.site.clone(), is_default_store)?;
        sink.expect_nodes();
        sink.expect_within(node.time.limit);
        let is_for_page = leave_on_eof && chosen.is_none();
        Ok(Box::new(sink.with_review(is_for_page)))
    }

    fn with_notes(&self, sink: Box<dyn EventSink>, node: NodeFacts<'_>) -> Box<dyn EventSink> {
        // `up` prints these notes once for all its nodes.
        if self.args.leave_on_eof {
            return sink;
        }

        let NodeArgs { output, store, .. } = &self.args.node;
        let NodeFacts { selected, given, on_disk, .. } = node;
        let spec = selected.inputs.spec();
        let mut notes = RunNotes::new(sink, output);
        notes.cached_data(spec, node.borrows_data);
        if let Some(run) = selected.inputs.run() {
            notes.explain_score(run);
            notes.watch_private_data(spec);
            let data = given.data.clone().or_else(|| recorded_data_path(Env::process(), spec));
            notes.judge_photos(&RunConfig { data, ..given.clone() }, run, node.threads);
            if selected.is_new && !node.has_moved {
                notes.started(spec, selected.name.as_deref(), node.has_secret);
                notes.machine_limit(given, run);
            }
        }

        notes.earlier_run(node.earlier_run);
        if !node.exit_when_done {
            notes.stays(on_disk || output.out.is_some(), node.helps_all_day);
        } else if output.has_page() {
            notes.replay(output, spec, store.is_none() && on_disk);
        }
        Box::new(notes)
    }

    async fn choose(
        &self,
        given: &RunConfig,
        visitor: &mut Network,
        sink: &mut dyn EventSink,
    ) -> Result<Target, CommandError> {
        choose(&self.args, given, visitor, sink).await
    }

    fn require_backbones(&self, spec: &Spec, visitor: &Network) -> Result<(), CommandError> {
        require_backbones_of_run(spec, visitor)
    }

    fn offers_demonstration(&self) -> bool {
        let JoinArgs { wait, leave_on_eof, stop_on_eof, ref run, ref node, .. } = self.args;
        let is_plain = !(wait || leave_on_eof || stop_on_eof || node.output.json) && run.is_none();
        is_plain && keyboard::is_attended()
    }

    async fn until_enter(&self, visitor: &Network) -> Result<(), CommandError> {
        if self.args.leave_on_eof || self.args.stop_on_eof || !view::can_ask() {
            return std::future::pending().await;
        }
        until_enter(visitor).await
    }

    async fn run_node(
        &self,
        node: Node,
        fits: Option<Fits>,
        called_away: impl Future<Output = Dismissal>,
        recall: Option<Recall>,
    ) -> Result<Option<Departure>, CommandError> {
        run_node(node, fits, called_away, &self.signals, &self.args, recall).await
    }

    fn show_sweep(&self, comparison: &Comparison) {
        if let Some(site) = &self.site {
            site.show_comparison(comparison);
        }
    }

    fn was_stopped(&self) -> bool {
        self.signals.was_stopped()
    }

    fn before_exit(&self, last_work: Box<dyn FnOnce() + Send>) {
        signals::before_exit(last_work);
    }

    fn unwatch(&self) {
        self.signals.unwatch();
    }
}

impl From<SessionError> for CommandError {
    fn from(error: SessionError) -> Self {
        match error {
            SessionError::Interrupted => Self::Interrupted,
            SessionError::NoSpace { .. } | SessionError::OwesModels { .. } => {
                Self::Declined(error.to_string())
            }
        }
    }
}

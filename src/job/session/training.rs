//! The node of one run: its store and its notes.

use ffp2p_proto::{Config, phases::Standing};

use super::{
    Session,
    finished_elsewhere::until_offered,
    records::{keep_recording, percent},
    selected_run::SelectedRun,
};
use crate::{
    app::{
        cli::{JoinArgs, NodeArgs},
        commands::join::running::{Recall, run_node},
        commands::shared::{
            access::enforce_recorded_guards, error::CommandError, run_notes::RunNotes,
        },
    },
    env::Env,
    events::EventSink,
    node::{Departure, Fits, Launch, Node, Settings, joining::federated_tables::adopt_statistics},
    store::{
        StoreUser, Untrained,
        kept::{catalogue::Entry, opening::OpenStore},
    },
    train::config::{
        RunConfig,
        repeated::notes_on_earlier_run,
        run_inputs::recorded_data_path,
        start::{Start, When},
    },
};

/// How often a node may switch to another run with the same settings.
const MAX_MOVES: usize = 16;

/// The ways in which a node may leave its run early, besides those of the lifecycle.
struct Exits {
    fits: Option<Fits>,
    recall: Option<Recall>,
    is_demonstration: bool,
    /// Whether a helper may turn up with the finished model.
    awaits_offer: bool,
}

impl Session {
    /// Runs a node until it ends or must switch runs.
    pub(super) fn train(
        &mut self,
        selected: &mut SelectedRun,
        mut sink: Box<dyn EventSink>,
        recall: Option<Recall>,
    ) -> Result<Option<Departure>, CommandError> {
        let announcement = selected.announcement.take();
        let draft = self.entry_of(selected);
        let earlier_run = if self.moves == 0 {
            notes_on_earlier_run(&self.catalogue, &draft)
        } else {
            Vec::new()
        };
        let OpenStore { disk, durability } = self.open_store(selected, &draft, &mut *sink)?;
        let entry = self.record(selected);
        let may_be_offered = self.fetch_if_finished(selected, &entry, &mut *sink)?;
        let fetched = std::mem::take(&mut selected.fetched);
        let JoinArgs { ref node, exit_when_done, leave_on_eof, .. } = self.args;
        let SelectedRun { ref inputs, ref name, is_demonstration, .. } = *selected;
        name.iter().for_each(|name| sink.on_run_name(name));
        // `up` prints these notes once for all its nodes.
        if !leave_on_eof {
            sink = self.with_notes(sink, selected, earlier_run, disk.is_some());
        }
        self.follower.loaded(entry.network_id, inputs.spec(), is_demonstration);
        let untrained = disk.as_ref().and_then(Untrained::of);
        let fits = self.fits(selected, disk.is_none() || untrained.is_some());
        let settings = Settings {
            threads: self.threads,
            nice: node.nice,
            name: name.clone(),
            config: Config { on_disk: disk.is_some(), ..self.config.clone() },
            out: node.output.out.clone(),
            disk,
            durability,
        };
        announcement.into_iter().for_each(|announcement| self.runtime.block_on(announcement.end()));
        let arrival = selected.arrival.as_ref().map(std::sync::Arc::downgrade).unwrap_or_default();
        let launch = Launch { arrival, inputs: inputs.clone(), is_demonstration, fetched };
        let mut started = self.runtime.block_on(Node::launch(
            Env::process(),
            launch,
            self.network.clone(),
            settings,
            sink,
        ))?;
        if node.output.has_page() && !exit_when_done {
            started.report_final_confusion();
        }
        // Only one node of a process can read its standard input.
        let awaits_offer = may_be_offered && !leave_on_eof && self.moves < MAX_MOVES;
        let departure =
            self.attend(started, &entry, Exits { fits, recall, is_demonstration, awaits_offer })?;
        let abandoned = untrained.filter(|_| match &departure {
            Some(Departure::Move(to)) => to.spec != *inputs.spec(),
            Some(Departure::Recalled(finished)) => {
                is_demonstration
                    && finished.is_none()
                    && !Env::process().requests().is_stopped(entry.network_id)
            }
            None => false,
        });
        match abandoned.map(|run| run.discard(self.args.node.store.is_none())) {
            Some(Err(error)) => tracing::debug!(%error, "a run that was given up stays on disk"),
            Some(Ok(())) if entry.stores(&self.catalogue.state()).is_empty() => {
                self.catalogue.forget(&entry)
            }
            Some(Ok(())) | None => {}
        }
        Ok(departure)
    }

    /// Runs a started node, and records how far it comes.
    fn attend(
        &mut self,
        node: Node,
        entry: &Entry,
        exits: Exits,
    ) -> Result<Option<Departure>, CommandError> {
        let net = node.net().clone();
        let own_state = node.own_state();
        self.runtime.spawn(keep_recording(
            entry.clone(),
            self.network.machine.id(),
            net.clone(),
            own_state.clone(),
        ));
        let state = || {
            let state = *own_state.borrow();
            let may_leave = !exits.is_demonstration
                || state.allows_giving_way(self.args.node.output.out.is_some());
            (may_leave && !state.is_leaving).then_some(state)
        };
        let is_training = || state().is_some_and(|state| state.standing == Standing::Unfinished);
        let called_away = async {
            tokio::select! {
                dismissal = self.follower.watch_node(&net, self.network.secret.is_some(), state) => dismissal,
                dismissal = until_offered(entry, &self.network, is_training), if exits.awaits_offer => dismissal,
            }
        };
        let departure = self.runtime.block_on(run_node(
            node,
            exits.fits,
            called_away,
            &self.signals,
            &self.args,
            exits.recall,
        ));
        let reached = percent(&own_state.borrow());
        self.catalogue.amend(entry, |entry| entry.percent = reached);
        self.catalogue.sync_requests(entry, Env::process().requests());
        departure
    }

    /// Also records what resuming needs.
    fn open_store(
        &mut self,
        selected: &SelectedRun,
        draft: &Entry,
        sink: &mut dyn EventSink,
    ) -> Result<OpenStore, CommandError> {
        // A store that the catalogue does not know counts as the user's own.
        if selected.is_demonstration {
            self.catalogue.record(draft.clone(), None);
        }
        Env::process().requests().pin(draft.network_id);
        self.catalogue.load_requests(draft, Env::process().requests());

        let store = self.args.node.store.as_deref();
        let start = Start {
            spec: selected.inputs.spec(),
            run: selected.inputs.run(),
            config: &self.given,
            store,
            user: StoreUser::Node,
            records_samples: When::OnDisk,
            records_flags: selected.is_new,
            records_data_path: When::InDefaultStore,
            caches_start_model: When::InDefaultStore,
        };
        let siblings = store.is_none() || self.args.leave_on_eof;
        start.open(Env::process(), sink, |disk| {
            enforce_recorded_guards(&mut self.network, draft.network_id, disk, siblings)
        })
    }

    /// The runs that the node may switch to. Work that was stored before it started is never abandoned.
    fn fits(&self, selected: &SelectedRun, is_untrained: bool) -> Option<Fits> {
        let own = selected.inputs.run()?.clone();
        let given = self.given.clone();
        let fits = Fits(Box::new(move |spec| {
            is_untrained && adopt_statistics(Env::process(), spec, &own, &given).is_some()
        }));
        (self.moves < MAX_MOVES && self.network.run.is_none()).then_some(fits)
    }

    fn with_notes(
        &self,
        sink: Box<dyn EventSink>,
        selected: &SelectedRun,
        earlier_run: Vec<String>,
        on_disk: bool,
    ) -> Box<dyn EventSink> {
        let NodeArgs { output, store, .. } = &self.args.node;
        let spec = selected.inputs.spec();
        let mut notes = RunNotes::new(sink, output);
        notes.cached_data(spec);
        if let Some(run) = selected.inputs.run() {
            notes.explain_score(run);
            notes.watch_private_data(spec);
            let data = self.given.data.clone().or_else(|| recorded_data_path(Env::process(), spec));
            notes.judge_photos(&RunConfig { data, ..self.given.clone() }, run, self.threads);
            if selected.is_new && self.moves == 0 {
                notes.started(spec, selected.name.as_deref(), self.network.secret.is_some());
                notes.machine_limit(&self.given, run);
            }
        }
        notes.earlier_run(earlier_run);
        if !self.args.exit_when_done {
            notes.stays(on_disk || output.out.is_some(), self.helps_all_day);
        } else if output.has_page() {
            notes.replay(output, spec, store.is_none() && on_disk);
        }
        Box::new(notes)
    }
}

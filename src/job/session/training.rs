//! The node of one run: its store, its launch and its departure.

use std::sync::Arc;

use ffp2p_proto::{Config, phases::Standing};

use super::{
    Frontend, NodeFacts, Recall, Session,
    finished_elsewhere::until_offered,
    records::{keep_recording, percent},
    selected_run::SelectedRun,
};
use crate::{
    events::EventSink,
    node::{Departure, Fits, Launch, Node, Settings, joining::loading::adopt_statistics},
    store::{
        Audience, StoreUser, Untrained,
        kept::{catalogue::Entry, opening::OpenStore},
    },
    train::config::{
        repeated::notes_on_earlier_run,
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

impl<F: Frontend> Session<F> {
    /// Runs a node until it ends or must switch runs.
    pub(super) fn train(
        &mut self,
        selected: &mut SelectedRun,
        mut sink: Box<dyn EventSink>,
        recall: Option<Recall>,
    ) -> Result<Option<Departure>, F::Error> {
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

        let SelectedRun { ref inputs, ref name, is_demonstration, .. } = *selected;
        if let Some(name) = name {
            sink.on_run_name(name);
        }
        let exit_when_done = self.config.exit_when_done;
        let facts = NodeFacts {
            selected,
            given: &self.given,
            earlier_run,
            threads: self.options.threads,
            has_moved: self.moves > 0,
            has_secret: self.network.room.is_given(),
            on_disk: disk.is_some(),
            borrows_data: entry.borrows_data(),
            exit_when_done,
            helps_all_day: self.helps_all_day,
        };
        let sink = self.frontend.with_notes(sink, facts);

        self.follower.loaded(entry.network_id, inputs.spec(), is_demonstration);
        let untrained = disk.as_ref().and_then(Untrained::of);
        let fits = self.fits(selected, disk.is_none() || untrained.is_some());
        let settings = Settings {
            threads: self.options.threads,
            nice: self.options.nice,
            name: name.clone(),
            config: Config { on_disk: disk.is_some(), ..self.config.clone() },
            out: self.options.job.out.clone(),
            disk,
            durability,
        };
        if let Some(announcement) = announcement {
            self.runtime.block_on(announcement.end());
        }
        let arrival = selected.arrival.as_ref().map(Arc::downgrade).unwrap_or_default();
        let launch = Launch { arrival, inputs: inputs.clone(), is_demonstration, fetched };
        let launching = Node::launch(&self.env, launch, self.network.clone(), settings, sink);
        let mut node = self.runtime.block_on(launching)?;
        if self.options.has_page && !exit_when_done {
            node.report_final_confusion();
        }

        // Only one node of a process can read its standard input.
        let awaits_offer = may_be_offered && !self.options.has_parent && self.moves < MAX_MOVES;
        let exits = Exits { fits, recall, is_demonstration, awaits_offer };
        let departure = self.attend(node, &entry, exits)?;
        if let Some(untrained) = untrained
            && let Some(departure) = &departure
        {
            self.discard_if_abandoned(untrained, departure, selected, &entry);
        }
        Ok(departure)
    }

    /// Deletes a run that had no stored work at its start, if the node has given it up for another.
    fn discard_if_abandoned(
        &self,
        untrained: Untrained,
        departure: &Departure,
        selected: &SelectedRun,
        entry: &Entry,
    ) {
        let is_abandoned = match departure {
            Departure::Move(to) => to.spec != *selected.inputs.spec(),
            Departure::Recalled(finished) => {
                selected.is_demonstration
                    && finished.is_none()
                    && !self.env.requests().is_stopped(entry.network_id)
            }
        };
        if !is_abandoned {
            return;
        }

        if let Err(error) = untrained.discard(self.options.job.store.is_none()) {
            tracing::debug!(%error, "a run that was given up stays on disk");
        } else if entry.stores(&self.catalogue.state()).is_empty() {
            self.catalogue.forget(entry);
        }
    }

    /// Runs a started node, and records how far it comes.
    fn attend(
        &mut self,
        node: Node,
        entry: &Entry,
        exits: Exits,
    ) -> Result<Option<Departure>, F::Error> {
        let net = node.net().clone();
        let own_state = node.own_state();
        self.runtime.spawn(keep_recording(
            self.env.clone(),
            entry.clone(),
            self.network.clone(),
            net.clone(),
            own_state.clone(),
        ));

        let state = || {
            let state = *own_state.borrow();
            let may_leave =
                !exits.is_demonstration || state.allows_giving_way(self.options.job.out.is_some());
            (may_leave && !state.is_leaving).then_some(state)
        };
        let is_training = || state().is_some_and(|state| state.standing == Standing::Unfinished);
        let called_away = async {
            tokio::select! {
                dismissal = self.follower.watch_node(&net, state) => dismissal,
                dismissal = until_offered(&self.env, entry, &self.network, is_training), if exits.awaits_offer => dismissal,
            }
        };
        let running = self.frontend.run_node(node, exits.fits, called_away, exits.recall);
        let departure = self.runtime.block_on(running);

        let reached = percent(&own_state.borrow());
        self.catalogue.amend(entry, |entry| entry.percent = reached);
        self.catalogue.sync_requests(entry, self.env.requests());
        departure
    }

    /// Opens the run's store, and records what resuming needs.
    fn open_store(
        &mut self,
        selected: &SelectedRun,
        draft: &Entry,
        sink: &mut dyn EventSink,
    ) -> Result<OpenStore, F::Error> {
        // A store that the catalogue does not know counts as the user's own.
        if selected.is_demonstration {
            self.catalogue.record(draft.clone(), None);
        }
        self.env.requests().pin(draft.network_id);
        self.catalogue.load_requests(draft, self.env.requests());

        let start = Start {
            spec: selected.inputs.spec(),
            run: selected.inputs.run(),
            config: &self.given,
            store: self.options.job.store.as_deref(),
            user: StoreUser::Node,
            records_flags: selected.is_new,
            records_data_path: When::InDefaultStore,
            caches_start_model: When::InDefaultStore,
        };
        let siblings = self.options.job.store.is_none() || self.options.has_parent;
        start.open(&self.env, sink, |disk| match disk {
            Some(disk) => Ok(Audience::of(&self.network).enforce(disk, siblings)?),
            None => Ok(()),
        })
    }

    /// The runs that the node may switch to. Work that was stored before it started is never abandoned.
    fn fits(&self, selected: &SelectedRun, is_untrained: bool) -> Option<Fits> {
        if self.moves >= MAX_MOVES || self.network.run.is_some() {
            return None;
        }
        let own = selected.inputs.run()?.clone();
        let (env, given) = (self.env.clone(), self.given.clone());
        Some(Fits(Box::new(move |spec| {
            is_untrained && adopt_statistics(&env, spec, &own, &given).is_some()
        })))
    }
}

//! The node of one run: its store, its request for the run, and its notes.

use std::time::SystemTime;

use ffp2p_proto::{Config, Hash};

use super::{
    super::{
        running::{Recall, run_node},
        selected_run::SelectedRun,
    },
    Session,
};
use crate::{
    app::{
        cli::{JoinArgs, NodeArgs},
        commands::shared::{
            access::enforce_recorded_guards, error::CommandError, run_notes::RunNotes,
        },
    },
    cache::Cache,
    events::{EventSink, notes::note},
    node::{
        Departure, Fits, Node, Settings, description::run_info,
        joining::federated_tables::adopt_statistics,
    },
    store::{
        Disk, StateDir, StoreUser, Untrained,
        kept::{
            helped,
            opening::{OpenStore, open_store},
            requests::RequestFile,
        },
    },
    train::config::{
        RunConfig,
        run_inputs::{cache_start_model, record_data_path, recorded_data_path},
        upgrades::record_start,
    },
};

/// How often a node may switch to another run with the same settings.
const MAX_MOVES: usize = 16;

impl Session {
    /// Runs a node until it ends or must switch runs.
    pub(super) fn train(
        &mut self,
        selected: &mut SelectedRun,
        mut sink: Box<dyn EventSink>,
        recall: Option<Recall>,
    ) -> Result<Option<Departure>, CommandError> {
        let announcement = selected.announcement.take();
        let OpenStore { disk, durability } = self.open_store(selected, &mut *sink)?;
        let JoinArgs { ref node, exit_when_done, leave_on_eof, .. } = self.args;
        let SelectedRun { ref run, ref name, is_demonstration, .. } = *selected;
        name.iter().for_each(|name| sink.on_run_name(name));
        // `up` prints these notes once for all its nodes.
        if !leave_on_eof {
            sink = self.with_notes(sink, selected, disk.is_some());
        }
        let id = run_info(&run.spec, &self.network, None, None).id;
        self.follower.loaded(id, is_demonstration);
        let requests = self.follower.requests().clone();
        let mut request_file = self.request(id, selected, disk.as_ref());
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
        let departure = self.runtime.block_on(async {
            if let Some(announcement) = announcement {
                announcement.end().await;
            }
            let network = self.network.clone();
            let mut started =
                Node::start_as(is_demonstration, run.clone(), network, settings, sink).await?;
            if node.output.has_page() && !exit_when_done {
                started.report_final_confusion();
            }
            let net = started.net().clone();
            let own_state = started.own_state();
            let standing = || {
                request_file.iter_mut().for_each(|file| file.save(id, &requests));
                let state = *own_state.borrow();
                let may_leave =
                    !is_demonstration || state.allows_giving_way(node.output.out.is_some());
                (may_leave && !state.is_leaving).then_some(state.standing)
            };
            let called_away =
                self.follower.watch_node(&net, self.network.secret.is_some(), standing);
            run_node(started, fits, called_away, &self.signals, &self.args, recall).await
        })?;
        let abandoned = untrained.filter(|_| match &departure {
            Some(Departure::Move(to)) => to.spec != run.spec,
            Some(Departure::Recalled(finished)) => {
                is_demonstration && finished.is_none() && !requests.is_stopped(id)
            }
            None => false,
        });
        if let Some(Err(error)) = abandoned.map(|run| run.discard(node.store.is_none())) {
            tracing::debug!(%error, "a run that was given up stays on disk");
        }
        Ok(departure)
    }

    /// Also records what resuming needs, and makes room among the runs of others.
    fn open_store(
        &mut self,
        selected: &SelectedRun,
        sink: &mut dyn EventSink,
    ) -> Result<OpenStore, CommandError> {
        let run = &selected.run;
        let named = self.args.node.store.as_deref();
        let store = open_store(named, &run.spec, StoreUser::Node, sink)?;
        let Some(disk) = &store.disk else { return Ok(store) };
        enforce_recorded_guards(
            &mut self.network,
            disk,
            named.is_none() || self.args.leave_on_eof,
        )?;
        record_start(selected.is_new.then_some(disk), &self.given, run);
        if named.is_some() {
            return Ok(store);
        }
        record_data_path(&run.spec, self.given.data.as_deref());
        cache_start_model(run);
        if !self.helps_all_day {
            helped::mark(disk, false);
        } else if Untrained::of(disk).is_some()
            && let (Ok(state), Ok(cache)) = (StateDir::of_user(), Cache::of_user())
        {
            helped::mark(disk, true);
            for old in helped::prune(&state, &cache) {
                note(
                    sink,
                    format!(
                        "removed this machine's copy of run {}, to make room",
                        old.id().short()
                    ),
                );
            }
        }
        Ok(store)
    }

    /// Asks for the run if this machine starts it. A helper that merely resumes it does not.
    fn request(
        &self,
        id: Hash,
        selected: &SelectedRun,
        disk: Option<&Disk>,
    ) -> Option<RequestFile> {
        let requests = self.follower.requests();
        let mut file = disk.map(RequestFile::from_disk);
        file.iter().for_each(|file| _ = file.load(requests));
        if selected.is_new || selected.is_resumed && requests.requesters(id).is_empty() {
            requests.ask(id, &self.network.machine, SystemTime::now());
        }
        file.iter_mut().for_each(|file| file.save(id, requests));
        file
    }

    /// The runs that the node may switch to. Work that was stored before it started is never abandoned.
    fn fits(&self, selected: &SelectedRun, is_untrained: bool) -> Option<Fits> {
        let own = selected.run.clone();
        let given = self.given.clone();
        let fits = Fits(Box::new(move |spec| {
            is_untrained && adopt_statistics(spec, &own, &given).is_some()
        }));
        (self.moves < MAX_MOVES && self.network.run.is_none()).then_some(fits)
    }

    fn with_notes(
        &self,
        sink: Box<dyn EventSink>,
        selected: &SelectedRun,
        on_disk: bool,
    ) -> Box<dyn EventSink> {
        let NodeArgs { output, store, .. } = &self.args.node;
        let spec = &selected.run.spec;
        let mut notes = RunNotes::new(sink, output);
        notes.cached_data(spec);
        notes.explain_score(&selected.run);
        notes.watch_private_data(spec);
        let data = self.given.data.clone().or_else(|| recorded_data_path(spec));
        notes.judge_photos(&RunConfig { data, ..self.given.clone() }, &selected.run, self.threads);
        if selected.is_new && self.moves == 0 {
            notes.started(spec, selected.name.as_deref());
            notes.machine_limit(&self.given, &selected.run);
        }
        if !self.args.exit_when_done {
            notes.stays(on_disk || output.out.is_some(), self.helps_all_day);
        } else if output.has_page() {
            notes.replay(output, spec, store.is_none() && on_disk);
        }
        Box::new(notes)
    }
}

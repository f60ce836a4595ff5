//! What a `join` writes into the catalogue, and how a helper makes room for a run.

use std::time::Duration;

use ffp2p_net::{Config, Handle};
use ffp2p_proto::{Hash, MAX_MEMBERS, phases::Standing};
use tokio::{sync::watch, task::spawn_blocking};

use super::{
    Frontend, Session, SessionError,
    selected_run::{SelectedRun, skips_data},
};
use crate::{
    data::Source,
    env::Env,
    events::{EventSink, notes::note},
    node::{FoundRun, OwnState, description::run_info, joining::network::record_run, sweep::Saved},
    spec::{Spec, checkpoint::checkpoints_len},
    store::{
        Audience,
        kept::{
            catalogue::{Catalogue, Entry, Role, Scope},
            helped::{HelpedRuns, MAX_RUNS},
        },
    },
    train::config::repeated::entry_for,
};

/// While a run is trained, its store holds the checkpoints of several steps.
const STORED_STEPS: u64 = 4;

const RECORD_INTERVAL: Duration = Duration::from_millis(500);

impl<F: Frontend> Session<F> {
    /// Whether this machine lends itself to other people's runs, and wants no model of its own.
    pub(super) fn is_helper(&self) -> bool {
        self.helps_all_day || (self.options.waits && self.options.job.out.is_none())
    }

    pub(super) fn scope(&self) -> Scope {
        Scope::new(self.options.job.store.as_deref(), Some(&self.network))
    }

    fn new_entry(&self, spec: &Spec, network_id: Hash, name: Option<String>) -> Entry {
        Entry {
            network_id,
            name,
            access: Some(self.network.access_digest().to_string()),
            has_helped: self.is_helper(),
            is_disposable: self.is_helper(),
            has_borrowed_data: self.given.data.is_none(),
            ..Entry::new(spec, self.role, self.scope())
        }
    }

    /// The catalogue's entry for the run, not yet recorded.
    pub(super) fn entry_of(&self, selected: &SelectedRun) -> Entry {
        let spec = selected.inputs.spec();
        let entry = self.new_entry(
            spec,
            run_info(spec, &self.network, None, None).id,
            selected.name.clone(),
        );
        if selected.is_demonstration && self.role != Role::Asked {
            Entry { role: Role::Helped, has_helped: false, ..entry }
        } else if selected.is_new
            && let Some(run) = selected.inputs.run()
        {
            let command = entry_for(&self.given, run, self.scope()).command;
            Entry {
                role: Role::Asked,
                command,
                is_disposable: false,
                has_borrowed_data: false,
                ..entry
            }
        } else {
            entry
        }
    }

    /// Records another machine's run before anything of it is fetched, and deletes older ones beyond the bound.
    pub(super) fn make_room(
        &self,
        found: &FoundRun,
        sink: &mut dyn EventSink,
    ) -> Result<(), F::Error> {
        let spec = found.spec()?;
        if found.is_demonstration() {
            return Ok(());
        }

        let entry = Entry { role: Role::Helped, ..self.new_entry(spec, found.id, found.name()) };
        let is_fetched = Source::of_id(&spec.data).is_none()
            && !(found.is_complete() && skips_data(&self.env, found, &self.options, &self.given));
        let parts = [
            if is_fetched { found.data_bytes() } else { 0 },
            checkpoints_len(&spec.network).saturating_mul(STORED_STEPS),
            spec.start.as_ref().map_or(0, |start| start.size),
            // In the cache and in the store.
            spec.baseline().map_or(0, |quick| quick.file.size().saturating_mul(2)),
        ];
        let needed = parts.into_iter().fold(0, u64::saturating_add);
        let room = self.room_beside(&entry, needed)?;
        let entry = self.catalogue.record(entry, None);
        self.prune(&entry, room, sink);
        Ok(())
    }

    /// The bytes that other runs may keep if this one takes `needed`. Declines it if that would cost a model that its
    /// owner has yet to fetch.
    pub(super) fn room_beside(&self, entry: &Entry, needed: u64) -> Result<u64, SessionError> {
        if !self.is_helper() {
            return Ok(u64::MAX);
        }
        let space = self.options.helper_space;
        let room = space.checked_sub(needed).ok_or(SessionError::NoSpace { needed, space })?;

        let owed = HelpedRuns::of(&self.env).map(|helped| helped.owed(entry)).unwrap_or_default();
        let bytes = owed.iter().map(|(entry, bytes)| {
            let sweep = Saved::of(&self.env, entry.run, false).and_then(|saved| saved.plan());
            sweep.map_or(*bytes, |plan| plan.checkpoint_bytes())
        });
        // Nobody can come for the models of another room, so they must not use up this one's places.
        let access = self.network.access_digests();
        let awaited = owed.iter().filter(|(entry, _)| entry.has_access_among(&access)).count();
        let fits = awaited < MAX_RUNS && bytes.fold(0, u64::saturating_add) <= room;
        match owed.last() {
            Some((oldest, _)) if !fits => {
                Err(SessionError::OwesModels { models: owed.len(), oldest: oldest.label() })
            }
            _ => Ok(room),
        }
    }

    /// Deletes older runs of other people, until they fit into `room`.
    pub(super) fn prune(&self, current: &Entry, room: u64, sink: &mut dyn EventSink) {
        let Some(helped) = HelpedRuns::of(&self.env).filter(|_| self.is_helper()) else { return };
        for old in helped.prune(current, room) {
            let id = old.run.short();
            note(sink, format!("removed this machine's copy of run {id}, to make room"));
        }
    }

    /// Records the run, and asks for it if this machine starts it. A helper that merely resumes it does not.
    pub(super) fn record(&mut self, selected: &mut SelectedRun) -> Entry {
        let entry = self.entry_of(selected);
        let known = self.env.requests().of(entry.network_id);
        let asks_again =
            self.role == Role::Asked && known.get(&self.network.machine.id().key()).is_some();
        let asks = selected.is_new
            || (selected.is_resumed && (asks_again || known.requesters().next().is_none()));
        let entry = record_run(
            &self.env,
            &self.catalogue,
            entry,
            selected.ticket.take(),
            &self.network,
            asks,
        );
        self.entry.insert(entry).clone()
    }
}

/// How far the job has come, as the catalogue lists it.
pub(super) fn percent(state: &OwnState) -> u8 {
    match state.standing {
        Standing::Needed | Standing::Complete => 100,
        Standing::Unfinished | Standing::Stopped | Standing::Stranded => {
            state.prepared.job_percent((state.progress.permille / 10).into()).min(99) as u8
        }
    }
}

/// Records that a running job has moved along to another room, so that it resumes there.
fn record_room(env: &Env, entry: &Entry, network: &Config) {
    let catalogue = Catalogue::of(env);
    let access = network.access_digest().to_string();
    catalogue.amend(entry, |entry| entry.access = Some(access));
    for store in entry.stores(&catalogue.state()) {
        if let Err(error) = Audience::of(network).record(&entry.folder_in(&store)) {
            tracing::warn!(%error, "the run's new room is not recorded");
        }
    }
}

/// Records the machines that join the run, its room and its completion, until the node ends.
pub(super) async fn keep_recording(
    env: Env,
    mut entry: Entry,
    network: Config,
    net: Handle,
    mut state: watch::Receiver<OwnState>,
) {
    let me = network.machine.id();
    let mut room = network.room.marks();
    while let Some(peers) = net.endpoints().await {
        let has_moved = room != network.room.marks() && network.room.exit().is_none();
        if has_moved && entry.percent < 100 {
            room = network.room.marks();
            let (env, entry, network) = (env.clone(), entry.clone(), network.clone());
            // A panic in the task has been logged.
            let _ = spawn_blocking(move || record_room(&env, &entry, &network)).await;
        }

        let before = entry.clone();
        let members = peers
            .iter()
            .filter(|peer| peer.machine != me && peer.runs.contains(&before.network_id));
        let free = MAX_MEMBERS.saturating_sub(entry.members.len());
        entry.members.extend(
            members
                .map(|peer| peer.machine.to_string())
                .filter(|id| !before.members.contains(id))
                .take(free),
        );
        if percent(&state.borrow_and_update()) == 100 {
            entry.percent = 100;
        }

        if entry != before {
            let Entry { members, percent, .. } = entry.clone();
            let env = env.clone();
            // A panic in the task has been logged.
            let _ = spawn_blocking(move || {
                Catalogue::of(&env).amend(&before, |recorded| {
                    recorded.members = members;
                    recorded.percent = recorded.percent.max(percent);
                });
            })
            .await;
        }
        if let Ok(Err(_)) = tokio::time::timeout(RECORD_INTERVAL, state.changed()).await {
            return;
        }
    }
}

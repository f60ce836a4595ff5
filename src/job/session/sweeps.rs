//! A `join` in a sweep. It stays a member after it has turned to other work, so that its results and copies remain at hand.

use std::{ops::ControlFlow, path::PathBuf, sync::Arc, time::Duration};

use ffp2p_proto::Hash;
use tokio::time::sleep;

use super::{Frontend, Next, Session};
use crate::{
    events::{Event, EventSink, Note, Topic, notes::note},
    model::Which,
    node::{
        FoundRun, JoinError,
        joining::{loading::check_memory, network::as_visitor},
        lifecycle::lookout::TICK,
        sweep::{
            Member, MemberOptions, Place, Plan, Purpose, Reporter, Saved, looking::fetch_plan,
        },
    },
    store::{
        kept::catalogue::{Entry, Role, Storage},
        outputs::write_model,
    },
};

/// A member ends when its sweep is stopped or removed. The lifecycle gets this long to learn of that too.
const CLOSING_TIME: Duration = Duration::from_secs(10);

/// Why a machine leaves a sweep.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Leaving {
    /// Its lifecycle has turned elsewhere.
    CalledAway,
    /// It was to stay only until the end.
    Done,
    /// Its member has ended, although the sweep goes on.
    Closed,
}

impl<F: Frontend> Session<F> {
    /// Takes part in a sweep, until the lifecycle calls this machine away.
    pub(super) fn help_with_sweep(
        &mut self,
        found: &FoundRun,
        mut sink: Box<dyn EventSink>,
    ) -> Result<Next, F::Error> {
        self.follower.choose(found);
        let Some(member) = self.member_of(found, &mut *sink)? else {
            return Ok(ControlFlow::Continue(sink));
        };
        let plan = Arc::clone(member.plan());
        let entry = self.catalogue.record(self.sweep_entry(&plan), None);
        self.catalogue.sync_requests(&entry, self.env.requests());
        let label = found.label();
        note(
            &mut *sink,
            Note::new(format!("joining sweep {label}"))
                .headline(Topic::Joining, format!("sweep {label}")),
        );

        self.follower.loaded(plan.id(), plan.spec(0), false);
        member.set_active(true);
        let leaving = self.attend_sweep(&member, &mut *sink);
        member.set_active(false);
        sink.gauge().clear();
        let percent = (member.own_state().progress.permille / 10) as u8;
        self.catalogue.amend(&entry, |entry| entry.percent = percent);
        self.catalogue.sync_requests(&entry, self.env.requests());

        let leaving = leaving?;
        if leaving == Leaving::Done {
            return Ok(ControlFlow::Break(()));
        } else if self.follower.is_withdrawn(plan.id()) {
            note(&mut *sink, Note::about(Topic::Stopped, format!("sweep {label} was stopped")));
            if self.is_helper() {
                Saved::erase_data(&self.env, &plan);
            }
        } else if leaving == Leaving::Closed {
            note(
                &mut *sink,
                format!("this machine has dropped out of sweep {label}, and will join it again"),
            );
            self.follower.failed(None);
        } else if self.follower.leave_sweep(member.is_finished()) {
            note(
                &mut *sink,
                format!("leaving sweep {label} for {}", self.follower.next_in_words()),
            );
            self.sweeps.push(member);
        }
        Ok(ControlFlow::Continue(sink))
    }

    /// The member that this machine still has, or a new one. `None` if the sweep went out of sight meanwhile.
    fn member_of(
        &mut self,
        found: &FoundRun,
        sink: &mut dyn EventSink,
    ) -> Result<Option<Member>, F::Error> {
        self.sweeps.retain(|member| !member.is_closed());
        if let Some(at) = self.sweeps.iter().position(|member| member.plan().id() == found.id) {
            return Ok(Some(self.sweeps.remove(at)));
        }

        let visitor = as_visitor(self.network.clone());
        let plan = self.runtime.block_on(async {
            tokio::select! {
                plan = fetch_plan(&self.env, found, &visitor) => Some(plan),
                () = self.follower.watch_fetching(&visitor) => None,
            }
        });
        let Some(plan) = plan.transpose()? else { return Ok(None) };
        self.make_room_for_sweep(&plan, sink)?;
        Ok(Some(self.start_member(plan)?))
    }

    fn sweep_entry(&self, plan: &Plan) -> Entry {
        let is_helper = self.is_helper();
        Entry {
            access: Some(self.network.access_digest().to_string()),
            has_helped: is_helper,
            is_disposable: is_helper,
            has_borrowed_data: self.given.data.is_none(),
            ..plan.entry(self.role, self.scope())
        }
    }

    /// Declines a sweep that is beyond this machine's means, and deletes older ones beyond the bound.
    fn make_room_for_sweep(&self, plan: &Plan, sink: &mut dyn EventSink) -> Result<(), F::Error> {
        for run in plan.runs() {
            check_memory(&run.spec, 0)?;
            if !run.spec.is_trainable_here() {
                let text = "this machine's processor rounds differently from the sweep's; `ffp2p compare` and `ffp2p export` work all the same";
                return Err(JoinError::Input(text.to_owned()).into());
            }
        }

        let needed = plan.checkpoint_bytes().saturating_add(plan.data_bytes());
        let entry = Entry { role: Role::Helped, ..self.sweep_entry(plan) };
        let room = self.room_beside(&entry, needed)?;
        let entry = self.catalogue.record(entry, None);
        self.prune(&entry, Saved::prune_helped(&self.env, plan.id(), room), sink);
        Ok(())
    }

    fn start_member(&self, plan: Arc<Plan>) -> Result<Member, JoinError> {
        let saved = Saved::of(&self.env, plan.id(), false);
        let (place, saved) = match (self.scope().storage, saved) {
            (Storage::Default, Some(saved)) => {
                (Place::Folder(saved.folder().to_owned()), Some(saved))
            }
            (Storage::Folder(folder), saved) => {
                let folder = PathBuf::from(folder).join(format!("sweep-{}", plan.id().short()));
                (Place::Folder(folder), saved)
            }
            (Storage::Default | Storage::Memory, _) => (Place::Nowhere, None),
        };
        let options = MemberOptions {
            purpose: if self.options.job.out.is_some() { Purpose::Ask } else { Purpose::Help },
            name: self.network.name.clone(),
            machine: self.network.machine.clone(),
            network: Some((self.network.clone(), self.config.clone())),
            threads: self.options.threads,
            nice: self.options.nice,
            audit_percent: self.config.audit_percent,
            place,
            saved,
            may_download: self.options.may_download,
        };
        self.runtime.block_on(Member::start(&self.env, plan, options))
    }

    /// Fetches the inputs if there is work, and reports until this machine leaves.
    fn attend_sweep(
        &mut self,
        member: &Member,
        sink: &mut dyn EventSink,
    ) -> Result<Leaving, JoinError> {
        let Self { follower, frontend, options, config, runtime, env, .. } = self;
        let Some(net) = member.net() else { return Ok(Leaving::CalledAway) };
        let mut out = options.job.out.as_deref();
        let attending = async {
            let mut reporter = Reporter::default();
            let mut closed_for = Duration::ZERO;
            loop {
                if member.is_closed() {
                    closed_for += TICK;
                    if closed_for >= CLOSING_TIME {
                        return Ok(Leaving::Closed);
                    }
                }
                if member.is_settled() && (!member.is_finished() || out.is_some()) {
                    member.fetch_inputs(sink).await?;
                }
                if let Some(comparison) = reporter.update(member, sink) {
                    frontend.show_sweep(comparison);
                }
                member.take_failure().map_or(Ok(()), Err)?;

                if let Some(path) = out.filter(|_| reporter.is_complete())
                    && let Some(best) = member.best()
                {
                    let (model, sealing) = member.fetch_model(best, Which::Best).await?;
                    sealing.tell_if_absent(sink);
                    write_model(env, &model, path)?;
                    let (file, model) = (path.display().to_string(), model.hash().to_string());
                    sink.on_event(&Event::Saved { file, model });
                    out = None;
                }
                if config.exit_when_done && reporter.is_complete() && member.undelivered() == 0 {
                    return Ok(Leaving::Done);
                }
                sleep(TICK).await;
            }
        };
        runtime.block_on(async {
            tokio::select! {
                leaving = attending => leaving,
                _ = follower.watch_node(net, || Some(member.own_state())) => {
                    Ok(Leaving::CalledAway)
                }
            }
        })
    }

    /// After a restart, serves the finished sweeps again, and means to return to the others.
    pub(super) fn resume_sweeps(&mut self, followed: &[Entry]) {
        for saved in Saved::all(&self.env, false) {
            let Some(plan) = saved.plan() else { continue };
            let Some(entry) = followed.iter().find(|entry| entry.run == plan.id()) else {
                continue;
            };
            if !self.is_asked_for(plan.id()) || !entry.scope.shares_store_with(&self.scope()) {
                continue;
            }
            if entry.percent < 100 {
                self.follower.resume_sweep(plan.as_found(), entry);
            } else if let Ok(member) = self.start_member(plan) {
                self.sweeps.push(member);
            }
        }
    }

    fn is_asked_for(&self, id: Hash) -> bool {
        self.env.requests().of(id).requesters().next().is_some()
    }
}

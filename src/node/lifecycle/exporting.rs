//! Gets the model of the run that `export` means: from its machines, from this disk, or from a helper's archive.
//!
//! Rule: if that model cannot be had, no other takes its place.

use std::time::{Duration, Instant};

use ffp2p_net::Config;
use ffp2p_proto::Hash;
use tokio::time::sleep;

use super::{
    MISSING,
    export_query::Query,
    lookout::{Lookout, TICK},
    offers::{find_offer, past_runs, send_receipt},
    sweep_export::{best_of, named_run},
};
use crate::{
    env::Env,
    events::{
        EventSink, Note, Topic,
        notes::{WaitReporter, note},
    },
    model::{Model, Which},
    node::{
        JoinError,
        description::aim,
        joining::{
            candidates::{Candidate, Candidates, list},
            discovery::Discovery,
            model_fetching::{IfUnfinished, STOPPED, from_lan},
            search::{SEARCH_TIMEOUT, search},
        },
        sweep::{Saved, is_sweep},
    },
    spec::Spec,
    store::{
        KeptRun, Origin,
        kept::{
            assembly::{assemble, unfinished_message},
            catalogue::{Catalogue, Entry, Storage},
            listing::kept_as_text,
            summary::Summary,
        },
    },
    text::shown_path,
};

/// A run that is out of sight for this long is looked for in archives and on disk, again and again.
const LOST: Duration = Duration::from_secs(5);

const ELSEWHERE: &str =
    "`ffp2p runs` lists the runs, --run ID takes one, and --store DIR reads another folder";

/// A model that has been fetched.
#[derive(Debug)]
pub(crate) struct Exported {
    pub(crate) model: Model,
    /// The run or sweep whose final result this is.
    completes: Option<Hash>,
}

impl Exported {
    /// Lets the helpers delete their copies, so call it only once the model is safe.
    pub(crate) async fn send_receipt(&self, env: &Env, network: &Config) {
        if let Some(run) = self.completes {
            send_receipt(env, network, run).await;
        }
    }
}

impl From<Model> for Exported {
    fn from(model: Model) -> Self {
        Self { model, completes: None }
    }
}

pub(crate) async fn export(
    env: &Env,
    network: &Config,
    query: Query<'_>,
    sink: &mut dyn EventSink,
) -> Result<Exported, JoinError> {
    let lookout = Lookout::open(env, network).await?;
    let export = Export { env, network, query, lookout, began: Instant::now() };
    let model = export.run(sink).await;
    export.lookout.close().await;
    model
}

struct Export<'a> {
    env: &'a Env,
    network: &'a Config,
    query: Query<'a>,
    lookout: Lookout,
    began: Instant,
}

impl<'a> Export<'a> {
    fn waits(&self) -> bool {
        self.query.if_unfinished == IfUnfinished::Wait
    }

    async fn candidates(&self, with_archives: bool) -> Candidates<'a> {
        let past = if with_archives { past_runs(self.lookout.net()).await } else { Vec::new() };
        let mut all = Candidates::live(self.env, self.network, &self.lookout.discovery());
        all.retain(|job| !job.is_prediction());
        all.add_past(past);
        if self.query.takes_stored {
            all.add_recorded();
        }
        all.narrow(self.query.asked);
        all.merge_groups();
        all
    }

    async fn run(&self, sink: &mut dyn EventSink) -> Result<Exported, JoinError> {
        let around = search(&self.lookout).await;
        if let Some(model) =
            named_run(self.env, self.network, &around.runs, self.query, sink).await?
        {
            return Ok(model.into());
        }
        let mut chosen = self.choose(&around, sink).await?;
        loop {
            let found = Instant::now();
            let Some(run) = chosen.run else {
                chosen = self.await_run(&chosen, sink).await?;
                continue;
            };
            if is_sweep(run) {
                let sweep = (run, chosen.live.as_ref());
                let model = best_of(self.env, self.network, sweep, self.query, sink).await?;
                return Ok(self.exported(model, run, false));
            }
            let is_stored = is_stored_whole(self.env, &chosen);
            if chosen.is_waiting()
                && !is_stored
                && self.query.if_unfinished != IfUnfinished::TakeLatest
            {
                chosen = self.await_turn(&chosen, sink).await?;
                continue;
            }
            let is_finished = is_stored || chosen.is_offered();
            let live = chosen.live.clone().filter(|live| live.is_complete() || !is_finished);

            // The last score does not wait for the seal.
            let is_sealed = live.as_ref().is_none_or(|live| live.is_complete());
            // The scores belong to the spec of the run. A quick model has another.
            let (model, spec, summary) = match live {
                Some(mut live) => {
                    (self.query.check)(live.spec()?)?;
                    let mut network = self.network.clone();
                    aim(&mut network, live.id);
                    let Query { if_unfinished, which, .. } = self.query;
                    let fetching =
                        from_lan(self.env, &mut live, network, if_unfinished, which, sink);
                    tokio::select! {
                        model = fetching => (model?, live.spec()?.clone(), live.summary),
                        next = self.until_moved(&chosen) => {
                            report_replacement(&chosen, &next, sink);
                            chosen = next;
                            continue;
                        }
                    }
                }
                None => {
                    let offer = if is_stored {
                        None
                    } else {
                        find_offer(self.lookout.net(), run, |_| true).await
                    };
                    let Some(offer) = offer else {
                        let model = self.read_stored(&chosen, &around, sink)?;
                        return Ok(self.exported(model, run, is_stored));
                    };
                    (self.query.check)(offer.spec())?;
                    let model = offer
                        .fetch_model(self.env, self.lookout.net(), self.query.which, sink)
                        .await?;
                    (model, offer.spec().clone(), offer.summary())
                }
            };

            let exported =
                self.exported(model, run, is_sealed && summary.final_score(&spec).is_some());
            let run = chosen.in_words(found.elapsed());
            let message =
                format!("exporting run {run}: {}", summary.in_words(&exported.model.spec));
            note(sink, self.export_note(message, run, &summary, &spec));
            return Ok(exported);
        }
    }

    fn exported(&self, model: Model, run: Hash, is_finished: bool) -> Exported {
        let is_final = is_finished || self.query.if_unfinished != IfUnfinished::TakeLatest;
        Exported { model, completes: (is_final && self.query.which == Which::Best).then_some(run) }
    }

    fn export_note(&self, message: String, run: String, summary: &Summary, spec: &Spec) -> Note {
        let note = Note::new(message).headline(Topic::Exporting, run);
        match summary.final_score(spec) {
            Some((quality, samples)) if self.query.which == Which::Best => {
                let topic = if spec.target().is_class() { Topic::Accuracy } else { Topic::Score };
                note.headline(topic, quality.with_samples(samples))
            }
            _ => note,
        }
    }

    async fn choose(
        &self,
        around: &Discovery,
        sink: &mut dyn EventSink,
    ) -> Result<Candidate, JoinError> {
        let asked = self.query.asked;
        loop {
            let mut all = self.candidates(true).await;
            let demonstration =
                all.iter().find(|run| is_demonstration(run)).and_then(|run| run.run);
            all.retain(|run| asked.is_some() || !is_demonstration(run));
            let chosen = all.select_without_guessing(asked)?;
            let is_at_hand = chosen.as_ref().is_some_and(|run| {
                run.is_on_network()
                    || run.is_working()
                    || run.is_waiting()
                    || is_stored_whole(self.env, run)
            });
            if !is_at_hand && around.locked.is_empty() && self.began.elapsed() < SEARCH_TIMEOUT {
                sleep(2 * TICK).await;
                continue;
            }

            let Some(chosen) = chosen else {
                if let Some(id) = demonstration.filter(|_| around.locked.is_empty()) {
                    return Err(JoinError::NoRun(format!(
                        "no run was found but the demonstration on digits; `ffp2p export --run {}` takes that",
                        id.short()
                    )));
                }
                let why = match asked {
                    Some(asked) => {
                        format!("no run that is kept here is called {asked}, or begins with that")
                    }
                    None if self.query.takes_stored => "no complete run is kept here".to_owned(),
                    None => "--peer and --swarm mean a run on the network".to_owned(),
                };
                return Err(self.refusal(around, &why));
            };

            let others = all.iter().filter(|run| {
                run.is_working() && run.network_id != chosen.network_id && run.run.is_some()
            });
            let others = list(others.collect());
            if chosen.is_own() && !others.is_empty() {
                note(
                    sink,
                    format!(
                        "taking this machine's latest run, {}; --run takes another:{others}",
                        chosen.label()
                    ),
                );
            }

            // The run that the user waits for may be behind a firewall or a secret.
            let is_alone = asked.is_none()
                && around.idle.is_empty()
                && !all.iter().any(|run| run.is_on_network() || run.is_waiting());
            if is_alone
                && (self.waits() || (!chosen.is_own() && !around.locked.is_empty()))
                && let Some(kept) = kept(self.env, &chosen)
                && !kept.in_use
                && kept.changed.elapsed().is_ok_and(|age| age > self.began.elapsed())
                && chosen.stopped_at().is_none()
            {
                let why = format!(
                    "--wait, --peer and --swarm mean a run on the network; --run {} takes the latest kept one",
                    kept.id().short()
                );
                return Err(self.refusal(around, &why));
            }
            return Ok(chosen);
        }
    }

    /// Says why the network has no model, and then `why` this disk has none.
    fn refusal(&self, around: &Discovery, why: &str) -> JoinError {
        if !around.runs.is_empty() && self.query.asked.is_none() {
            return JoinError::NoRun(format!(
                "no machine of the latest run answers, and {why}; {ELSEWHERE}"
            ));
        }
        let error = around.no_run(self.network, self.query.asked);
        let JoinError::NoRun(search) = error else { return error };
        JoinError::NoRun(format!("{search}\n{why}; {ELSEWHERE}"))
    }

    /// The run that the machine of this preparation goes on to start.
    async fn await_run(
        &self,
        awaited: &Candidate,
        sink: &mut dyn EventSink,
    ) -> Result<Candidate, JoinError> {
        let label = awaited.label();
        if !awaited.is_working() {
            return Err(JoinError::NoRun(format!(
                "this machine's latest command ({label}) ended before its run began; type it again. {ELSEWHERE}"
            )));
        }
        let activity = awaited.preparation.as_ref().map_or_else(
            || format!("{label}: reading its data on this machine"),
            ToString::to_string,
        );
        if !self.query.awaits_start {
            return Err(JoinError::Preparing(activity));
        }

        let mut notes = WaitReporter::default();
        let mut last_news = Instant::now();
        loop {
            let is_lost = last_news.elapsed() >= LOST;
            let message =
                if is_lost { MISSING.to_owned() } else { format!("{activity}; waiting for it") };
            notes.update(sink, Some(message));
            sleep(if is_lost { 4 * TICK } else { TICK }).await;
            if awaited.network_id.is_some_and(|id| self.env.requests().is_stopped(id)) {
                return Err(JoinError::Unfinished(format!(
                    "{label} was stopped before its run began"
                )));
            }

            let mut all = self.candidates(is_lost).await;
            // A machine that only resumes a stored run signs no request for its announcement.
            let is_unsigned = !awaited.is_own() && awaited.facts.requests.iter().next().is_none();
            all.retain(|run| awaited.name.is_none() || run.name == awaited.name);
            all.retain(|run| {
                !awaited.follows(run)
                    && (run.run.is_none()
                        || run.follows(awaited)
                        || (is_unsigned && run.live.is_some()))
            });

            match all.select(None)? {
                Some(run)
                    if run.run.is_some()
                        && (run.is_on_network()
                            || run.stopped_at().is_some()
                            || is_stored_whole(self.env, &run)) =>
                {
                    return Ok(run);
                }
                Some(run)
                    if run.is_working() || kept(self.env, &run).is_some_and(|kept| kept.in_use) =>
                {
                    if let Some(found) = &run.preparation {
                        sink.gauge().follow(found.id, found.state());
                    }
                    last_news = Instant::now();
                }
                Some(_) | None => {}
            }
        }
    }

    /// The run as it is once helpers have returned to it, or no longer mean to.
    async fn await_turn(
        &self,
        waiting: &Candidate,
        sink: &mut dyn EventSink,
    ) -> Result<Candidate, JoinError> {
        let state = format!("run {} waits for another job", waiting.label());
        if !self.waits() {
            return Err(JoinError::Unfinished(format!(
                "{state}; `ffp2p runs` shows the order, and --wait waits for the model"
            )));
        }

        let mut notes = WaitReporter::default();
        let mut last_seen = Instant::now();
        loop {
            notes.update(sink, Some(format!("{state}; waiting for it")));
            sleep(4 * TICK).await;
            let all = self.candidates(true).await;
            match all.iter().find(|run| run.run == waiting.run) {
                Some(run) if run.is_waiting() => last_seen = Instant::now(),
                Some(run) if run.is_on_network() || run.stopped_at().is_some() => {
                    return Ok(run.clone());
                }
                _ if last_seen.elapsed() >= LOST => {
                    return Ok(Candidate { past: None, ..waiting.clone() });
                }
                _ => {}
            }
        }
    }

    /// Returns if the machines of a live run have completed it and moved on, or if another run has taken its place.
    async fn until_moved(&self, chosen: &Candidate) -> Candidate {
        let mut last_seen = Instant::now();
        loop {
            sleep(2 * TICK).await;
            let is_lost = last_seen.elapsed() >= LOST;
            let is_attended = chosen.network_id.is_some_and(|id| self.lookout.is_attended(id));
            if is_attended {
                last_seen = Instant::now();
                continue;
            }

            let mut all = self.candidates(is_lost).await;
            let same = all.iter().find(|run| run.run == chosen.run).cloned();
            all.retain(|run| {
                run.run != chosen.run
                    && run.name == chosen.name
                    && run.follows(chosen)
                    && (run.is_on_network() || run.is_working())
            });

            if self.waits()
                && let Ok(Some(next)) = all.select(None)
            {
                return next;
            }
            match same {
                Some(run) if run.live.is_some() => last_seen = Instant::now(),
                Some(run) if is_lost && (run.is_offered() || is_stored_whole(self.env, &run)) => {
                    return run;
                }
                _ if is_lost => last_seen = Instant::now(),
                _ => {}
            }
        }
    }

    /// The error for a run whose model this disk lacks. That the run was stopped says more than `why`.
    fn not_stored(&self, chosen: &Candidate, around: &Discovery, why: &str) -> JoinError {
        let label = chosen.label();
        match chosen.stopped_at() {
            Some(100) => JoinError::NoRun(format!(
                "run {label} was withdrawn, so helpers no longer offer its model; the command that started it fetches that"
            )),
            Some(percent) => {
                JoinError::Unfinished(format!("run {label} was stopped at {percent} %; {STOPPED}"))
            }
            None => self.refusal(around, why),
        }
    }

    fn read_stored(
        &self,
        chosen: &Candidate,
        around: &Discovery,
        sink: &mut dyn EventSink,
    ) -> Result<Model, JoinError> {
        let Query { asked, which, check, .. } = self.query;
        let now = self.query.if_unfinished == IfUnfinished::TakeLatest;

        if let Some(run) = kept(self.env, chosen) {
            if let Some(why) = objection(&run, now, which) {
                return Err(self.not_stored(chosen, around, &why));
            }
            let called = if asked.is_some() {
                "the kept run"
            } else {
                "the latest kept run (--run takes another)"
            };
            let message = format!("exporting {called}: {}", kept_as_text(self.env, &run));
            let label = format!("{}, kept on this machine", chosen.label());
            note(sink, self.export_note(message, label, &Summary::of(self.env, &run), &run.spec));
            check(&run.spec)?;
            let (model, sealing) = assemble(self.env, &run.spec, &run.stores, now, which)?;
            sealing.tell(sink);
            return Ok(model);
        }

        let Some(origin) = origins(self.env, chosen).find(|origin| now || origin.is_complete())
        else {
            let why = format!("the model of run {} is not kept here", chosen.label());
            return Err(self.not_stored(chosen, around, &why));
        };
        note(
            sink,
            format!("exporting run {} as kept in {}", chosen.label(), shown_path(&origin.store)),
        );
        check(&origin.spec)?;
        let (model, sealing) = assemble(self.env, &origin.spec, &[origin.store], now, which)?;
        sealing.tell(sink);
        Ok(model)
    }
}

fn is_demonstration(run: &Candidate) -> bool {
    run.facts.is_demonstration || run.entry.as_ref().is_some_and(Entry::is_demonstration)
}

fn report_replacement(old: &Candidate, new: &Candidate, sink: &mut dyn EventSink) {
    if new.run != old.run {
        sink.gauge().clear();
        note(sink, format!("run {} has been replaced by {}", old.label(), new.label()));
    }
}

fn origins(env: &Env, run: &Candidate) -> impl Iterator<Item = Origin> {
    run.entry.iter().flat_map(|entry| entry.origins(&Catalogue::of(env).state()))
}

fn is_stored_whole(env: &Env, run: &Candidate) -> bool {
    if let Some(sweep) = run.run.filter(|id| is_sweep(*id)) {
        return Saved::find(env, sweep).is_some();
    }
    match kept(env, run) {
        Some(kept) => !kept.in_use && kept.is_complete(),
        None => origins(env, run).any(|origin| origin.is_complete()),
    }
}

/// The run in the default store.
fn kept(env: &Env, run: &Candidate) -> Option<KeptRun> {
    let entry = run.entry.as_ref().filter(|entry| entry.scope.storage == Storage::Default)?;
    Catalogue::of(env).state().run(entry.run)
}

/// The reason not to export this kept run, if any.
fn objection(run: &KeptRun, now: bool, which: Which) -> Option<String> {
    let id = run.id().short();
    let takes_quick =
        run.spec.baseline().is_some() && (which == Which::Quick || (now && which == Which::Best));
    let has_model = takes_quick
        || run.is_complete()
        || (now && (run.in_use || run.steps.iter().all(|step| *step > 0)));
    if run.in_use && !takes_quick && !now {
        return Some(format!(
            "a process is training run {id}: --now takes its model as it is; for a node, --wait needs its --rendezvous or --peer"
        ));
    }
    (!has_model).then(|| {
        format!(
            "run {id} is not complete here: {}",
            unfinished_message(&run.steps, run.spec.network.steps)
        )
    })
}

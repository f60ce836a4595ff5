//! Fetches a model from the peers of a live run.

use std::time::Duration;

use ffp2p_net::BlobSource;
use ffp2p_proto::{Checkpoint, Role, Snapshot};

use super::{discovery::FoundRun, observer::Observer};
use crate::{
    backbone::missing_networks,
    env::Env,
    events::checks::{Checks, Sealing},
    events::{
        EventSink, Note,
        notes::{WaitReporter, note},
    },
    model::{Model, ModelError, Which, baseline_file, eval_event},
    node::{
        JoinError,
        description::run_info,
        sharing::{Patience, fetch_weights},
    },
    spec::Spec,
    store::kept::assembly::{UNSEALED, unfinished_message},
    text::thousands,
};

/// How long peers get to announce their checkpoints.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(4);

/// How long `--now` listens before it chooses a step.
const LISTEN_TIME: Duration = Duration::from_secs(2);

/// How long `--now` goes on choosing later steps. Nodes discard checkpoints as they train.
const RETRY_TIME: Duration = Duration::from_secs(20);

/// How long `--now` waits for a later step before it tries the same one again.
const NEXT_STEP_TIMEOUT: Duration = Duration::from_secs(2);

/// How long an export that waits holds a model back for its score.
const SCORE_TIMEOUT: Duration = Duration::from_secs(30);

const GONE: &str = "no node delivered its checkpoints before discarding them. Export on a machine that \
    trains, or run `ffp2p pause` on those machines first; --wait waits for the end";

pub(crate) const STOPPED: &str = "the command that started it resumes it, and `ffp2p export --now` on one of its machines takes it as it is";

/// What to do about a run that is not complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IfUnfinished {
    Fail,
    Wait,
    /// Take its model as it is.
    TakeLatest,
}

/// Joins as an observer until every shard's last checkpoint is here. The run's summary gets its accuracy.
pub(crate) async fn from_lan(
    env: &Env,
    run: &mut FoundRun,
    network: ffp2p_net::Config,
    if_unfinished: IfUnfinished,
    which: Which,
    sink: &mut dyn EventSink,
) -> Result<Model, JoinError> {
    let spec = &run.spec()?.clone();
    note(sink, Note::detail(format!("found run {}", spec.run_id().short())));
    fetch_baseline(env, spec, &network, Patience::WhileOffered, sink).await?;
    let has_quick = baseline_file(env, spec).is_some();
    if which == Which::Quick && has_quick {
        return Ok(Model::baseline_of(env, spec)?);
    }

    let mut observer = Observer::join(env, spec, Role::Observer, network).await?;
    observer.expect_quick_model(spec);
    await_model(env, run, observer, has_quick, if_unfinished, which, sink).await
}

/// Follows the run until the model is here or cannot be had, and then leaves it.
async fn await_model(
    env: &Env,
    run: &mut FoundRun,
    mut observer: Observer,
    mut has_quick: bool,
    if_unfinished: IfUnfinished,
    which: Which,
    sink: &mut dyn EventSink,
) -> Result<Model, JoinError> {
    let spec = &run.spec()?.clone();
    let takes_latest = if_unfinished == IfUnfinished::TakeLatest;
    let waits_for_end = if_unfinished == IfUnfinished::Wait;
    let mut wait = waits_for_end;
    let mut notes = WaitReporter::default();
    let model = loop {
        if let Some(complete) = observer.step().await? {
            break final_model(env, &observer, spec, which, &complete, sink);
        }
        let snapshot = observer.snapshot();
        let missing = missing(spec, &snapshot);
        let is_trained = missing.is_none();
        if wait {
            sink.gauge().on_training(observer.percent_done(spec, &snapshot));
        }
        // A download that has begun outlasts a gap.
        wait |= observer.report_downloads(sink) && is_trained;

        has_quick = has_quick || baseline_file(env, spec).is_some();
        if which == Which::Quick && has_quick {
            break Model::baseline_of(env, spec).map_err(JoinError::from);
        }
        if spec.baseline().is_some() && !has_quick && observer.elapsed() > ANNOUNCE_TIMEOUT {
            let is_coming = observer.is_quick_model_in_reach();
            let awaits_checks = !takes_latest && snapshot.open_checks > 0;
            match which {
                Which::Tuned if is_trained && !is_coming && !awaits_checks => {
                    break partial_model(env, &mut observer, spec, which, sink).await;
                }
                Which::Tuned => {}
                Which::Best if !(is_trained || takes_latest) => {}
                _ if is_coming || (waits_for_end && !env.requests().is_stopped(run.id)) => {
                    notes.update(sink, Some("waiting for the quick model".to_owned()));
                    continue;
                }
                Which::Best | Which::Quick => break Err(ModelError::NoQuickModel.into()),
            }
        }
        if observer.elapsed() > ANNOUNCE_TIMEOUT {
            match reason_to_wait(env, &snapshot, run) {
                Ok(message) => notes.update(sink, wait.then_some(message)),
                Err(error) => break Err(error),
            }
        }

        let is_tuning = which == Which::Best && spec.baseline().is_some() && !is_trained;
        if takes_latest && is_tuning && observer.elapsed() > ANNOUNCE_TIMEOUT {
            note(sink, "the tuning is not complete, so this is its quick model");
            break Model::baseline_of(env, spec).map_err(JoinError::from);
        }
        if takes_latest
            && !is_tuning
            && (has_quick || which == Which::Tuned || spec.baseline().is_none())
            && latest_step(&observer).is_some()
            && observer.elapsed() > LISTEN_TIME
        {
            break partial_model(env, &mut observer, spec, which, sink).await;
        }
        let is_stranded = snapshot.open_checks > 0 && !has_workers(&snapshot);
        if let Some(missing) = missing.or_else(|| is_stranded.then(|| UNSEALED.to_owned()))
            && !wait
            && observer.elapsed() > ANNOUNCE_TIMEOUT
        {
            break Err(JoinError::Unfinished(missing));
        }
    };
    add_scores(run, &mut observer, spec, wait && which == Which::Best && model.is_ok()).await;
    observer.leave().await;
    model
}

/// The last score is computed from the model, and so may come after it.
async fn add_scores(run: &mut FoundRun, observer: &mut Observer, spec: &Spec, awaits_last: bool) {
    let deadline = observer.elapsed() + SCORE_TIMEOUT;
    let is_expected = awaits_last && run.samples().is_some_and(|(_, test)| test > 0);
    loop {
        let Snapshot { scores, peers, .. } = observer.snapshot();
        for score in &scores {
            run.summary.apply(&eval_event(spec, score));
        }
        let is_coming = is_expected
            && run.summary.final_score(spec).is_none()
            && peers.iter().any(|peer| peer.role == Role::Worker);
        if !is_coming || observer.elapsed() >= deadline || observer.step().await.is_err() {
            return;
        }
    }
}

fn has_workers(snapshot: &Snapshot) -> bool {
    snapshot.peers.iter().any(|peer| peer.role == Role::Worker)
}

/// Says why the model has not come yet. Fails if the run was stopped.
fn reason_to_wait(env: &Env, snapshot: &Snapshot, run: &FoundRun) -> Result<String, JoinError> {
    let roles: Vec<Role> = snapshot.peers.iter().map(|peer| peer.role).collect();
    let label = run.label();
    let message = if has_workers(snapshot) {
        format!("waiting for the model of run {label}")
    } else if roles.contains(&Role::Paused) {
        format!("nobody is training run {label}, because its machines are paused; waiting for them")
    } else if env.requests().is_stopped(run.id) {
        return Err(JoinError::Unfinished(format!("run {label} was stopped; {STOPPED}")));
    } else {
        format!(
            "nobody is training run {label}, because its machines are gone; waiting for one to return"
        )
    };
    Ok(message)
}

/// Makes sure that the cache has the quick model of a tuning, if its spec names one.
pub(super) async fn fetch_baseline(
    env: &Env,
    spec: &Spec,
    network: &ffp2p_net::Config,
    patience: Patience,
    sink: &mut dyn EventSink,
) -> Result<(), JoinError> {
    let Some(baseline) = spec.baseline().filter(|baseline| !baseline.is_late) else {
        return Ok(());
    };
    let info = run_info(spec, network, None, None);
    let missing = missing_networks(env, &baseline.file);
    fetch_weights(env, &info, &missing, network, patience, sink).await;
    Ok(Model::baseline_of(env, spec).map(drop)?)
}

fn final_model(
    env: &Env,
    observer: &Observer,
    spec: &Spec,
    which: Which,
    complete: &[Checkpoint],
    sink: &mut dyn EventSink,
) -> Result<Model, JoinError> {
    if let Some(seal) = observer.seal() {
        Sealing::Sealed(Checks::of(&seal, &spec.run_plan())).tell(sink);
    }
    Ok(Model::assemble(
        env,
        spec,
        spec.network.steps,
        observer.snapshot().provenance,
        which,
        |shard| observer.store().get(&complete.get(usize::from(shard.0))?.blob.hash),
    )?)
}

/// The model of the latest step whose checkpoints can still be fetched.
async fn partial_model(
    env: &Env,
    observer: &mut Observer,
    spec: &Spec,
    which: Which,
    sink: &mut dyn EventSink,
) -> Result<Model, JoinError> {
    let deadline = observer.elapsed() + RETRY_TIME;
    while observer.elapsed() < deadline {
        let Snapshot { furthest, provenance, .. } = observer.snapshot();
        let Some(step) = furthest.first().map(|(checkpoint, _)| checkpoint.step) else { break };
        if let Some(mut found) = observer.gather(furthest).await? {
            let done = thousands(step);
            let steps = thousands(spec.network.steps);
            note(sink, format!("this is the model after step {done} of {steps}"));
            if step < spec.network.steps || observer.snapshot().open_checks > 0 {
                Sealing::Pending.tell(sink);
            }
            return Ok(Model::assemble(env, spec, step, provenance, which, |shard| {
                found.remove(&shard)
            })?);
        }

        // Wait for a newly announced step: its checkpoints will last the longest.
        let known = latest_step(observer);
        let until = observer.elapsed() + NEXT_STEP_TIMEOUT;
        while latest_step(observer) <= known && observer.elapsed() < until {
            if let Some(complete) = observer.step().await? {
                return final_model(env, observer, spec, which, &complete, sink);
            }
        }
    }
    Err(JoinError::Unfinished(GONE.to_owned()))
}

/// The latest step for which every shard has a checkpoint.
fn latest_step(observer: &Observer) -> Option<u64> {
    observer.snapshot().furthest.first().map(|(checkpoint, _)| checkpoint.step)
}

/// The error message, if the run is unfinished.
fn missing(spec: &Spec, snapshot: &Snapshot) -> Option<String> {
    let steps = spec.network.steps;
    let shards = &snapshot.shards;
    let is_open = shards.iter().any(|shard| shard.checkpoint.is_none_or(|(step, _)| step < steps));
    let done: Vec<u64> = shards.iter().map(|shard| shard.done).collect();
    is_open.then(|| format!("{}, and --wait waits for the end", unfinished_message(&done, steps)))
}

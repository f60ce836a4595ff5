//! Gets the model of a sweep's best run, or of the run that is named.

use ffp2p_net::Config;
use ffp2p_proto::Hash;
use tokio::time::sleep;

use super::{export_query::Query, lookout::TICK};
use crate::{
    env::Env,
    events::{
        EventSink, Note, Topic,
        notes::{WaitReporter, note},
    },
    model::Model,
    node::{
        FoundRun, JoinError,
        joining::model_fetching::IfUnfinished,
        sweep::{
            Member, Saved,
            looking::{fetch_plan, look},
        },
    },
    store::kept::{catalogue::Catalogue, choice::check_id_prefix},
};

/// The model of a sweep's best run. `live` is the sweep as it was found on the network.
pub(super) async fn best_of(
    env: &Env,
    network: &Config,
    (id, live): (Hash, Option<&FoundRun>),
    query: Query<'_>,
    sink: &mut dyn EventSink,
) -> Result<Model, JoinError> {
    let member = look(env, id, live, network).await?.ok_or_else(|| {
        JoinError::NoRun(format!(
            "no machine of sweep {} answers, and it is not kept here",
            id.short()
        ))
    })?;
    let has_best = || member.is_finished();
    if query.if_unfinished != IfUnfinished::TakeLatest {
        wait_until(&member, has_best, query, sink).await?;
    }

    let run = member.best().ok_or_else(|| {
        JoinError::Unfinished(
            "no run of the sweep has a model; `ffp2p compare` shows why".to_owned(),
        )
    })?;
    fetch(&member, run, "the best run", query, sink).await
}

/// The model of a sweep's run whose id begins as asked. `None` if no sweep has one, or if this machine keeps that run.
pub(super) async fn named_run(
    env: &Env,
    network: &Config,
    around: &[FoundRun],
    query: Query<'_>,
    sink: &mut dyn EventSink,
) -> Result<Option<Model>, JoinError> {
    let Some(prefix) = query.asked.filter(|asked| check_id_prefix(asked).is_ok()) else {
        return Ok(None);
    };
    let mut plans = Vec::new();
    for found in around.iter().filter(|found| found.sweep.is_some()) {
        plans.extend(fetch_plan(env, found, network).await.ok().map(|plan| (plan, Some(found))));
    }
    let saved = [true, false].into_iter().flat_map(|is_asked| Saved::all(env, is_asked));
    plans.extend(saved.filter_map(|saved| Some((saved.plan()?, None))));

    for (plan, live) in plans {
        let mut meant =
            plan.numbers().filter(|run| plan.run_id(*run).to_string().starts_with(prefix));
        let Some(run) = meant.next() else { continue };
        if meant.next().is_some() {
            return Err(JoinError::Several(format!(
                "several runs begin with {prefix}; type more digits"
            )));
        }
        let kept = Catalogue::of(env).state().run(plan.run_id(run));
        // Outside its sweep, the run may be in training too.
        let is_elsewhere = around.iter().any(|found| found.run_id() == plan.run_id(run));
        if is_elsewhere || kept.is_some_and(|kept| kept.is_complete()) {
            return Ok(None);
        }

        let Some(member) = look(env, plan.id(), live, network).await? else { continue };
        wait_until(
            &member,
            || member.comparison().runs[usize::from(run)].percent == 100,
            query,
            sink,
        )
        .await?;
        return fetch(&member, run, "run", query, sink).await.map(Some);
    }
    Ok(None)
}

/// Waits if the user has asked for that, and if there are members to wait for.
async fn wait_until(
    member: &Member,
    is_there: impl Fn() -> bool,
    query: Query<'_>,
    sink: &mut dyn EventSink,
) -> Result<(), JoinError> {
    let mut notes = WaitReporter::default();
    while !is_there() {
        let state = member.comparison().progress_in_words();
        if member.net().is_none() || member.is_closed() {
            return Err(JoinError::Unfinished(format!(
                "{state}, and nobody trains it; its command resumes it, and --now takes the best run so far"
            )));
        } else if query.if_unfinished != IfUnfinished::Wait {
            return Err(JoinError::Unfinished(format!(
                "{state}; --wait waits for the rest, and --now without --run takes the best run so far"
            )));
        }
        notes.update(sink, Some(format!("{state}; waiting for the rest")));
        sleep(TICK).await;
    }
    Ok(())
}

async fn fetch(
    member: &Member,
    run: u16,
    what: &str,
    query: Query<'_>,
    sink: &mut dyn EventSink,
) -> Result<Model, JoinError> {
    let comparison = member.comparison();
    let row = &comparison.runs[usize::from(run)];
    if row.reason.is_some() {
        return Err(JoinError::Input(format!(
            "{}; it has no model",
            row.in_words(comparison.metric)
        )));
    }
    (query.check)(member.plan().spec(run))?;
    let (model, sealing) = member.fetch_model(run, query.which).await?;
    let text =
        format!("{what} of sweep {}: {}", member.plan().name(), row.in_words(comparison.metric));
    note(sink, Note::new(format!("exporting {text}")).headline(Topic::Exporting, text));
    sealing.tell(sink);
    Ok(model)
}

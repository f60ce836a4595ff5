//! What `status` finds: the run that is meant, and what else goes on around it.

use std::collections::BTreeMap;

use ffp2p_net::Config;

use super::{
    jobs::{jobs_in_order, wait_in_words},
    lookout::Lookout,
    offers::{past_runs, refusals},
};
use crate::{
    data::listed_names,
    env::Env,
    events::report_parts::QueuedJob,
    node::{
        JoinError,
        description::preparation::Preparation,
        joining::{
            candidates::{Candidate, Candidates},
            discovery::{FoundRun, LISTEN_TIME},
            search::search,
        },
    },
    store::kept::catalogue::{Catalogue, SoloJob},
};

/// How many of the latest runs that no machine is in are shown.
const MAX_PAST: usize = 4;

/// The job that is meant.
#[derive(Debug)]
pub(crate) enum Subject {
    Run(Box<FoundRun>),
    Preparation(Preparation),
    Solo(SoloJob),
    /// No job is running. The text says what the search has found.
    Nothing(String),
}

#[derive(Debug)]
pub(crate) struct Overview {
    pub(crate) subject: Subject,
    pub(crate) idle_helpers: Vec<String>,
    /// Why helpers have declined the run, by their names.
    pub(crate) declined: BTreeMap<String, String>,
    pub(crate) stopped_runs: Vec<String>,
    /// The room's unfinished jobs, in their order.
    pub(crate) jobs: Vec<QueuedJob>,
    /// The idle and declining helpers and the other runs, in words.
    pub(crate) lines: Vec<String>,
}

pub(crate) async fn overview(
    env: &Env,
    network: &Config,
    asked: Option<&str>,
) -> Result<Overview, JoinError> {
    let lookout = Lookout::open(env, network).await?;
    let solo = Catalogue::of(env).solo_jobs(asked);
    let mut around = if solo.is_empty() {
        search(&lookout).await
    } else {
        lookout.listen(LISTEN_TIME, LISTEN_TIME).await
    };
    let mut all = Candidates::live(env, network, &around);
    all.add_past(past_runs(lookout.net()).await);
    all.add_recorded();
    all.narrow(asked);

    let mut others = latest_past_runs(&all);
    all.retain(is_live);
    others.splice(..0, all.iter().cloned());
    if all.iter().any(|run| run.is_working() && !run.facts.is_demonstration) {
        all.retain(|run| run.is_working() || run.is_own());
        if asked.is_none() {
            all.drop_queued();
        }
    }
    let chosen = all.select(asked);
    let declined = match &chosen {
        Ok(Some(Candidate { live: Some(run), .. })) => refusals(lookout.net(), run.id).await,
        _ => BTreeMap::new(),
    };
    let jobs = jobs_in_order(env, &lookout).await;
    lookout.close().await;
    let chosen = chosen?;

    others.retain(|run| chosen.as_ref().is_none_or(|chosen| chosen.network_id != run.network_id));
    // The catalogue has these too, as runs without a node.
    others.retain(|run| {
        is_live(run) || (!run.is_working() && solo.iter().all(|job| job.run() != run.run))
    });
    let mut lines = Vec::from_iter(jobs.iter().filter_map(wait_in_words));
    let waits = |run: &Candidate| {
        let id = run.run.map(|id| id.to_string());
        jobs.iter().any(|job| job.reason.is_some() && job.id == id && job.name == run.name)
    };
    lines.extend(others.iter().filter(|run| !waits(run)).map(|run| in_words(env, run)));

    let mut solo = solo.into_iter();
    let shared = chosen.and_then(|Candidate { live, preparation, .. }| {
        live.map(|run| Subject::Run(run.into())).or(preparation.map(Subject::Preparation))
    });
    let subject = if let Some(subject) = shared.or_else(|| solo.next().map(Subject::Solo)) {
        subject
    } else {
        let error = around.no_run(network, asked);
        let JoinError::NoRun(search) = error else { return Err(error) };
        around.mismatch = None;
        Subject::Nothing(search)
    };
    lines.extend(solo.map(|job| job.in_words()));
    let idle_helpers = around.idle.clone();

    // Helpers look idle until the run begins.
    if matches!(subject, Subject::Run(_)) {
        around.idle.retain(|name| !declined.contains_key(name));
        lines.extend(declined.iter().map(|(name, why)| format!("{name} has declined: {why}")));
        lines.extend(around.idle_in_words());
    }
    lines.extend(around.mismatch);
    let stopped = others.iter().filter(|run| run.stopped_at().is_some());
    let stopped_runs = stopped.filter_map(|run| Some(run.run?.to_string())).collect();
    Ok(Overview { subject, idle_helpers, declined, stopped_runs, jobs, lines })
}

/// The latest runs that no machine is in, and that the user may be looking for.
fn latest_past_runs(all: &Candidates<'_>) -> Vec<Candidate> {
    let latest = all.iter().filter_map(|run| run.facts.asked).max();
    let mut others: Vec<Candidate> = all
        .iter()
        .filter(|run| {
            let is_news = run.past.is_some()
                || run.stopped_at().is_some()
                || (run.is_own() && run.facts.asked == latest);
            !is_live(run) && is_news
        })
        .cloned()
        .collect();
    others.sort_by_key(|run| *run.facts.age_ms.start());
    others.truncate(MAX_PAST);
    others
}

fn is_live(run: &Candidate) -> bool {
    run.live.is_some() || run.preparation.is_some()
}

fn in_words(env: &Env, run: &Candidate) -> String {
    if let Some(preparation) = &run.preparation {
        return preparation.in_words();
    }
    let label = run.label();
    match (run.stopped_at(), &run.past) {
        (Some(100), _) => {
            format!("run {label} is complete, and was stopped: it is no longer served")
        }
        (Some(percent), _) => format!("run {label} was stopped at {percent} %"),
        _ if run.live.is_some() => format!("run {label} is here too; --run shows it"),
        (None, Some(past)) if run.is_offered() => format!(
            "run {label} is complete; `ffp2p export --run {}` fetches it from {}",
            past.run.short(),
            listed_names(&past.holders)
        ),
        _ if run.run.is_none() && !run.is_working() => {
            format!("{label} ended before its training began; type its command again")
        }
        _ if run.entry.iter().any(|entry| entry.is_finished(&Catalogue::of(env).state())) => {
            format!("run {label} is complete, and no node is in it")
        }
        _ => format!("run {label} is unfinished, and no node of it answers"),
    }
}

//! The table of `ffp2p runs` and `ffp2p status`.

use ffp2p_proto::Hash;

use super::Table;
use crate::{
    env::Env,
    model::report::quality::Quality,
    node::{description::preparation::Preparation, joining::discovery::FoundRun},
    store::{
        KeptRun,
        kept::{
            catalogue::{Catalogue, SoloJob},
            listing::{age, steps},
            requests::is_stopped,
            summary::Summary,
        },
    },
    text::duration,
};

#[derive(Debug)]
pub(crate) struct RunRow {
    /// The run id; `None` before the training.
    pub(crate) id: Option<Hash>,
    pub(crate) name: Option<String>,
    pub(crate) state: &'static str,
    pub(crate) percent_done: u64,
    pub(crate) quality: Option<Quality>,
    pub(crate) machines: usize,
    pub(crate) age_seconds: Option<u64>,
}

impl RunRow {
    pub(crate) fn from_live(run: &FoundRun) -> Self {
        Self {
            id: Some(run.run_id()),
            name: run.name(),
            state: if run.is_complete() { "complete" } else { "training" },
            percent_done: run.percent().unwrap_or(0),
            quality: run.summary.quality(),
            machines: run.workers().into(),
            age_seconds: Some(run.ages.oldest.as_secs()),
        }
    }

    pub(crate) fn from_preparation(job: &Preparation) -> Self {
        Self {
            id: None,
            name: job.name.clone(),
            state: if job.is_prediction() { "predicting" } else { "preparing" },
            percent_done: job.percent.into(),
            quality: None,
            machines: 1 + job.helpers.len(),
            age_seconds: job.age_seconds,
        }
    }

    pub(crate) fn from_solo(job: &SoloJob) -> Self {
        let env = Env::process();
        let kept = job.run().and_then(|id| Catalogue::of(env).state().run(id));
        Self {
            id: job.run(),
            name: job.state.name.clone(),
            state: if job.run().is_some() { "training" } else { "preparing" },
            percent_done: job.state.percent,
            quality: kept.and_then(|kept| Summary::of(env, &kept).quality()),
            machines: 1,
            age_seconds: Some(job.age_seconds()),
        }
    }

    pub(crate) fn from_kept(run: &KeptRun) -> Self {
        let summary = Summary::of(Env::process(), run);
        let facts = summary.facts(None);
        Self {
            id: Some(run.id()),
            name: facts.name,
            state: match (run.is_complete(), is_stopped(run)) {
                _ if run.in_use => "in use",
                (true, true) => "withdrawn",
                (true, false) => "complete",
                (false, true) => "stopped",
                (false, false) => "unfinished",
            },
            percent_done: steps(run).saturating_mul(100) / run.spec.network.steps.max(1),
            quality: summary.quality(),
            machines: facts.machines.len(),
            age_seconds: age(run),
        }
    }
}

pub(crate) fn run_table(runs: impl IntoIterator<Item = RunRow>) -> Table {
    let mut table =
        Table::new(["ID", "NAME", "STATE", "PROGRESS", "ACCURACY", "MACHINES", "AGE"], "PROGRESS");
    for run in runs {
        table.push([
            run.id.map_or_else(|| "-".to_owned(), |id| id.short()),
            run.name.unwrap_or_else(|| "-".to_owned()),
            run.state.to_owned(),
            format!("{} %", run.percent_done),
            run.quality.map_or_else(|| "-".to_owned(), |quality| quality.main_metric()),
            run.machines.to_string(),
            run.age_seconds.map_or_else(|| "-".to_owned(), |age| duration(age as f64)),
        ]);
    }
    table
}

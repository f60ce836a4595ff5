//! The facts that tell runs apart in a list: name, machines, classes, seed, objective and accuracy.
//!
//! Rule: a summary is only displayed. A run never depends on it.

use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::{
    data::listed_names,
    env::Env,
    events::{Event, EventSink, Note, log_file, report_parts::RunFacts},
    ff::MetricValues,
    model::{
        outputs_in_words,
        report::quality::{EpochScore, Quality},
    },
    spec::Spec,
    store::{KeptRun, StateDir},
    system::naming::host_name,
};

const MAX_MACHINES: usize = 64;

/// The largest log that is read in place of a missing summary.
const MAX_LOG_BYTES: u64 = 16 << 20;

const WRITE_EVERY: Duration = Duration::from_secs(10);

/// The facts about a run that its spec does not hold.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Summary {
    pub(crate) name: Option<String>,
    machines: Vec<String>,
    /// The latest epoch that was scored, and its accuracy.
    score: Option<(u64, f64)>,
    /// The latest epoch and its metrics, where labels or a number are learnt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    metrics: Option<(u64, MetricValues)>,
    /// The test samples behind the latest score; unknown up to version 0.5.0.
    samples: Option<u32>,
}

impl Summary {
    pub(crate) fn stored(runs: &StateDir, id: &str) -> Option<Self> {
        let mut summary: Self = serde_json::from_slice(&runs.summary(id)?).ok()?;
        summary.name.take_if(|name| !ffp2p_net::is_node_name(name));
        Some(summary)
    }

    /// The summary of a run in the user's folder.
    pub(crate) fn of(env: &Env, run: &KeptRun) -> Self {
        if let Ok(runs) = StateDir::of(env)
            && let Some(stored) = Self::stored(&runs, &run.id().to_string())
        {
            return stored;
        }

        let mut summary = Self::default();
        if let Some(log) = run.log()
            && log.metadata().is_ok_and(|found| found.len() <= MAX_LOG_BYTES)
            && let Err(error) = log_file::read(&log, |event, _, _| summary.apply(event))
        {
            tracing::debug!(%error, "a run is listed without its accuracy");
        }
        summary
    }

    pub(crate) fn apply(&mut self, event: &Event) {
        if let Event::Ready { peer, name, .. } | Event::Peer { peer, name, .. } = event {
            if peer.is_empty() {
                self.add_machine(&host_name());
            } else if name != peer {
                self.add_machine(name);
            }
        } else if let Some(EpochScore { epoch, samples, quality }) = EpochScore::of_event(event)
            && self.epoch().is_none_or(|latest| epoch >= latest)
        {
            match quality {
                Quality::Accuracy(accuracy) => self.score = Some((epoch, accuracy)),
                Quality::Metrics(values) => self.metrics = Some((epoch, values)),
            }
            self.samples = Some(samples);
        }
    }

    /// The latest epoch that was scored.
    fn epoch(&self) -> Option<u64> {
        self.score.map(|(epoch, _)| epoch).or(self.metrics.as_ref().map(|(epoch, _)| *epoch))
    }

    pub(crate) fn quality(&self) -> Option<Quality> {
        match self.score {
            Some((_, accuracy)) => Some(Quality::Accuracy(accuracy)),
            None => self.metrics.clone().map(|(_, values)| Quality::Metrics(values)),
        }
    }

    /// Drops the key digits that distinguish duplicate names.
    pub(crate) fn add_machine(&mut self, name: &str) {
        let name = name.split_once(" (").map_or(name, |(name, _)| name).to_owned();
        if self.machines.len() < MAX_MACHINES && !self.machines.contains(&name) {
            self.machines.push(name);
        }
    }

    /// The score after the last epoch, and its number of samples.
    pub(crate) fn final_score(&self, spec: &Spec) -> Option<(Quality, u32)> {
        if self.epoch() == Some(spec.epochs) { self.quality().zip(self.samples) } else { None }
    }

    pub(crate) fn in_words(&self, spec: &Spec) -> String {
        let network = &spec.network;
        let objective = json!(spec.network.objective);
        let outputs = outputs_in_words(spec.target(), &spec.form.names(network.classes));
        let objective = objective.as_str().unwrap_or_default();
        let mut text = format!("{outputs}; objective {objective}, seed {}", network.seed);
        if let Some((epoch, quality)) = self.epoch().zip(self.quality()) {
            text += &format!("; {} after epoch {epoch}", quality.precisely());
        }
        if !self.machines.is_empty() {
            text += &format!("; on {}", listed_names(&self.machines));
        }
        text
    }

    pub(crate) fn facts(&self, spec: Option<&Spec>) -> RunFacts {
        RunFacts {
            name: self.name.clone(),
            machines: self.machines.clone(),
            classes: spec.map(|spec| spec.form.names(spec.network.classes)),
            objective: spec.map(|spec| spec.network.objective),
            seed: spec.map(|spec| spec.network.seed),
            epoch: self.epoch(),
            metrics: self.metrics.clone().map(|(_, values)| values),
            accuracy: self.score.map(|(_, accuracy)| accuracy),
        }
    }
}

/// A sink that also keeps the summary in the run's folder.
pub(crate) struct SummaryWriter {
    sink: Box<dyn EventSink>,
    runs: StateDir,
    run: Option<String>,
    summary: Summary,
    written: Summary,
    due: Instant,
}

impl SummaryWriter {
    pub(crate) fn new(sink: Box<dyn EventSink>, runs: StateDir) -> Self {
        let (summary, written) = Default::default();
        Self { sink, runs, run: None, summary, written, due: Instant::now() }
    }

    fn write(&mut self) {
        let Some(run) = &self.run else { return };
        if self.summary == self.written {
            return;
        }

        if let Err(error) = self.runs.note_summary(run, json!(self.summary).to_string().as_bytes())
        {
            tracing::debug!(%error, "the summary of the run is not kept");
        }
        (self.written, self.due) = (self.summary.clone(), Instant::now() + WRITE_EVERY);
    }
}

impl EventSink for SummaryWriter {
    fn on_run_name(&mut self, name: &str) {
        self.summary.name = Some(name.to_owned());
        self.sink.on_run_name(name);
    }

    fn take_note(&mut self, note: Note) {
        self.sink.take_note(note);
    }

    fn on_event(&mut self, event: &Event) {
        if let Event::Ready { run, .. } = event
            && self.run.replace(run.clone()).is_none()
        {
            let before = Summary::stored(&self.runs, run).unwrap_or_default();
            self.summary = Summary { name: self.summary.name.take().or(before.name), ..before };
        }
        self.summary.apply(event);
        if matches!(event, Event::Done { .. } | Event::Stopped(_)) || Instant::now() >= self.due {
            self.write();
        }
        self.sink.on_event(event);
    }
}

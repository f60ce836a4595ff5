//! The work of all trainers: jobs that begin, are lost or are done, and a record of their steps.
//!
//! A job takes time, and only the first training of a cell's step counts as progress.

use std::collections::BTreeSet;

use crate::fake::shell::{reads_of, undone};
use crate::sim::events::Event;
use crate::sim::machine::node::Node;
use crate::sim::machine::scorer::Background;
use crate::sim::mathematics;
use crate::sim::mathematics::reference::recompute;
use crate::sim::stage::Stage;
use crate::{Checkpoint, Hash, Input, Output, Recomputed, SCORE_PARTS, Scope, ShardId};

/// A chapter takes this many times as long next to training as alone.
const AUDIT_SHARE: u64 = 3;

#[derive(Debug, Default)]
pub(crate) struct Training {
    /// Cells' steps that were done by any node.
    cells: BTreeSet<(ShardId, u64)>,
    /// Machines that trained any.
    busy: BTreeSet<usize>,
    /// Steps trained, the repeated ones included.
    trained: u64,
}

#[derive(Debug)]
pub(crate) struct JobDone {
    pub(crate) inputs: Vec<Input>,
    /// The shard that made a step that no node had done before.
    pub(crate) progress: Option<ShardId>,
}

impl Training {
    /// Different steps that were done.
    pub(crate) fn steps(&self) -> u64 {
        self.cells.len() as u64
    }

    pub(crate) fn trained(&self) -> u64 {
        self.trained
    }

    pub(crate) fn busy(&self) -> usize {
        self.busy.len()
    }

    /// Finishes a node's current job, or reschedules it if it was delayed.
    pub(crate) fn job_done(
        &mut self,
        stage: &mut Stage,
        node: usize,
    ) -> Result<Option<JobDone>, String> {
        if let Some(us) = stage.nodes[node].trainer.delayed() {
            stage.events.push(stage.now().after_us(us), Event::JobDone { node });
            return Ok(None);
        }
        let Node { trainer, store, id, .. } = &mut stage.nodes[node];
        let finished =
            trainer.finish(&stage.facts.plan, store).map_err(|rule| format!("{id}: {rule}"))?;
        begin_job(stage, node);
        if let Some((record, answer)) = stage.facts.made.as_mut().zip(finished.answer.as_ref()) {
            record.note(answer);
        }
        if let Some(Input::Trained { shard, step, checkpoint: Some(_), .. }) = finished.answer {
            stage.facts.makers.entry((shard, step)).or_default().insert(stage.nodes[node].id);
        }
        let mut progress = None;
        if let Some((shard, step)) = finished.cell {
            self.trained += 1;
            self.busy.insert(stage.nodes[node].machine);
            progress = self.cells.insert((shard, step)).then_some(shard);
        }
        let inputs = finished.answer.into_iter().chain(finished.speed).collect();
        Ok(Some(JobDone { inputs, progress }))
    }
}

/// Queues a job, unless one of its inputs turns out to be lost.
pub(crate) fn begin(stage: &mut Stage, node: usize, job: Output) {
    if !loses_input(stage, node, &job) && stage.nodes[node].trainer.push(job) {
        begin_job(stage, node);
    }
}

fn begin_job(stage: &mut Stage, node: usize) {
    if let Some(us) = stage.nodes[node].trainer.begin(&stage.facts.plan) {
        stage.events.push(stage.now().after_us(us), Event::JobDone { node });
    }
}

/// Starts a score, unless a checkpoint is forged or lost. Returns any immediate answer.
pub(crate) fn score(
    stage: &mut Stage,
    node: usize,
    epoch: u64,
    part: Option<u8>,
    checkpoints: Vec<Hash>,
) -> Result<Option<Input>, String> {
    let step = stage.facts.plan.epoch_end(epoch);
    let is_forged = refuse_forged(stage, node, step, &checkpoints);
    let job = Output::Evaluate { epoch, part, checkpoints };
    if is_forged {
        if let Some(answer) = undone(&job, None) {
            stage.push_input(node, answer);
        }
        return Ok(None);
    }
    if loses_input(stage, node, &job) {
        return Ok(None);
    }
    let parts = part.map_or(1, |_| SCORE_PARTS.into());
    if stage.nodes[node].trainer.score(job, parts) { score_on(stage, node) } else { Ok(None) }
}

/// Scores for one time slice; returns the score when it is done.
pub(crate) fn score_on(stage: &mut Stage, node: usize) -> Result<Option<Input>, String> {
    let Node { trainer, state, .. } = &mut stage.nodes[node];
    if let Some(us) = trainer.score_on(state.check_yields_to_training()) {
        stage.events.push(stage.now().after_us(us), Event::ScoringSlice { node });
        return Ok(None);
    }
    let (job, continues) = stage.nodes[node].trainer.scorer().take();
    if continues {
        stage.events.push(stage.now(), Event::ScoringSlice { node });
    }

    if let Some(Background::Check(answer)) = job {
        stage.events.push(stage.now(), answer);
        return Ok(None);
    }
    let Some(Background::Score(job)) = job else { return Ok(None) };
    let Output::Evaluate { epoch, checkpoints, .. } = &*job else { return Ok(None) };
    let Node { store, id, .. } = &stage.nodes[node];
    let read = store.read(checkpoints).map_err(|rule| format!("{id}: {rule}"))?;
    Ok(read
        .map(|read| Input::Evaluated(mathematics::score(*epoch, &read), Vec::new()))
        .or_else(|| undone(&job, None)))
}

/// Does a check, alongside training.
pub(crate) fn check(
    stage: &mut Stage,
    node: usize,
    number: u64,
    scope: Scope,
    starts: &[Checkpoint],
) -> Result<(), String> {
    let plan = &stage.facts.plan;
    let Node { store, id, machine, .. } = &stage.nodes[node];
    let mathematics = stage.scenario.mathematics_of(*machine);
    let what = &stage.scenario.machines[*machine];
    let hashes = Vec::from_iter(starts.iter().map(|start| start.blob.hash));
    let read = store.read(&hashes).map_err(|rule| format!("{id}: {rule}"))?;
    let starts = read.map(|read| Vec::from_iter(starts.iter().copied().zip(read)));
    // Like a real node, it cannot decode the state of another step.
    let starts = starts.filter(|starts| {
        starts.iter().all(|(start, bytes)| mathematics.is_state(start.shard, start.step, bytes))
    });
    let Some(starts) = starts else {
        stage.push_input(node, Input::Checked { number, made: None });
        return Ok(());
    };

    let mut results = recompute(plan, &*mathematics, scope, &starts);
    if what.checks_wrongly {
        for (_, _, hash) in &mut results {
            *hash = Hash::of(&[hash.0, id.0].concat());
        }
    }
    let made = Some(Recomputed { results, knows_answer: true });
    let answer = Event::Input { node, input: Box::new(Input::Checked { number, made }) };
    if !stage.is_predicted() {
        let ms = AUDIT_SHARE * scope.work(plan) / what.speed.max(1);
        stage.events.push(stage.now().after(1 + ms), answer);
    } else if stage.nodes[node].trainer.check(plan, scope, answer) {
        stage.events.push(stage.now(), Event::ScoringSlice { node });
    }
    Ok(())
}

/// Reports a model's forged checkpoints as unusable. Returns whether there were any.
pub(crate) fn refuse_forged(
    stage: &mut Stage,
    node: usize,
    step: u64,
    checkpoints: &[Hash],
) -> bool {
    let mut has_forged = false;
    for (shard, hash) in stage.facts.plan.model_shards().zip(checkpoints) {
        if stage.facts.junk.contains(hash) {
            stage.push_input(node, Input::Unusable { shard, step });
            has_forged = true;
        }
    }
    has_forged
}

/// Draws whether an input of a job is lost, and if so fails the job.
fn loses_input(stage: &mut Stage, node: usize, job: &Output) -> bool {
    let lost = reads_of(job).into_iter().find(|_| stage.draws_loss());
    let Some((hash, undone)) = lost.zip(undone(job, None)) else { return false };
    stage.lose(node, hash);
    stage.push_input(node, undone);
    true
}

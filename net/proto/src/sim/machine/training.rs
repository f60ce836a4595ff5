//! The work of all trainers: jobs that begin, are lost or are done, and a record of their steps.
//!
//! A job takes time, and only the first training of a cell's step counts as progress.

use std::collections::BTreeSet;
use std::rc::Rc;

use crate::fake::shell::{reads_of, undone};
use crate::sim::events::Event;
use crate::sim::machine::node::Node;
use crate::sim::machine::scorer::Background;
use crate::sim::mathematics;
use crate::sim::mathematics::reference::recompute_chapter;
use crate::sim::stage::Stage;
use crate::{Hash, Input, Output, Recomputed, SCORE_PARTS, ShardId};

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
    checkpoints: Vec<Hash>,
) -> Result<Option<Input>, String> {
    let step = stage.facts.plan.epoch_end(epoch);
    let is_forged = refuse_forged(stage, node, step, &checkpoints);
    let job = Output::Evaluate { epoch, checkpoints };
    if is_forged {
        if let Some(answer) = undone(&job, None) {
            stage.push_input(node, answer);
        }
        return Ok(None);
    }
    if loses_input(stage, node, &job) {
        return Ok(None);
    }
    let parts = stage.facts.plan.score_part(epoch).map_or(1, |_| SCORE_PARTS);
    if stage.nodes[node].trainer.score(job, parts) { score_on(stage, node) } else { Ok(None) }
}

/// Scores for one time slice; returns the score when it is done.
pub(crate) fn score_on(stage: &mut Stage, node: usize) -> Result<Option<Input>, String> {
    let Node { trainer, state, .. } = &mut stage.nodes[node];
    if let Some(us) = trainer.score_on(state.audit_yields_to_training()) {
        stage.events.push(stage.now().after_us(us), Event::ScoringSlice { node });
        return Ok(None);
    }
    let (job, continues) = stage.nodes[node].trainer.end_background();
    if continues {
        stage.events.push(stage.now(), Event::ScoringSlice { node });
    }

    if let Some(Background::Audit(answer)) = job {
        stage.events.push(stage.now(), answer);
        return Ok(None);
    }
    let Some(Background::Score(job)) = job else { return Ok(None) };
    let Output::Evaluate { epoch, checkpoints } = &*job else { return Ok(None) };
    let Node { store, id, .. } = &stage.nodes[node];
    let read = store.read(checkpoints).map_err(|rule| format!("{id}: {rule}"))?;
    Ok(read
        .map(|read| Input::Evaluated(mathematics::score(*epoch, &read)))
        .or_else(|| undone(&job, None)))
}

/// Recomputes the lowest `layers` layers of a chapter, alongside training.
pub(crate) fn audit(
    stage: &mut Stage,
    node: usize,
    chapter: u64,
    layers: usize,
    starts: &[Hash],
) -> Result<(), String> {
    let mut plan = stage.facts.plan.clone();
    plan.layers.truncate(layers);
    let plan = &plan;
    let mathematics = Rc::clone(&stage.scenario.mathematics);

    let Node { store, id, .. } = &stage.nodes[node];
    let read = store.read(starts).map_err(|rule| format!("{id}: {rule}"))?;
    let own = stage.nodes[node].state.own_branches().into_iter().flat_map(|(_, changes)| changes);
    store.read(&own.collect::<Vec<_>>()).map_err(|rule| format!("{id}: own branch: {rule}"))?;
    // Like a real node, it cannot decode the state of another step.
    let start = plan.chapter_start(chapter);
    let read = read.filter(|read| {
        plan.model_shards()
            .zip(read)
            .all(|(shard, state)| mathematics.is_state(shard, start, state))
    });
    let Some(read) = read else {
        stage.push_input(node, Input::Audited { chapter, made: None });
        return Ok(());
    };

    let starts = if read.is_empty() {
        plan.model_shards().map(|shard| mathematics.initial(shard)).collect()
    } else {
        read.into_iter().map(<[u8]>::to_vec).collect()
    };
    let speed = stage.scenario.machines[stage.nodes[node].machine].speed.max(1);
    let state = &stage.nodes[node].state;
    let only = state.audited_branch();
    let (mut ends, mut changes) = recompute_chapter(plan, &*mathematics, chapter, starts);
    if let Some(branch) = only {
        changes = changes.chunks(ends.len()).nth(branch.into()).unwrap_or_default().to_vec();
        ends.clear();
    }
    let answer = Event::Audited { node, chapter, made: (ends, changes) };

    let own = state.own_branches();
    let mut branches = Vec::from_iter(0..plan.branches_of(chapter));
    branches.retain(|branch| match only {
        Some(only) => *branch == only,
        None => own.iter().all(|(own_branch, _)| own_branch != branch),
    });
    let steps: u64 =
        branches.iter().map(|branch| plan.branch_steps(chapter, *branch).count() as u64).sum();

    if !stage.is_predicted() {
        let steps = if only.is_some() { steps } else { plan.chapter_steps };
        let work = plan.step_cost() * steps;
        stage.events.push(stage.now().after(1 + AUDIT_SHARE * work / speed), answer);
        return Ok(());
    }
    if stage.nodes[node].trainer.audit(plan, steps, branches.len() as u64, answer) {
        stage.events.push(stage.now(), Event::ScoringSlice { node });
    }
    Ok(())
}

/// Stores an audit's results, and returns its answer.
pub(crate) fn audited(
    stage: &mut Stage,
    node: usize,
    chapter: u64,
    (ends, changes): (Vec<Vec<u8>>, Vec<Hash>),
) -> Input {
    let Node { trainer, store, .. } = &mut stage.nodes[node];
    let ends = ends.into_iter().map(|bytes| {
        let blob = trainer.name(&bytes);
        store.insert(blob.hash, bytes);
        blob
    });
    let made = Recomputed { ends: ends.collect(), changes };
    Input::Audited { chapter, made: Some(made) }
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

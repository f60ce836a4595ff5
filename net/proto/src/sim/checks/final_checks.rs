//! The checks and findings about a whole world, once it is done or stuck.

use std::collections::BTreeMap;
use std::fmt::Write;

use crate::sim::machine::node::Node;
use crate::sim::report::Trained;
use crate::sim::stage::Stage;
use crate::{Audits, Hash};

/// Checkpoints of one shard that a node may hold when all is done: the last one, and those of the
/// epochs that still wait to be scored.
const LAST_BLOBS_PER_SHARD: usize = 9;

/// Whether every node that was asked to leave has ended and every other one has the model and the
/// last score.
pub(crate) fn is_settled(stage: &Stage) -> bool {
    let goes = stage.scenario.config.exit_when_done;
    honest(stage)
        .filter(|node| node.alive)
        .all(|node| !goes && node.leaving.is_none() && has_all(stage, node))
}

/// All nodes that there ever were, except the liars.
pub(crate) fn honest(stage: &Stage) -> impl Iterator<Item = &Node> {
    stage.nodes.iter().filter(|node| !stage.facts.liars.contains(&node.id))
}

/// Whether a node has the model and the last epoch's score.
fn has_all(stage: &Stage, node: &Node) -> bool {
    let is_model = node.complete.as_ref().is_some_and(|found| stage.facts.is_model(found));
    is_model && node.scores.contains_key(&stage.facts.plan.epochs())
}

/// Checks that a finishing node was asked to leave or to exit when done.
pub(crate) fn may_finish(stage: &Stage, node: usize) -> Result<(), String> {
    if stage.nodes[node].leaving.is_none() && !stage.scenario.config.exit_when_done {
        return Err("a node finished that nobody asked to".to_owned());
    }
    Ok(())
}

/// Checks that the nodes that are left, and those that ended because the run was done, have the
/// right model and no more blobs than they need.
pub(crate) fn check(stage: &Stage) -> Result<(), String> {
    let model = model(stage);
    let most = LAST_BLOBS_PER_SHARD * stage.facts.plan.shard_count();
    for node in honest(stage) {
        let must = (node.alive && node.leaving.is_none()) || node.is_done;
        if must && node.complete != model {
            return Err(format!("{} does not have the model", node.id));
        }
        let kept = node.store.len();
        if kept > most {
            return Err(format!("{} still has {kept} blobs, not {most}", node.id));
        }
    }
    Ok(())
}

/// The model of the nodes that are left: the sequential run's, where there is one.
pub(crate) fn model(stage: &Stage) -> Option<Vec<Hash>> {
    let stay = honest(stage).filter(|node| node.alive && node.leaving.is_none());
    let model = stay
        .chain(honest(stage).filter(|node| node.is_done))
        .find_map(|node| node.complete.clone());
    model.filter(|found| stage.facts.is_model(found))
}

/// The machine that trained each cell. The records of live nodes override those of stopped ones.
pub(crate) fn ledger(stage: &Stage) -> Vec<Trained> {
    let (alive, ended): (Vec<&Node>, Vec<&Node>) = honest(stage).partition(|node| node.alive);
    let mut trainers = BTreeMap::new();
    for node in ended.iter().chain(&alive) {
        for span in node.state.snapshot().provenance {
            let cells = (span.first..=span.last).map(|chapter| (span.shard, chapter));
            trainers.extend(cells.zip(std::iter::repeat(span.by)));
        }
    }
    trainers
        .into_iter()
        .filter_map(|((shard, chapter), by)| {
            Some((shard, chapter, stage.nodes[stage.nodes.number(by)?].machine))
        })
        .collect()
}

/// Epochs of which any node ever knew the score.
pub(crate) fn scored(stage: &Stage) -> u64 {
    let epochs = 1..=stage.facts.plan.epochs();
    epochs.filter(|epoch| stage.nodes.iter().any(|node| node.scores.contains_key(epoch))).count()
        as u64
}

/// The audits of each honest node.
pub(crate) fn audits(stage: &Stage) -> impl Iterator<Item = Audits> {
    honest(stage).map(|node| node.state.snapshot().peers[0].audits)
}

/// Leases that were given, over all shards.
pub(crate) fn terms(stage: &Stage) -> u64 {
    let known = stage.nodes.iter().map(|node| {
        let shards = node.state.snapshot().shards;
        shards.iter().filter_map(|shard| shard.owner).map(|(_, term)| term.0).sum()
    });
    known.max().unwrap_or(0)
}

/// The progress of `done` out of `steps` steps and the state of every node, in words.
pub(crate) fn situation(stage: &Stage, done: u64, steps: u64) -> String {
    let scored = scored(stage);
    let epochs = stage.facts.plan.epochs();
    let mut text = format!("{done} of {steps} steps done, {scored} of {epochs} epochs scored");
    for node in stage.nodes.living() {
        let shards = node.state.snapshot().shards;
        let done: Vec<String> = shards.iter().map(|shard| shard.done.to_string()).collect();
        let own = shards.iter().filter(|shard| shard.owner.is_some_and(|(id, _)| id == node.id));
        let own: Vec<String> = own.map(|shard| shard.shard.to_string()).collect();
        // Writing to a string cannot fail.
        let _ = write!(
            text,
            "; m{} {}{}: done {}, owns {}, complete {}",
            node.machine,
            node.id,
            if node.leaving.is_some() { " leaving" } else { "" },
            done.join(" "),
            own.join(" "),
            node.complete.is_some(),
        );
    }
    text
}

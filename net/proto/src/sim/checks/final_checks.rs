//! The checks once a healed world is done.

use crate::Hash;
use crate::known::trust::corrections::MAX_CORRECTIONS;
use crate::sim::machine::node::Node;
use crate::sim::stage::Stage;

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
    let evidence = if stage.scenario.has_cheats() { MAX_CORRECTIONS } else { 0 };
    let most = (LAST_BLOBS_PER_SHARD + evidence) * stage.facts.plan.shard_count();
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

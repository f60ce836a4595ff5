//! Findings about a whole world, from the views of its nodes.

use std::collections::BTreeMap;
use std::fmt::Write;

use crate::Audits;
use crate::sim::checks::final_checks::honest;
use crate::sim::machine::node::Node;
use crate::sim::report::Trained;
use crate::sim::stage::Stage;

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

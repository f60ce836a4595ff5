//! Assembles a model from checkpoints on disk.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use ffp2p_proto::{Checkpoint, NodeId, ShardId, Span};

use super::{KeptError, choice::choose_run};
use crate::{
    env::Env,
    events::checks::{Checks, Sealing},
    model::{Model, ModelError, Which},
    spec::{Spec, checkpoint::NO_NODE},
    store::{Disk, StoreError, quick_model, read_blob, seal::StoredSeal},
};

/// The requested run, or the only one, and its stores. `dir` is a store, or a folder of stores as written by
/// `up --store`.
pub(crate) fn run_in_store(
    dir: &Path,
    asked: Option<&str>,
) -> Result<(Spec, Vec<PathBuf>), KeptError> {
    let stores = Disk::stores(dir);
    let mut runs = BTreeMap::new();
    for store in &stores {
        runs.extend(Disk::runs(store)?.into_iter().map(|spec| (spec.run_id(), spec)));
    }
    let runs: Vec<_> = runs.into_iter().collect();
    let (_, spec) = choose_run(runs, |(id, _)| (id.to_string(), None), asked)?;
    Ok((spec, stores))
}

/// Tries at a store whose training replaces the checkpoints while they are read.
const MAX_TRIES: usize = 20;

pub(crate) const UNSEALED: &str = "the run is trained, but not all its checks are done; the command that started it finishes them, and --now exports the model unchecked";

/// Assembles the final model, or with `now` the latest complete step. One replica of each shard is read.
pub(crate) fn assemble(
    env: &Env,
    spec: &Spec,
    stores: &[PathBuf],
    now: bool,
    which: Which,
) -> Result<(Model, Sealing), KeptError> {
    for store in stores {
        quick_model::restore(env, store, spec);
    }
    let has_quick = spec.baseline().is_some();
    if has_quick && which == Which::Quick {
        return Ok((Model::baseline_of(env, spec)?, Sealing::Unknown));
    }

    let mut found = assemble_once(env, spec, stores, now, which);
    for _ in 1..MAX_TRIES {
        if !now || !matches!(found, Err(KeptError::Model(ModelError::Missing { .. }))) {
            break;
        }
        found = if has_quick && which == Which::Best {
            Ok((Model::baseline_of(env, spec)?, Sealing::Unknown))
        } else {
            assemble_once(env, spec, stores, now, which)
        };
    }
    found
}

fn assemble_once(
    env: &Env,
    spec: &Spec,
    stores: &[PathBuf],
    now: bool,
    which: Which,
) -> Result<(Model, Sealing), KeptError> {
    let plan = spec.run_plan();
    let seal = StoredSeal::of(spec, stores);
    let mut is_pending = false;
    let mut copies = BTreeMap::<_, Vec<_>>::new();
    for store in stores {
        let (listed, knows_makers) = match Disk::listed(store, spec) {
            Err(StoreError::InUse(_)) if now => (Disk::listed_while_in_use(store, spec), false),
            listed => (listed?, true),
        };
        for (checkpoint, blobs) in listed {
            let is_admitted = if knows_makers {
                seal.admits(&checkpoint)
            } else {
                seal.admits_blob(checkpoint.blob.hash)
            };
            let is_unsealed = checkpoint.step == plan.steps && !is_admitted;
            is_pending |= is_unsealed;
            if is_unsealed && (seal.model().is_some() || !now) {
                continue;
            }
            copies
                .entry((checkpoint.step, checkpoint.shard))
                .or_default()
                .push((checkpoint, blobs));
        }
    }
    let read_shard = |shard: ShardId, step: u64| {
        let mut copies = copies.get(&(step, shard))?.iter();
        copies.find_map(|(checkpoint, blobs)| {
            read_blob(blobs, checkpoint.blob.hash, checkpoint.blob.size).ok()?
        })
    };

    let mut steps = copies.keys().rev().filter(|(_, shard)| shard.0 == 0).map(|(step, _)| *step);
    let complete = steps.find_map(|step| {
        let shards = plan.model_shards().map(|shard| Some((shard, read_shard(shard, step)?)));
        Some((step, shards.collect::<Option<BTreeMap<_, _>>>()?))
    });
    let (step, mut blobs) = complete.unwrap_or((spec.network.steps, BTreeMap::new()));
    if is_pending && !now && (step < plan.steps || blobs.is_empty()) {
        return Err(KeptError::Unfinished(UNSEALED.to_owned()));
    }
    if step < spec.network.steps && !now {
        return Err(KeptError::Unfinished(unfinished_message(&[step], spec.network.steps)));
    }

    // The map removes replicas. Checkpoints of `train` name no node.
    let mut trained: BTreeMap<(ShardId, u64), NodeId> = BTreeMap::new();
    for (Checkpoint { shard, step, by, .. }, _) in copies.values().flatten() {
        if *by != NO_NODE && plan.model_shards().any(|of_model| of_model == *shard) {
            trained.insert((*shard, plan.chapter_ending(*step)), *by);
        }
    }
    let provenance = trained
        .into_iter()
        .map(|((shard, chapter), by)| Span { shard, first: chapter, last: chapter, by })
        .collect();

    // If no step is complete, the error must name the shard that is really missing.
    let model = Model::assemble(env, spec, step, provenance, which, |shard| {
        blobs.remove(&shard).or_else(|| read_shard(shard, step))
    })?;
    let sealing = match seal.model() {
        Some(sealed) if step == plan.steps => Sealing::Sealed(Checks::of(&sealed.seal, &plan)),
        _ if step < plan.steps || (is_pending && now) => Sealing::Pending,
        _ => Sealing::Absent,
    };
    Ok((model, sealing))
}

/// `done` has the steps of each shard.
pub(crate) fn unfinished_message(done: &[u64], steps: u64) -> String {
    let sum: u128 = done.iter().map(|done| u128::from(*done)).sum();
    let percent = (100 * sum).checked_div(u128::from(steps) * done.len() as u128).unwrap_or(0);
    format!("the run is {} % done; --now exports the model as it is", percent.min(99))
}

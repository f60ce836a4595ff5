//! A run's checkpoints as members hand them on: with their origin, and with the ledger of their checks.

use std::collections::BTreeSet;

use bytes::Bytes;
use ffp2p_net::ReceiptKey;
use ffp2p_proto::{
    BlobRef, Checkpoint, Hash, Page, RunPlan, Seal,
    requests::MachineKey,
    sweep::{DONE, Held},
};
use serde::{Deserialize, Serialize};

use super::outcome::Curve;
use crate::{
    env::Env,
    model::{Model, ModelError, Which},
    node::trainer::hashed,
    spec::Spec,
    store::ledger::MAX_LEDGER_BYTES,
};

/// The most checkpoints in a set: two for each shard, and the tables of adaptive negatives.
const MAX_CHECKPOINTS: usize = 4096;

/// A ledger as a blob, because that of a long run outgrows an answer.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct LedgerBlob {
    pub(super) blob: BlobRef,
    /// Empty until it is fetched.
    #[serde(skip)]
    pub(super) bytes: Bytes,
}

impl LedgerBlob {
    pub(super) fn of(ledger: &Page) -> Self {
        let (blob, bytes) = hashed(serde_json::json!(ledger).to_string());
        Self { blob, bytes }
    }
}

/// A run's checkpoints at one step, without their bytes, and what is known of their origin.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Parcel {
    /// An unfinished set may also have earlier ones, from which the next machine checks its last chapter.
    pub(super) checkpoints: Vec<Checkpoint>,
    /// `None` if `train` or an earlier version has stored the set.
    pub(super) ledger: Option<LedgerBlob>,
    /// The digest of the checkpoints after the first chapter.
    pub(super) first: Option<Hash>,
    pub(super) sources: Vec<MachineKey>,
    pub(super) curve: Curve,
}

impl Parcel {
    pub(super) fn ledger(&self) -> Option<Page> {
        serde_json::from_slice(&self.ledger.as_ref()?.bytes).ok()
    }

    /// The seal of its model, if that holds.
    pub(super) fn seal(&self, plan: &RunPlan) -> Option<Seal> {
        let ends = self.model(plan).iter().map(|end| end.blob.hash).collect();
        let seal = Seal::new(ends, self.ledger().filter(|_| self.step(plan) == plan.steps)?);
        seal.holds(plan, &seal.ends, &ReceiptKey::default()).then_some(seal)
    }

    /// Whether it is a model with open checks.
    pub(super) fn lacks_seal(&self, plan: &RunPlan) -> bool {
        self.ledger.is_some() && self.step(plan) == plan.steps && self.seal(plan).is_none()
    }

    pub(super) fn ledger_bytes(&self, hash: &Hash) -> Option<&Bytes> {
        self.ledger.as_ref().filter(|it| it.blob.hash == *hash).map(|it| &it.bytes)
    }

    /// A full list loses its oldest machine.
    pub(super) fn add_source(&mut self, machine: MachineKey) {
        self.sources.retain(|source| *source != machine);
        if self.sources.len() >= MAX_SOURCES {
            self.sources.remove(0);
        }
        self.sources.push(machine);
    }

    pub(super) fn is_foreign_to(&self, machine: MachineKey) -> bool {
        self.sources.iter().any(|source| *source != machine)
    }

    /// The checkpoints of the model's shards, at the furthest step that has them all.
    fn model(&self, plan: &RunPlan) -> Vec<Checkpoint> {
        let steps = BTreeSet::from_iter(self.checkpoints.iter().map(|checkpoint| checkpoint.step));
        let complete = steps.into_iter().rev().find_map(|step| {
            let find =
                |shard| self.checkpoints.iter().find(|it| (it.shard, it.step) == (shard, step));
            plan.model_shards().map(|shard| find(shard).copied()).collect::<Option<_>>()
        });
        complete.unwrap_or_default()
    }

    pub(super) fn step(&self, plan: &RunPlan) -> u64 {
        self.model(plan).first().map_or(0, |checkpoint| checkpoint.step)
    }

    pub(super) fn digest(&self, plan: &RunPlan) -> Hash {
        Hash::of(&Vec::from_iter(self.model(plan).iter().flat_map(|it| it.blob.hash.0)))
    }

    pub(super) fn held(&self, plan: &RunPlan) -> Held {
        let permille = permille(self.step(plan), plan.steps);
        Held { permille, digest: self.digest(plan), sources: self.sources.clone() }
    }

    /// Whether an untrusted parcel is no larger than a set of this run.
    pub(super) fn fits(&self, plan: &RunPlan) -> bool {
        let tables = plan.feedback_lag().map_or(0, |lag| lag as usize + 1);
        let count = plan.model_shards().count();
        self.checkpoints.len() <= MAX_CHECKPOINTS.min(2 * (count + tables))
            && self.ledger.as_ref().is_none_or(|ledger| ledger.blob.size <= MAX_LEDGER_BYTES)
            && self.checkpoints.iter().all(|it| it.blob.size <= plan.most_bytes)
            && (1..=plan.steps).contains(&self.step(plan))
            && self.sources.len() <= MAX_SOURCES
    }
}

/// The most machines that a set names as its origin.
const MAX_SOURCES: usize = 64;

/// Only the last step gives [`DONE`], and only none gives 0.
pub(super) fn permille(step: u64, steps: u64) -> u16 {
    let exact = u128::from(step.min(steps)) * u128::from(DONE) / u128::from(steps.max(1));
    (exact as u16).max(u16::from(step > 0))
}

/// A parcel with the bytes of its checkpoints, in their order.
#[derive(Clone, Debug, Default)]
pub(super) struct Set {
    pub(super) parcel: Parcel,
    pub(super) blobs: Vec<Bytes>,
}

impl Set {
    pub(super) fn new(checkpoints: Vec<(Checkpoint, Bytes)>, origin: &Parcel) -> Self {
        let (checkpoints, blobs) = checkpoints.into_iter().unzip();
        Self { parcel: Parcel { checkpoints, ..origin.clone() }, blobs }
    }

    pub(super) fn checkpoints(&self) -> Vec<(Checkpoint, Bytes)> {
        self.parcel.checkpoints.iter().copied().zip(self.blobs.iter().cloned()).collect()
    }

    pub(super) fn assemble(
        &self,
        env: &Env,
        spec: &Spec,
        which: Which,
    ) -> Result<Model, ModelError> {
        let steps = spec.network.steps;
        Model::assemble(env, spec, steps, Vec::new(), which, |shard| {
            let mut checkpoints = self.parcel.checkpoints.iter();
            let end = checkpoints.find(|it| (it.shard, it.step) == (shard, steps))?;
            self.blob(&end.blob.hash).cloned()
        })
    }

    pub(super) fn blob(&self, hash: &Hash) -> Option<&Bytes> {
        self.blobs.get(self.parcel.checkpoints.iter().position(|it| it.blob.hash == *hash)?)
    }
}

//! Resumes the sweeps of version 0.8, whose specs list their training samples and so have other ids than today's.

use std::collections::BTreeMap;

use ffp2p_proto::Hash;

use crate::{
    data::{ColumnFacts, SplitRecord},
    env::Env,
    node::sweep::Saved,
    spec::Spec,
};

/// The specs of such sweeps that this machine has asked for, by their [`key`].
pub(crate) struct EarlierSweeps(BTreeMap<Hash, Spec>);

impl EarlierSweeps {
    pub(crate) fn find(env: &Env) -> Self {
        let mut specs = BTreeMap::new();
        for plan in Saved::all(env, true).iter().filter_map(Saved::plan) {
            for run in plan
                .runs()
                .iter()
                .filter(|run| run.spec.split_record().is_some_and(SplitRecord::has_samples))
            {
                specs.insert(key(&run.spec), run.spec.clone());
            }
        }
        Self(specs)
    }

    /// Replaces a fresh spec by that of the same run in such a sweep, if there is one.
    pub(crate) fn restore(&self, fresh: &mut Spec) {
        if let Some(earlier) = self.0.get(&key(fresh)) {
            fresh.clone_from(earlier);
        }
    }
}

/// The id of a spec without what only one of the versions records, and no checkpoint depends on.
fn key(spec: &Spec) -> Hash {
    let mut plain = spec.clone().without_samples();
    plain.edit(|details| {
        details.columns = ColumnFacts::default();
        details.domain = None;
        details.answers_as_scored = false;
    });
    plain.run_id()
}

//! The search for a flag with which more machines help.

use crate::{
    ff::Delta,
    spec::{BRANCHES, Run, Spec, SpecBuilder},
};

/// A change that adds parallel work, or saves traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    LongerChapters,
    MoreBranches,
    MoreLag,
    MoreShards,
    SmallerDeltas,
}

impl Change {
    pub(crate) const ALL: [Self; 5] = [
        Self::LongerChapters,
        Self::MoreBranches,
        Self::MoreLag,
        Self::MoreShards,
        Self::SmallerDeltas,
    ];

    fn settings(self, spec @ Spec { network, .. }: &Spec) -> SpecBuilder {
        let plain = Spec::builder();
        match self {
            Self::LongerChapters => plain.chapter_steps(network.steps_per_epoch),
            Self::MoreBranches => plain.branches(network.branches.saturating_mul(2).max(BRANCHES)),
            Self::MoreShards => plain.shards(2 * network.shards_per_layer),
            Self::MoreLag => {
                let lag = spec.extensions().extra_lag.unwrap_or(0);
                plain.extra_lag(lag + network.depth() as u16)
            }
            Self::SmallerDeltas => plain.delta(Delta::U4),
        }
    }
}

/// The changes that give another valid run with a `gain`, in their order, each with its flag and that gain.
pub(crate) fn helpful_changes<T>(
    run: &Run,
    changes: &[Change],
    gain: impl Fn(&Run) -> Option<T>,
) -> impl Iterator<Item = (Change, String, T)> {
    changes.iter().filter_map(move |&change| {
        let settings = change.settings(&run.spec);
        let flag = settings.to_flags().join(" ");
        let changed = run.with(settings).filter(|changed| changed.spec != run.spec)?;
        Some((change, flag, gain(&changed)?))
    })
}

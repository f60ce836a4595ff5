//! How a set is to be split, and what is recorded of that.
//!
//! Rule: a new spec has a record only [without its samples](SplitRecord::without_samples).

use serde::{Deserialize, Serialize};

use super::seen::SeenSamples;
use crate::{
    source::{choices::SplitRule, reading::Reading},
    split::Fingerprint,
};

/// What becomes of would-be test samples that a model has seen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Overlap {
    /// They are trained on, or dropped from a test split of the set's own.
    #[default]
    Avoid,
    /// They stay, with a warning.
    Report,
    /// They and their groups are left out of the set.
    LeaveOut,
    /// So are the samples that it may have seen, unless no others remain.
    LeaveOutDoubtful,
}

/// How a set is to be split.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SplitPlan {
    /// How the test samples are chosen.
    pub rule: SplitRule,
    /// Whether the set gets no [`SplitRecord`], so that its runs have the ids of version 0.5.0.
    pub is_unrecorded: bool,
    /// The samples of the model that is continued or evaluated.
    pub seen: Option<SeenSamples>,
    /// What becomes of them.
    pub overlap: Overlap,
}

impl SplitPlan {
    /// The plan of a stored model whose spec has no record of its split.
    pub const UNRECORDED: Self =
        Self { rule: SplitRule::Ranked, is_unrecorded: true, seen: None, overlap: Overlap::Report };

    /// For a run that starts from a model with these samples, if any.
    pub fn new(rule: SplitRule, seen: Option<SeenSamples>) -> Self {
        let overlap = if rule == SplitRule::Stable { Overlap::Avoid } else { Overlap::Report };
        Self { rule, is_unrecorded: false, seen, overlap }
    }
}

/// What makes a run's split again from its files, and what its model has seen.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SplitRecord {
    pub(super) rule: SplitRule,
    /// Unless it is the default. A text survives JSON exactly.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) share: Option<String>,
    /// The samples of the models that the run continues.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) inherited: Option<SeenSamples>,
    /// Its further training samples; unknown for arrays and private data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) trained: Option<SeenSamples>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) may_leak: bool,
}

impl SplitRecord {
    pub(crate) fn with_share(self, share: f64) -> Self {
        Self { share: (share != Reading::default().share()).then(|| share.to_string()), ..self }
    }

    /// Sets [`SplitRecord::may_leak`].
    #[must_use]
    pub fn with_leak(self, may_leak: bool) -> Self {
        Self { may_leak, ..self }
    }

    /// The part that others may see: how the samples were split, and whether the run continues a model.
    ///
    /// Even the digest of a test split, or the end of a truncated list, could confirm a guess at one sample.
    #[must_use]
    pub fn without_samples(&self) -> Self {
        Self {
            rule: self.rule,
            share: self.share.clone(),
            inherited: self.inherited.as_ref().map(|_| SeenSamples::unknown()),
            trained: None,
            may_leak: self.may_leak,
        }
    }

    /// Whether it has more than [`SplitRecord::without_samples`] leaves.
    pub fn has_samples(&self) -> bool {
        *self != self.without_samples()
    }

    /// Undoes [`SplitRecord::without_samples`], given the `whole` record.
    #[must_use]
    pub fn with_samples_of(self, whole: Self) -> Self {
        Self { inherited: whole.inherited, trained: whole.trained, ..self }
    }

    /// The part on which the machines of a federated run agree, whatever their samples and records are.
    #[must_use]
    pub fn shared_part(self) -> Self {
        Self { share: None, may_leak: false, ..self.without_samples() }
    }

    /// The plan that gives the same split of the same files.
    pub fn plan(&self) -> SplitPlan {
        SplitPlan::new(self.rule, self.inherited.clone())
    }

    /// The run's `--test-share`, unless that is the default.
    pub fn share(&self) -> Option<f64> {
        self.share.as_ref()?.parse().ok()
    }

    /// Whether the initial model may have been trained on some of the test samples.
    pub fn may_leak(&self) -> bool {
        self.may_leak
    }

    /// For each of the run's samples, whether its initial model has learnt it. `None` if the records cannot tell.
    pub(crate) fn learnt_before(&self, samples: &[Fingerprint]) -> Option<Vec<bool>> {
        let seen = self.inherited.as_ref()?.in_scheme(self.trained.as_ref()?.scheme());
        seen.is_complete().then(|| samples.iter().map(|sample| seen.lists(*sample)).collect())
    }

    /// The samples of the run and of all that it continues.
    pub fn seen(&self) -> SeenSamples {
        let own = self.trained.clone().unwrap_or_else(SeenSamples::unknown);
        self.inherited.iter().fold(own, SeenSamples::after)
    }
}

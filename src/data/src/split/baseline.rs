//! The quick model that a tuning has to beat, and the training photos that are held out to decide that.

use serde::{Deserialize, Serialize};

use crate::{backbone_id::BackboneId, label::Label};

/// A quick model, as the spec of a tuning records it.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Baseline {
    /// Its file. It is cached and handed to peers as pretrained weights are.
    pub file: BackboneId,
    /// The networks whose features it reads. Peers hand them on too, because it may be the result.
    pub backbone: BackboneId,
    /// The numbers of the held-out photos, in ascending order, and their labels.
    pub held_out: Vec<u32>,
    pub labels: Vec<Label>,
    /// For each, the error of a quick model that was trained without them, from 0 to 255.
    pub errors: Vec<u8>,
    /// How many of them that model got right.
    pub correct: usize,
    /// If set, it stays the result only if it leads by more than this many right answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub margin: Option<usize>,
    /// If set, `file` has the inputs of its fit. The three fields above are then empty, and come with the model.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_late: bool,
    /// If set, the result is a weighted mean of both models, and not one of them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_averaged: bool,
}

impl Baseline {
    /// Whether an untrusted record is well formed.
    pub fn is_sound(&self, classes: usize) -> bool {
        let count = self.held_out.len();
        count > 0
            && self.file.is_sound()
            && self.backbone.is_sound()
            && self.held_out.is_sorted_by(|a, b| a < b)
            && self.labels.len() == count
            && self.errors.len() == if self.is_late { 0 } else { count }
            && self.labels.iter().all(|label| usize::from(*label) < classes)
    }
}

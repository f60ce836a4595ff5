//! The score of each training, so that a user sees whether a change has helped.

use std::fs;

use ffp2p_files::atomic_file;
use serde::{Deserialize, Serialize};

use crate::project::folder::Project;

const FILE: &str = "history.json";

/// A further entry replaces the oldest.
const MAX_TRAININGS: usize = 50;

/// The review of one model.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct PastScore {
    /// The hash of the model.
    pub(crate) model: String,
    /// The photos that it got right, and all that were judged.
    pub(crate) right: usize,
    pub(crate) of: usize,
}

impl PastScore {
    pub(crate) fn percent(&self) -> f64 {
        100.0 * self.right as f64 / self.of.max(1) as f64
    }
}

impl Project {
    /// The oldest first.
    pub(crate) fn history(&self) -> Vec<PastScore> {
        serde_json::from_slice(&fs::read(self.path().join(FILE)).unwrap_or_default())
            .unwrap_or_default()
    }

    pub(super) fn add_to_history(&self, score: PastScore) {
        let mut all = self.history();
        all.pop_if(|last| last.model == score.model);
        all.push(score);
        let kept = &all[all.len().saturating_sub(MAX_TRAININGS)..];
        let json = serde_json::json!(kept).to_string();
        if let Err(error) = atomic_file::replace(&self.path().join(FILE), json.as_bytes()) {
            tracing::warn!(%error, "the score of this training is not kept");
        }
    }
}

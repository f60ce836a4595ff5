//! Who holds the files of the quick model's fit.

use crate::known::Known;
use crate::{BlobRef, FitFiles, NodeId, Piece};

/// The largest size of the fit's inputs, and of its result.
pub const MAX_FIT_BYTES: u64 = 256 << 20;

impl FitFiles {
    /// These files, except any that are too large.
    pub(crate) fn bounded(self) -> Self {
        let is_small = |blob: &BlobRef| blob.size <= MAX_FIT_BYTES;
        let result = self.result.filter(is_small);
        let is_computed = self.is_computed && result.is_some();
        Self { inputs: self.inputs.filter(is_small), result, is_computed }
    }

    /// Whether the holder of these files can end the run without help.
    pub(crate) fn suffice(self) -> bool {
        self.inputs.or(self.result).is_some()
    }
}

impl Known {
    pub(crate) fn fit_files_of(&self, id: NodeId) -> FitFiles {
        if id == self.me() {
            return self.own().fit.files;
        }
        self.members().get(id).map(|member| member.fit).unwrap_or_default()
    }

    pub(crate) fn is_fitting(&self, id: NodeId) -> bool {
        if id == self.me() {
            return self.own().fit.is_computing;
        }
        self.members().get(id).is_some_and(|member| member.works_on(Piece::Fit))
    }
}

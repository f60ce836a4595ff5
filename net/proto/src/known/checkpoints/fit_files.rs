//! Who holds the files of the quick model's fit.
//!
//! A heartbeat cannot get another field, so it lists them as checkpoints of a shard that no run has.

use crate::known::Known;
use crate::message::Piece;
use crate::{BlobRef, Checkpoint, Heartbeat, NodeId};

/// The largest size of the fit's inputs, and of its result.
pub const MAX_FIT_BYTES: u64 = 256 << 20;

// The steps under which a heartbeat lists the files.
const INPUTS: u64 = 0;
const ADOPTED: u64 = 1;
const COMPUTED: u64 = 2;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct FitFiles {
    pub(crate) inputs: Option<BlobRef>,
    pub(crate) result: Option<BlobRef>,
    /// Whether the holder has computed the result itself.
    pub(crate) is_computed: bool,
}

impl FitFiles {
    pub(crate) fn from_heartbeat(heartbeat: &Heartbeat) -> Self {
        let find = |step| {
            let entry = heartbeat
                .held
                .iter()
                .find(|held| (held.shard, held.step) == (Heartbeat::FIT_SHARD, step));
            entry.map(|held| held.blob).filter(|blob| blob.size <= MAX_FIT_BYTES)
        };
        let computed = find(COMPUTED);
        Self {
            inputs: find(INPUTS),
            result: computed.or(find(ADOPTED)),
            is_computed: computed.is_some(),
        }
    }

    pub(crate) fn listed(self, by: NodeId) -> impl Iterator<Item = Checkpoint> {
        let result = if self.is_computed { COMPUTED } else { ADOPTED };
        [(INPUTS, self.inputs), (result, self.result)].into_iter().filter_map(
            move |(step, blob)| {
                Some(Checkpoint {
                    shard: Heartbeat::FIT_SHARD,
                    step,
                    blob: blob?,
                    by,
                    loss_micro: 0,
                    basis: 0,
                    from: 0,
                })
            },
        )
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

//! Names of earlier versions. Programs that use them still compile; this package does not use them.

use crate::{id::ShardId, plan::uniform::Plan};

/// A ratio of training time to the time for scores and audits.
#[deprecated(note = "side work gets idle time, and a peer steps aside for a long piece")]
pub const TRAINING_PARTS: u64 = 8;

impl Plan {
    /// The earlier name of [`Plan::can_refresh`].
    #[deprecated(note = "use `can_refresh`")]
    pub fn can_hand_on(&self, shard: ShardId, done: u64, step: u64) -> bool {
        self.can_refresh(shard, done, step)
    }
}

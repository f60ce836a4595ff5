//! Tracks the checkpoints on disk, and handles store failures.
//!
//! If a store named by the user fails, the node stops. If the default store fails, it continues in memory.

use ffp2p_proto::Checkpoint;

use crate::store::{Disk, Durability, StoreError};

#[derive(Debug)]
pub(super) struct Persistence {
    /// The store's path, for display; `None` after a failure.
    folder: Option<String>,
    /// The step of each shard's latest stored checkpoint.
    kept: Vec<u64>,
    durability: Durability,
    /// The failure of a store that was required.
    failure: Option<StoreError>,
}

impl Persistence {
    pub(super) fn new(disk: Option<&Disk>, durability: Durability, shards: usize) -> Self {
        let folder = disk.map(|disk| disk.store().display().to_string());
        Self { folder, kept: vec![0; shards], durability, failure: None }
    }

    /// Records a checkpoint that is stored or queued for writing.
    pub(super) fn record_saved(&mut self, checkpoint: &Checkpoint) {
        if self.folder.is_some()
            && let Some(step) = self.kept.get_mut(usize::from(checkpoint.shard.0))
        {
            *step = checkpoint.step.max(*step);
        }
    }

    /// Records a write failure. Returns the message for the user.
    pub(super) fn on_failure(&mut self, error: StoreError) -> String {
        self.folder = None;
        if self.durability == Durability::Required {
            let message = format!("{error}; this node hands over its shards and stops");
            self.failure = Some(error);
            message
        } else {
            format!("{error}; from here on this node keeps its work in memory only")
        }
    }

    /// Whether the node has to stop.
    pub(super) fn has_failed(&self) -> bool {
        self.failure.is_some()
    }

    pub(super) fn take_failure(&mut self) -> Option<StoreError> {
        self.failure.take()
    }

    pub(super) fn kept(&self) -> &[u64] {
        &self.kept
    }

    pub(super) fn folder(&self) -> Option<&str> {
        self.folder.as_deref()
    }

    /// The store, if the user named it.
    pub(super) fn named_folder(&self) -> Option<&str> {
        if self.durability == Durability::Required { self.folder() } else { None }
    }

    /// Whether the default store was wanted but is unavailable.
    pub(super) fn is_missing(&self) -> bool {
        self.folder.is_none() && self.durability == Durability::BestEffort
    }
}

#[cfg(test)]
mod tests {
    use ffp2p_proto::ShardId;

    use super::*;
    use crate::store::disk_tests::checkpoint;

    fn persistence(durability: Durability) -> Persistence {
        let folder = Some("store".to_owned());
        Persistence { folder, kept: vec![0; 2], durability, failure: None }
    }

    #[test]
    fn only_a_named_store_makes_a_failure_fatal() {
        let mut named = persistence(Durability::Required);
        assert_eq!(named.named_folder(), Some("store"));
        assert!(named.on_failure(StoreError::Full(1)).contains("hands over"));
        assert!(named.has_failed() && named.take_failure().is_some() && !named.is_missing());
        let mut default = persistence(Durability::BestEffort);
        assert_eq!((default.named_folder(), default.is_missing()), (None, false));
        assert!(default.on_failure(StoreError::Full(1)).contains("in memory only"));
        assert!(!default.has_failed() && default.is_missing());
    }

    #[test]
    fn the_furthest_checkpoint_counts() {
        let mut persistence = persistence(Durability::Required);
        for (shard, step) in [(1, 8), (1, 4), (7, 9)] {
            let shard = ShardId(shard);
            persistence.record_saved(&Checkpoint { shard, ..checkpoint(step, &"bytes".into()) });
        }
        assert_eq!(persistence.kept(), [0, 8]);
    }
}

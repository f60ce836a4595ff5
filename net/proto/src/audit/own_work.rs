//! This peer's own branches in a chapter that it checks. Training them again would prove nothing about others.
//!
//! An audit skips the own branches, except with `--audit all` or after any mismatch.
//!
//! Rule: a change counts only if it was trained here, from the starts of the audit.

use std::collections::BTreeMap;

use super::starts::Starts;
use crate::known::Known;
use crate::outbox::Outbox;
use crate::{Change, Hash, ShardId};

/// The changes by branch and shard. They are held, because the merge would drop them.
#[derive(Debug, Default)]
pub(super) struct OwnWork(BTreeMap<(u16, ShardId), Change>);

impl OwnWork {
    pub(super) fn gather(&mut self, chapter: u64, known: &Known, out: &mut Outbox) {
        for branch in 0..known.plan().branches_of(chapter) {
            for shard in known.plan().model_shards() {
                let Some(entry) = known.changes().at(chapter, shard, Some(branch)) else {
                    continue;
                };
                if entry.announcer == known.me() && entry.holders.contains(&known.me()) {
                    self.0.entry((branch, shard)).or_insert_with(|| {
                        out.hold(entry.change.blob.hash);
                        entry.change
                    });
                }
            }
        }
    }

    /// The branches that are complete in the lowest `shards` shards.
    pub(super) fn branches(&self, shards: usize, starts: &Starts) -> Vec<(u16, Vec<Hash>)> {
        let branches = self.0.keys().filter(|(_, shard)| *shard == ShardId(0));
        branches
            .filter_map(|&(branch, _)| {
                let hashes = (0..shards as u16).map(ShardId).map(|shard| {
                    let change = self.0.get(&(branch, shard))?;
                    (change.from == starts.digest(shard)).then_some(change.blob.hash)
                });
                Some((branch, hashes.collect::<Option<_>>()?))
            })
            .collect()
    }

    pub(super) fn lost(&mut self, hash: Hash, out: &mut Outbox) {
        let before = self.0.len();
        self.0.retain(|_, change| change.blob.hash != hash);
        out.release_all(std::iter::repeat_n(hash, before - self.0.len()));
    }

    pub(super) fn release(self, out: &mut Outbox) {
        out.release_all(self.0.into_values().map(|change| change.blob.hash));
    }
}

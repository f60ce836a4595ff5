//! Saves the checkpoints of a local training run in the background.
//!
//! Rule: the previous set is deleted only after the next is complete, so a crash leaves a full set.
//! Training never waits for the disk: while a write is running, only the newest set is queued.

use std::{
    collections::BTreeSet,
    sync::mpsc::{Receiver, sync_channel},
};

use bytes::Bytes;
use ffp2p_proto::{Checkpoint, Hash};

use crate::{
    spec::Spec,
    store::{Disk, StoreError, Writer, seal::StoredSeal},
};

#[derive(Debug)]
pub(crate) struct Checkpointer {
    writer: Writer,
    failures: Receiver<StoreError>,
    folder: String,
    /// The blobs on disk once the queue has drained.
    kept: BTreeSet<Hash>,
    /// The newest set, waiting for the writer.
    pending: Option<Vec<(Checkpoint, Bytes)>>,
}

impl Checkpointer {
    /// Starts the writer, and also returns the stored checkpoints.
    pub(crate) fn open(
        disk: Disk,
        spec: &Spec,
    ) -> Result<(Self, Vec<(Checkpoint, Bytes)>), StoreError> {
        let stored = disk.checkpoints()?;
        if !StoredSeal::of(spec, &[disk.store()])
            .lets_resume(stored.iter().map(|(checkpoint, _)| checkpoint))
        {
            return Err(StoreError::Unsealed(disk.store().to_owned()));
        }
        let kept: BTreeSet<Hash> =
            stored.iter().map(|(checkpoint, _)| checkpoint.blob.hash).collect();
        let folder = disk.store().display().to_string();
        // The writer fails at most once.
        let (sender, failures) = sync_channel(1);
        let writer = Writer::start(disk, kept.clone(), move |error| drop(sender.try_send(error)));
        Ok((Self { writer, failures, folder, kept, pending: None }, stored))
    }

    /// The store's path, for display.
    pub(crate) fn folder(&self) -> &str {
        &self.folder
    }

    /// Queues these checkpoints to replace the stored ones. An error comes from an earlier write,
    /// and is final.
    pub(crate) fn keep(&mut self, checkpoints: Vec<(Checkpoint, Bytes)>) -> Result<(), StoreError> {
        self.pending = Some(checkpoints);
        if self.writer.is_busy() { Ok(()) } else { self.write_pending() }
    }

    fn write_pending(&mut self) -> Result<(), StoreError> {
        let Some(checkpoints) = self.pending.take() else { return Ok(()) };
        self.flush()?;
        let next = checkpoints.iter().map(|(checkpoint, _)| checkpoint.blob.hash).collect();
        let old = std::mem::replace(&mut self.kept, next);
        for (checkpoint, bytes) in checkpoints {
            self.writer.keep(checkpoint, bytes);
        }
        for hash in old.difference(&self.kept) {
            self.writer.forget(*hash);
        }
        Ok(())
    }

    /// Waits until everything is on disk.
    fn flush(&self) -> Result<(), StoreError> {
        self.writer.flush();
        if self.writer.is_closed() {
            // The thread reports its error as it exits.
            self.writer.close()?;
        }
        self.failures.try_recv().map_or(Ok(()), Err)
    }

    /// Writes the pending set and joins the writer thread.
    pub(crate) fn close(&mut self) -> Result<(), StoreError> {
        self.write_pending()?;
        let closed = self.writer.close();
        self.failures.try_recv().map_or(closed, Err)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::disk_tests::{checkpoint, spec};

    fn set(step: u64) -> Vec<(Checkpoint, Bytes)> {
        let bytes = Bytes::from(format!("after {step} steps"));
        vec![(checkpoint(step, &bytes), bytes)]
    }

    #[test]
    fn the_last_set_is_kept_and_no_other() {
        let folder = tempfile::tempdir().unwrap();
        let open =
            || Checkpointer::open(Disk::open(folder.path(), &spec()).unwrap(), &spec()).unwrap();
        let (mut checkpointer, stored) = open();
        assert!(stored.is_empty());
        for step in [4, 8, 12] {
            checkpointer.keep(set(step)).unwrap();
        }
        checkpointer.close().unwrap();
        drop(checkpointer);
        let (mut checkpointer, stored) = open();
        assert_eq!(stored, set(12));
        // Restored checkpoints are replaced as well.
        checkpointer.keep(set(16)).unwrap();
        checkpointer.close().unwrap();
        drop(checkpointer);
        assert_eq!(open().1, set(16));
    }

    #[test]
    fn a_failure_is_reported() {
        let folder = tempfile::tempdir().unwrap();
        let (mut checkpointer, _) =
            Checkpointer::open(Disk::open(folder.path(), &spec()).unwrap(), &spec()).unwrap();
        std::fs::remove_dir_all(folder.path()).unwrap();
        checkpointer.keep(set(4)).unwrap();
        checkpointer.close().unwrap_err();
    }
}

//! The file that is being downloaded. Its verified pieces are served to peers at once.

mod blocks;
#[cfg(test)]
mod tests;

use std::{io, sync::atomic::AtomicBool};

use bytes::Bytes;
use ffp2p_net::BlobSource;
use ffp2p_proto::{
    BlobRef, Hash,
    transfer::{BLOCK, PIECE, Schedule},
};
use parking_lot::Mutex;
use tokio::sync::Notify;

pub(super) use self::blocks::BlockIndexes;
use super::{manifest_pages::page, spool::Spool};

/// Tells whether these are the bytes of the piece with this number.
pub(super) type Verifier<'a> = &'a (dyn Fn(usize, &[u8]) -> bool + Sync);

#[derive(Debug)]
pub(super) struct Unfinished {
    pub(super) file: Hash,
    pub(super) index: Bytes,
    /// Whether the index is a manifest.
    pub(super) is_set: bool,
    pub(super) image_width: Option<usize>,
    pub(super) spool: Spool,
    pub(super) schedule: Schedule,
    pub(super) blocks: BlockIndexes,
}

impl Unfinished {
    pub(super) fn read_piece(&mut self, number: usize) -> io::Result<Vec<u8>> {
        self.spool.read(number as u64 * PIECE, self.schedule.piece_len(number))
    }

    /// Asks for these bytes of one piece, and for what verifies them. Returns whether the bytes are here.
    pub(super) fn prioritize(&mut self, offset: u64, len: u64) -> bool {
        if !self.schedule.is_verified(offset, len) {
            self.blocks.want((offset / PIECE) as usize);
        }
        self.schedule.prioritize(offset, len)
    }

    /// The same bytes, once they are verified.
    pub(super) fn read_early(&mut self, offset: u64, len: u64) -> io::Result<Option<Vec<u8>>> {
        if self.schedule.is_verified(offset, len) {
            return self.spool.read(offset, len).map(Some);
        }
        if !self.prioritize(offset, len) {
            return Ok(None);
        }
        let piece = (offset / PIECE) as usize;
        let piece_start = offset - offset % PIECE;
        let piece_len = self.schedule.piece_len(piece);
        let start = offset - offset % BLOCK;
        let end = (offset + len).next_multiple_of(BLOCK).min(piece_start + piece_len);
        let bytes = self.spool.read(start, end - start)?;
        match self.blocks.verify(piece, (offset % PIECE / BLOCK) as usize, &bytes) {
            Some(true) => {
                return Ok(Some(bytes[(offset - start) as usize..][..len as usize].to_vec()));
            }
            None if self.schedule.whole_holder().is_some() => {}
            // The whole piece needs no index, and shows who has lied.
            Some(false) | None => _ = self.schedule.prioritize(piece_start, piece_len),
        }
        Ok(None)
    }

    /// Takes over what an earlier process has written.
    pub(super) fn resume(&mut self, len: u64, verifies: Verifier<'_>) -> io::Result<()> {
        for number in 0..len.div_ceil(PIECE) as usize {
            let piece = self.read_piece(number)?;
            match verifies(number, &piece) {
                true => self.schedule.verdict(number, true),
                false => self.schedule.resume(number, &piece),
            }
        }
        Ok(())
    }
}

/// The file that a visitor is fetching, as its peers see it.
#[derive(Debug, Default)]
pub(super) struct Incoming {
    pub(super) file: Mutex<Option<Unfinished>>,
    /// Whether its readers ask for what they need. Only keepers then fetch the rest.
    pub(super) has_readers: AtomicBool,
    /// Wakes the download when they do.
    pub(super) demand: Notify,
}

impl Incoming {
    fn with<T>(&self, file: &Hash, read: impl FnOnce(&mut Unfinished) -> T) -> Option<T> {
        self.file.lock().as_mut().filter(|unfinished| unfinished.file == *file).map(read)
    }
}

impl BlobSource for Incoming {
    fn get(&self, _: &Hash) -> Option<Bytes> {
        None
    }

    fn part(&self, hash: &Hash, offset: u64, len: u32) -> Option<Bytes> {
        self.with(hash, |file| {
            file.schedule.is_verified(offset, len.into()).then(|| file.spool.part(offset, len))?
        })?
    }

    fn index(&self, file: BlobRef) -> Option<Bytes> {
        self.with(
            &file.hash,
            |own| if own.is_set { page(&own.index, file) } else { own.index.clone() },
        )
    }

    fn image_width(&self, hash: &Hash) -> Option<usize> {
        self.with(hash, |file| file.image_width)?
    }

    fn missing_pieces(&self, file: &Hash) -> Option<Bytes> {
        self.with(file, |file| file.schedule.missing().into())
    }
}

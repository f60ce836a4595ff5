//! The file that is being downloaded. Its verified pieces are served to peers at once.

use std::{collections::BTreeMap, io, sync::atomic::AtomicBool};

use bytes::Bytes;
use ffp2p_net::{BlobSource, PieceIndex};
use ffp2p_proto::{
    BlobRef, Hash,
    transfer::{BLOCK, PIECE, Schedule},
};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::{manifest_page, spool::Spool};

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

    /// Reads these bytes of one piece if they are verified, and asks for them otherwise.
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
            if verifies(number, &piece) {
                self.schedule.verdict(number, true);
            } else {
                self.schedule.resume(number, &piece);
            }
        }
        Ok(())
    }
}

/// The file that a visitor is fetching, as its peers see it.
#[derive(Debug, Default)]
pub(super) struct Incoming {
    pub(super) file: Mutex<Option<Unfinished>>,
    /// Whether the file's readers ask for what they need. Only keepers then fetch the rest.
    pub(super) has_readers: AtomicBool,
    /// Wakes the download when a reader asks for something.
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
            if file.schedule.is_verified(offset, len.into()) {
                file.spool.part(offset, len)
            } else {
                None
            }
        })?
    }

    fn index(&self, file: BlobRef) -> Option<Bytes> {
        self.with(&file.hash, |own| {
            if own.is_set { manifest_page(&own.index, file) } else { own.index.clone() }
        })
    }

    fn image_width(&self, hash: &Hash) -> Option<usize> {
        self.with(hash, |file| file.image_width)?
    }

    fn missing_pieces(&self, file: &Hash) -> Option<Bytes> {
        self.with(file, |file| file.schedule.missing().into())
    }
}

/// Indexes of 2 KB each. One that is forgotten is fetched again.
const MAX_INDEXES: usize = 8192;
const MAX_REQUESTS: usize = 8;

/// Verifies single blocks of a set, so that a photo can be used before the rest of its piece is here.
#[derive(Debug, Default)]
pub(super) struct BlockIndexes {
    /// All pieces of the set. Other files have none.
    pieces: Vec<BlobRef>,
    wanted: Vec<usize>,
    requested: Vec<usize>,
    /// `None` if the answer was missing or false.
    answered: BTreeMap<usize, Option<PieceIndex>>,
}

impl BlockIndexes {
    pub(super) fn new(pieces: Vec<BlobRef>) -> Self {
        Self { pieces, ..Self::default() }
    }

    fn want(&mut self, piece: usize) {
        let is_known = self.answered.contains_key(&piece)
            || self.requested.contains(&piece)
            || self.wanted.contains(&piece);
        if !is_known && self.wanted.len() < MAX_INDEXES {
            self.wanted.push(piece);
        }
    }

    /// The next block index to fetch. Each request must end in [`BlockIndexes::on_answer`].
    pub(super) fn next_request(&mut self) -> Option<(usize, BlobRef)> {
        if self.wanted.is_empty() || self.requested.len() >= MAX_REQUESTS {
            return None;
        }
        let piece = self.wanted.remove(0);
        self.requested.push(piece);
        Some((piece, *self.pieces.get(piece)?))
    }

    pub(super) fn on_answer(&mut self, piece: usize, answer: Option<&[u8]>) {
        self.requested.retain(|requested| *requested != piece);
        if self.answered.len() >= MAX_INDEXES {
            self.answered.clear();
        }
        self.answered.insert(
            piece,
            answer.and_then(|bytes| PieceIndex::from_block_index(self.pieces[piece], bytes)),
        );
    }

    /// Whether these are proven to be a piece's blocks from `first` on; `None` while its index is on its way.
    fn verify(&self, piece: usize, first: usize, bytes: &[u8]) -> Option<bool> {
        let mut blocks = (first..).zip(bytes.chunks(BLOCK as usize));
        let index = self.answered.get(&piece)?.as_ref();
        Some(index.is_some_and(|index| blocks.all(|(number, block)| index.verifies(number, block))))
    }
}

#[cfg(test)]
mod tests;

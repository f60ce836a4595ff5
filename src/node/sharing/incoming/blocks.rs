//! Verifies single blocks of a set, so that a photo can be used before the rest of its piece is here.

use std::collections::BTreeMap;

use ffp2p_net::PieceIndex;
use ffp2p_proto::{BlobRef, transfer::BLOCK};

/// Indexes of 2 KB each. One that is forgotten is fetched again.
const MAX_INDEXES: usize = 8192;
const MAX_REQUESTS: usize = 8;

#[derive(Debug, Default)]
pub(in crate::node::sharing) struct BlockIndexes {
    /// All pieces of the set. Other files have none.
    pieces: Vec<BlobRef>,
    wanted: Vec<usize>,
    requested: Vec<usize>,
    /// `None` if the answer was missing or false.
    answered: BTreeMap<usize, Option<PieceIndex>>,
}

impl BlockIndexes {
    pub(in crate::node::sharing) fn new(pieces: Vec<BlobRef>) -> Self {
        Self { pieces, ..Self::default() }
    }

    pub(super) fn want(&mut self, piece: usize) {
        let is_known = self.answered.contains_key(&piece)
            || self.requested.contains(&piece)
            || self.wanted.contains(&piece);
        if !is_known && self.wanted.len() < MAX_INDEXES {
            self.wanted.push(piece);
        }
    }

    /// Each must end in [`BlockIndexes::on_answer`].
    pub(in crate::node::sharing) fn next_request(&mut self) -> Option<(usize, BlobRef)> {
        let piece = (!self.wanted.is_empty() && self.requested.len() < MAX_REQUESTS)
            .then(|| self.wanted.remove(0))?;
        self.requested.push(piece);
        Some((piece, *self.pieces.get(piece)?))
    }

    pub(in crate::node::sharing) fn on_answer(&mut self, piece: usize, answer: Option<&[u8]>) {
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
    pub(super) fn verify(&self, piece: usize, first: usize, bytes: &[u8]) -> Option<bool> {
        let mut blocks = (first..).zip(bytes.chunks(BLOCK as usize));
        let index = self.answered.get(&piece)?.as_ref();
        Some(index.is_some_and(|index| blocks.all(|(number, block)| index.verifies(number, block))))
    }
}

//! A data set as a file, whose name is the hash of its manifest.

use std::collections::BTreeMap;

use bytes::Bytes;
use ffp2p_net::block_index_of;
use ffp2p_proto::{BlobRef, Hash};

use crate::{
    data::{
        Data,
        manifest::{MAX_MANIFEST, PIECE},
    },
    node::sharing::manifest_pages::page,
};

#[derive(Debug)]
pub(crate) struct ServedSet {
    data: Data,
    hash: Hash,
    manifest: Bytes,
    /// The number of each piece.
    pieces: BTreeMap<Hash, usize>,
}

impl ServedSet {
    /// `None` if the set cannot be shared.
    pub(crate) fn new(data: &Data) -> Option<Self> {
        let manifest = data.manifest()?.to_bytes();
        let pieces = data.manifest()?.hashes().map(Hash).zip(0..).collect();
        (manifest.len() <= MAX_MANIFEST).then(|| Self {
            data: data.clone(),
            hash: Hash::of(&manifest),
            manifest: manifest.into(),
            pieces,
        })
    }

    pub(crate) fn hash(&self) -> Hash {
        self.hash
    }

    pub(crate) fn manifest(&self) -> Bytes {
        self.manifest.clone()
    }

    pub(crate) fn manifest_page(&self, asked: BlobRef) -> Bytes {
        page(&self.manifest, asked)
    }

    /// What verifies the blocks of the piece with this hash.
    pub(super) fn block_index(&self, piece: &Hash) -> Option<Bytes> {
        let number = *self.pieces.get(piece)?;
        Some(block_index_of(&self.data.piece(
            number,
            0,
            self.data.manifest()?.piece_len(number),
        )?))
    }

    pub(crate) fn image_width(&self) -> Option<usize> {
        self.data.manifest()?.image_width()
    }

    pub(crate) fn part(&self, offset: u64, len: u32) -> Option<Bytes> {
        let number = usize::try_from(offset / PIECE as u64).ok()?;
        (offset < self.data.manifest()?.content_len()).then_some(())?;
        self.data.piece(number, (offset % PIECE as u64) as usize, len as usize).map(Bytes::from)
    }
}

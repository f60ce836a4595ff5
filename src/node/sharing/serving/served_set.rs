//! A data set as a file, whose name is the hash of its manifest.

use bytes::Bytes;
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
}

impl ServedSet {
    /// `None` if the set cannot be shared.
    pub(crate) fn new(data: &Data) -> Option<Self> {
        let manifest = data.manifest()?.to_bytes();
        (manifest.len() <= MAX_MANIFEST).then(|| Self {
            data: data.clone(),
            hash: Hash::of(&manifest),
            manifest: manifest.into(),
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

    pub(crate) fn image_width(&self) -> Option<usize> {
        self.data.manifest()?.image_width()
    }

    pub(crate) fn part(&self, offset: u64, len: u32) -> Option<Bytes> {
        let number = usize::try_from(offset / PIECE as u64).ok()?;
        (offset < self.data.manifest()?.content_len()).then_some(())?;
        self.data.piece(number, (offset % PIECE as u64) as usize, len as usize).map(Bytes::from)
    }
}

//! The pretrained networks that are on the Hugging Face hub.

use ffp2p_proto::{BlobRef, Hash};

use crate::{
    data::BackboneId,
    ff::{Pretrained, PublishedWeights},
    spec::{Spec, pretrained_of, published_weights},
    text::megabytes,
};

pub(super) const HUB: &str = "https://huggingface.co";

const FILE_NAME: &str = "model.safetensors";

/// A file on the hub, and the content that it must have.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HubFile {
    /// The network's name and licence, for the user.
    pub(crate) title: &'static str,
    pub(crate) licence: &'static str,
    pub(crate) repository: &'static str,
    /// A commit, because the repository's owner can change a branch.
    pub(crate) revision: &'static str,
    pub(crate) name: &'static str,
    pub(crate) blob: BlobRef,
}

impl HubFile {
    /// The file of one network, unless it is a user's own.
    pub(crate) fn of(id: &BackboneId) -> Option<Self> {
        let pretrained = pretrained_of(id);
        let at = published_weights(pretrained).position(|published| published == id.weights())?;
        let PublishedWeights { repository, revision, licence, .. } = pretrained.weights[at];
        let title = pretrained.title;
        Some(Self { title, licence, repository, revision, name: FILE_NAME, blob: blob_of(id) })
    }

    /// What the user is told before a download.
    pub(crate) fn describe(files: &[Self]) -> String {
        files
            .iter()
            .map(|Self { title, repository, licence, blob, .. }: &Self| {
                format!("{title} ({repository}, {}, {licence} licence)", megabytes(blob.size))
            })
            .collect::<Vec<_>>()
            .join(" and ")
    }

    /// The file's address on the hub or on a mirror.
    pub(super) fn address(&self, endpoint: &str, revision: &str) -> String {
        address(endpoint, self.repository, revision, self.name)
    }
}

pub(super) fn address(endpoint: &str, repository: &str, revision: &str, name: &str) -> String {
    let revision = revision.replace('/', "%2F");
    format!("{}/{repository}/resolve/{revision}/{name}", endpoint.trim_end_matches('/'))
}

pub(crate) fn blob_of(id: &BackboneId) -> BlobRef {
    BlobRef { hash: Hash::from_hex(id.hash()).unwrap_or(Hash([0; 32])), size: id.size() }
}

/// The quantized file that peers send; `None` unless these are the default weights of a network with integer products.
pub(crate) fn compact_blob(id: &BackboneId) -> Option<BlobRef> {
    let pretrained = pretrained_of(id);
    if pretrained.weights.first()?.hash != id.hash() {
        return None;
    }
    let compact = pretrained.compact.as_ref()?;
    Some(BlobRef { hash: Hash::from_hex(compact.hash)?, size: compact.size })
}

/// The weights on the hub that have this hash.
pub(super) fn weights_with_hash(hash: &str) -> Option<BackboneId> {
    let mut all = Pretrained::ALL.iter().copied().flat_map(published_weights);
    all.find(|id| id.hash() == hash)
}

/// The weights on the hub from which a run starts, if it does.
pub(crate) fn initial_weights(spec: &Spec) -> Option<BackboneId> {
    weights_with_hash(&spec.start.as_ref()?.file)
}

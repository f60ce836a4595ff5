//! The pretrained networks that are on the Hugging Face hub.

use ffp2p_proto::{BlobRef, Hash};

use crate::data::BackboneId;

pub(super) const HUB: &str = "https://huggingface.co";

/// The repository of the default backbone.
pub(crate) const HUB_REPOSITORY: &str = "timm/resnet18.a1_in1k";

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
    /// The file of a backbone, unless it is a user's own.
    pub(crate) fn of(id: &BackboneId) -> Option<Self> {
        id.is_resnet18().then(|| Self {
            title: "ResNet-18",
            licence: "Apache 2.0",
            repository: HUB_REPOSITORY,
            revision: "491b427b45c94c7fb0e78b5474cc919aff584bbf",
            name: "model.safetensors",
            blob: blob_of(id),
        })
    }

    /// Its address on the hub or on a mirror.
    pub(super) fn address(&self, endpoint: &str, revision: &str) -> String {
        let Self { repository, name, .. } = self;
        format!("{}/{repository}/resolve/{revision}/{name}", endpoint.trim_end_matches('/'))
    }
}

pub(crate) fn blob_of(id: &BackboneId) -> BlobRef {
    BlobRef { hash: Hash::from_hex(id.hash()).unwrap_or(Hash([0; 32])), size: id.size() }
}

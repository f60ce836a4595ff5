//! The pretrained networks that are on the Hugging Face hub.

use ffp2p_proto::{BlobRef, Hash};

use crate::{data::BackboneId, spec::Spec};

pub(super) const HUB: &str = "https://huggingface.co";

/// The repository of the default backbone.
pub(super) const HUB_REPOSITORY: &str = "timm/resnet18.tv_in1k";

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
        let (repository, revision, licence) = match id.weights() {
            it if it == BackboneId::torchvision() => {
                (HUB_REPOSITORY, "e8769a038ff68e3e316ddc0bb4c1afe90f894df1", "BSD 3-Clause")
            }
            it if it.is_resnet18() => {
                ("timm/resnet18.a1_in1k", "491b427b45c94c7fb0e78b5474cc919aff584bbf", "Apache 2.0")
            }
            _ => return None,
        };
        let (title, name) = ("ResNet-18", "model.safetensors");
        Some(Self { title, licence, repository, revision, name, blob: blob_of(id) })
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

/// The weights on the hub that have this hash.
pub(super) fn weights_with_hash(hash: &str) -> Option<BackboneId> {
    [BackboneId::torchvision(), BackboneId::resnet18()].into_iter().find(|it| it.hash() == hash)
}

/// The weights on the hub from which a run starts, if it does.
pub(crate) fn initial_weights(spec: &Spec) -> Option<BackboneId> {
    weights_with_hash(&spec.start.as_ref()?.file)
}

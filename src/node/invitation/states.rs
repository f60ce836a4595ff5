//! The states that the host of an invitation and its members post, as JSON.
//!
//! A member's upload replaces its earlier one.
//!
//! Rule: it is untrusted. Reading checks every bound, and texts are escaped where they are shown.

use std::{collections::BTreeMap, net::SocketAddr, time::Duration};

use bytes::Bytes;
use ffp2p_net::MachineId;
use ffp2p_proto::BlobRef;
use serde::{Deserialize, Serialize};

use crate::{backbone::feature_upload::MAX_UPLOAD_BYTES, data::BackboneId, project::RoomScores};

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(600);
pub(crate) const MAX_ADDRESSES: usize = 4;
/// Contributors send their labels as bytes.
const MAX_CLASSES: usize = crate::data::BYTE_CLASSES;
const MAX_TEXT: usize = 1024;

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct Class {
    pub(crate) id: String,
    pub(crate) name: String,
    pub(crate) folder: String,
}

/// What has become of a member's upload.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct Receipt {
    /// The latest one that the host has looked at.
    pub(crate) delivery: Option<BlobRef>,
    /// Why it was not taken.
    pub(crate) refusal: Option<String>,
}

/// The host's latest shared training.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct Round {
    /// Differs for each start, also of the same run.
    pub(crate) key: String,
    /// The run id.
    pub(crate) run: String,
    /// Where the host's node listens, for members without multicast.
    pub(crate) at: Vec<SocketAddr>,
    pub(crate) is_federated: bool,
    /// The number of each contributor's photos in it.
    pub(crate) photos: BTreeMap<String, usize>,
    /// Nobody trains until every member has the data, so that the run survives the host from its first step.
    pub(crate) has_begun: bool,
    /// Once the host has the model and has judged it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) scores: Option<RoomScores>,
}

/// What the host posts.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct HostState {
    pub(crate) classes: Vec<Class>,
    /// Without a side, the first member chooses it.
    pub(crate) backbone: BackboneId,
    /// By contributor.
    pub(crate) receipts: BTreeMap<String, Receipt>,
    pub(crate) round: Option<Round>,
    pub(crate) has_ended: bool,
}

/// What a member posts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub(super) struct MemberState {
    /// Shows which machine it runs on, so that nobody else can replace its photos.
    pub(super) certificate: Vec<u8>,
    /// Tells several members of one machine apart.
    pub(super) tag: u64,
    pub(super) has_photos: bool,
    /// The member's latest feature upload.
    pub(super) delivery: Option<BlobRef>,
    /// The key of the latest round that it is ready for, or takes no part in.
    pub(super) answered: Option<String>,
}

pub(super) fn encoded(state: &impl Serialize) -> Bytes {
    serde_json::to_vec(state).unwrap_or_default().into()
}

/// The id under which a project knows a member.
pub(super) fn contributor_id(machine: MachineId, tag: u64) -> String {
    blake3::hash(format!("{machine} {tag}").as_bytes()).to_hex()[..16].to_owned()
}

impl HostState {
    pub(super) fn read(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok().filter(Self::is_within_bounds)
    }

    fn is_within_bounds(&self) -> bool {
        let names = self.classes.iter().flat_map(|class| [&class.id, &class.name, &class.folder]);
        let refusals = self.receipts.values().filter_map(|receipt| receipt.refusal.as_ref());
        let is_bounded =
            |round: &Round| round.at.len() <= MAX_ADDRESSES && round.key.len() <= MAX_TEXT;
        self.backbone.is_sound()
            && self.classes.len() <= MAX_CLASSES
            && self.round.as_ref().is_none_or(is_bounded)
            && names.chain(refusals).all(|text| text.len() <= MAX_TEXT)
    }

    pub(super) fn named_ids(&self) -> Vec<(String, String)> {
        self.classes.iter().map(|class| (class.id.clone(), class.name.clone())).collect()
    }

    pub(super) fn class_names(&self) -> Vec<String> {
        self.classes.iter().map(|class| class.name.clone()).collect()
    }
}

impl MemberState {
    pub(super) fn read(bytes: &[u8]) -> Option<Self> {
        let state: Self = serde_json::from_slice(bytes).ok()?;
        let is_bounded = state.delivery.is_none_or(|upload| upload.size <= MAX_UPLOAD_BYTES);
        is_bounded.then_some(state)
    }
}

#[cfg(test)]
mod tests {
    use ffp2p_proto::Hash;

    use super::*;

    #[test]
    fn a_pair_of_backbones_reaches_the_members() {
        let backbone = crate::spec::named_weights("resnet18-i8+dinov2").unwrap();
        let state = HostState {
            classes: Vec::new(),
            backbone,
            receipts: BTreeMap::new(),
            round: None,
            has_ended: false,
        };
        assert_eq!(HostState::read(&encoded(&state)), Some(state));
    }

    #[test]
    fn bulletins_beyond_the_bounds_are_not_read() {
        let class = |name: &str| Class { id: "/1".into(), name: name.into(), folder: "a".into() };
        let state = |classes| HostState {
            classes,
            backbone: BackboneId::torchvision(),
            receipts: BTreeMap::new(),
            round: None,
            has_ended: false,
        };
        let is_read = |classes| HostState::read(&encoded(&state(classes))).is_some();
        assert!(is_read(vec![class("ants"); MAX_CLASSES]));
        assert!(!is_read(vec![class("ants"); MAX_CLASSES + 1]));
        assert!(!is_read(vec![class(&"x".repeat(MAX_TEXT + 1))]));
        let path = String::from_utf8(encoded(&state(Vec::new())).to_vec()).unwrap();
        let path = path.replace(BackboneId::torchvision().hash(), "../../identity");
        assert_eq!((HostState::read(path.as_bytes()), HostState::read(b"")), (None, None));
        let state = |size| MemberState {
            delivery: Some(BlobRef { hash: Hash([1; 32]), size }),
            ..MemberState::default()
        };
        assert!(MemberState::read(&encoded(&state(MAX_UPLOAD_BYTES))).is_some());
        assert!(MemberState::read(&encoded(&state(MAX_UPLOAD_BYTES + 1))).is_none());
    }
}

//! What the id of a backbone says about a network that is given by its description.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{
    data::BackboneId,
    ff::{Encoder, Family, Pretrained},
};

/// The hub's limit on each part of a name.
const MAX_NAME: usize = 96;

/// A model on the Hugging Face hub, written `owner/name` or `owner/name@revision`. Its parts are safe in paths and addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HubName {
    repository: String,
    revision: Option<String>,
}

impl HubName {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (repository, revision) =
            text.split_once('@').map_or((text, None), |(name, revision)| (name, Some(revision)));
        let (owner, name) = repository.split_once('/')?;
        // The hub keeps its conversions of pickle files in pull requests.
        let last = revision.map(|revision| revision.trim_prefix("refs/pr/"));
        let is_valid =
            [owner, name].into_iter().chain(last).all(is_word) && !name.ends_with(".safetensors");
        is_valid.then(|| Self {
            repository: repository.to_owned(),
            revision: revision.map(str::to_owned),
        })
    }

    /// A name, or the address of a repository's page.
    pub(crate) fn from_typed(text: &str) -> Option<Self> {
        let hosts = ["https://huggingface.co/", "https://hf.co/"];
        let Some(page) = hosts.iter().find_map(|host| text.strip_prefix(host)) else {
            return Self::parse(text);
        };
        let page = page.split(['?', '#']).next()?.trim_end_matches('/');
        let page = page.trim_suffix("/tree/main");
        Self::parse(&page.replacen("/tree/", "@", 1).replace("%2F", "/"))
    }

    pub(crate) fn repository(&self) -> &str {
        &self.repository
    }

    pub(crate) fn revision(&self) -> &str {
        self.revision.as_deref().unwrap_or("main")
    }

    /// This repository at another revision; `None` if that is malformed.
    pub(crate) fn at(&self, revision: &str) -> Option<Self> {
        Self::parse(&format!("{}@{revision}", self.repository))
    }
}

fn is_word(part: &str) -> bool {
    part.len() <= MAX_NAME
        && part.starts_with(|first: char| first.is_ascii_alphanumeric())
        && part.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.".contains(letter))
}

impl fmt::Display for HubName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.repository)?;
        if let Some(revision) = &self.revision {
            write!(f, "@{revision}")?;
        }
        Ok(())
    }
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Record {
    description: Encoder,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    origin: Option<String>,
}

/// The id of a quantized file with this description.
pub(crate) fn encoder_weights(
    file: BackboneId,
    description: Encoder,
    origin: Option<&HubName>,
) -> BackboneId {
    let record = Record { description, origin: origin.map(HubName::to_string) };
    file.with_architecture(Some(Pretrained::DESCRIBED)).with_encoder(short_json(&record))
}

/// Converts to JSON by way of text, so that 0.485 keeps its three digits.
pub(super) fn short_json(record: &impl Serialize) -> serde_json::Value {
    serde_json::to_string(record).and_then(|text| serde_json::from_str(&text)).unwrap_or_default()
}

/// The network that an id describes; `None` unless it has a description within the bounds.
pub(super) fn described_network(id: &BackboneId) -> Option<Pretrained> {
    Pretrained::from_encoder(Record::deserialize(id.encoder()?).ok()?.description).ok()
}

/// The repository and the commit from which its file was made, if it came from the hub.
pub(crate) fn origin_of(id: &BackboneId) -> Option<HubName> {
    HubName::parse(id.encoder()?["origin"].as_str()?)
}

pub(crate) const SIGLIP: &str = "google/siglip-base-patch16-224";

/// The stronger network that ffp2p itself may choose, which is therefore pinned here.
pub(crate) fn siglip() -> BackboneId {
    const COMMIT: &str = "7fd15f0689c79d79e38b1c2e2e2370a7bf2761ed";
    const HASH: &str = "107e60fcd77f64cd9f6b88f2bd480d87da8307fd49e2f79eb61834398ecd07fd";
    const BYTES: u64 = 95_795_192;
    let origin = HubName { repository: SIGLIP.to_owned(), revision: Some(COMMIT.to_owned()) };
    encoder_weights(BackboneId::of_hash(HASH, BYTES), Encoder::new(Family::Siglip), Some(&origin))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::{feature_count, is_usable};

    #[test]
    fn a_hub_name_cannot_leave_its_repository() {
        for name in [SIGLIP, "a/b.c@v1.0", "a/b@refs/pr/1"] {
            assert_eq!(HubName::parse(name).unwrap().to_string(), name);
        }
        for wrong in [
            "a",
            "a/",
            "/a",
            "./a",
            "../a",
            "a/..",
            "a/b/c",
            "a/b@",
            "a/b@../c",
            "a/b@refs/pr/../c",
            "a/b?c",
            "a/m.safetensors",
        ] {
            assert_eq!(HubName::parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn a_peers_description_is_checked() {
        let id = siglip().with_side(448);
        assert!(is_usable(&id));
        assert_eq!(feature_count(&id), 5 * 768);
        let text = serde_json::to_string(&id).unwrap();
        for (right, wrong) in [
            ("\"heads\":12", "\"heads\":0"),
            ("\"depth\":12", "\"depth\":60000"),
            ("\"patch\":16", "\"patch\":2"),
            (":\"encoder\"", ":\"dinov2\""),
            ("origin", "code"),
        ] {
            assert!(
                !is_usable(&serde_json::from_str(&text.replace(right, wrong)).unwrap()),
                "{wrong}"
            );
        }
    }
}

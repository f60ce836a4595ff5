//! What the id of a text encoder says, and the list of the encoders that ffp2p itself may choose.

use serde::{Deserialize, Serialize};

use super::encoders::{HubName, SIGLIP, short_json, siglip};
use crate::{
    data::BackboneId,
    ff::{TextDescription, TextFamily},
};

pub(crate) const ENGLISH_ENCODER: &str = "sentence-transformers/all-MiniLM-L6-v2";
pub(crate) const MULTILINGUAL_ENCODER: &str =
    "sentence-transformers/paraphrase-multilingual-MiniLM-L12-v2";

/// No network for photos has this name, so none of them takes such an id for its own.
const ARCHITECTURE: &str = "text";

const MINI_LM: TextDescription = TextDescription {
    family: TextFamily::Bert,
    width: 384,
    depth: 6,
    heads: 12,
    mlp_width: 1536,
    epsilon: 1e-12,
    vocabulary: 30_522,
    positions: 512,
    first_position: 0,
    token_types: 2,
    start_token: 101,
    end_token: 102,
};

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Record {
    text: TextDescription,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    origin: Option<String>,
}

/// The id of a quantized file with this description.
pub(crate) fn text_weights(
    file: BackboneId,
    text: TextDescription,
    origin: Option<&HubName>,
) -> BackboneId {
    let record = Record { text, origin: origin.map(HubName::to_string) };
    file.with_architecture(Some(ARCHITECTURE)).with_encoder(short_json(&record))
}

/// The encoder that an id describes; `None` unless this untrusted id is that of one text encoder within the bounds.
pub(crate) fn text_description(id: &BackboneId) -> Option<TextDescription> {
    if id.architecture() != Some(ARCHITECTURE) {
        return None;
    }
    let description = Record::deserialize(id.encoder()?).ok()?.text;
    let is_plain = id.is_sound() && id.side().is_none() && id.networks().count() == 1;
    (is_plain && description.check().is_ok()).then_some(description)
}

pub(crate) fn english_encoder() -> BackboneId {
    const COMMIT: &str = "1110a243fdf4706b3f48f1d95db1a4f5529b4d41";
    const HASH: &str = "2f74be1d2acca15a8327da7029b78060aeb4b3214b2c0b1af01ff5c9cfd607c0";
    const BYTES: u64 = 23_535_695;
    let origin = HubName::parse(&format!("{ENGLISH_ENCODER}@{COMMIT}"));
    text_weights(BackboneId::of_hash(HASH, BYTES), MINI_LM, origin.as_ref())
}

pub(crate) fn multilingual_encoder() -> BackboneId {
    const COMMIT: &str = "e8f8c211226b894fcb81acc59f3b34ba3efd5f42";
    const HASH: &str = "314aeaba4a80fe2c3480d7f9bf237bf804f8eb91cb8087093ddb5912078fccbf";
    const BYTES: u64 = 128_152_826;
    let origin = HubName::parse(&format!("{MULTILINGUAL_ENCODER}@{COMMIT}"));
    let description =
        TextDescription { depth: 12, vocabulary: 250_037, start_token: 0, end_token: 2, ..MINI_LM };
    text_weights(BackboneId::of_hash(HASH, BYTES), description, origin.as_ref())
}

/// The encoders for photos and for text whose commit and hash are known beforehand, by their repositories.
pub(crate) fn pinned_encoders() -> impl Iterator<Item = (&'static str, BackboneId)> {
    [
        (SIGLIP, siglip()),
        (ENGLISH_ENCODER, english_encoder()),
        (MULTILINGUAL_ENCODER, multilingual_encoder()),
    ]
    .into_iter()
}

//! The encoders that ffp2p itself may choose, for photos and for text.

use super::{
    encoders::{SIGLIP, siglip},
    text_encoders::{ENGLISH_ENCODER, MULTILINGUAL_ENCODER, english_encoder, multilingual_encoder},
};
use crate::data::BackboneId;

/// The encoders whose commit and hash are known beforehand, by their repositories.
pub(crate) fn pinned_encoders() -> impl Iterator<Item = (&'static str, BackboneId)> {
    [
        (SIGLIP, siglip()),
        (ENGLISH_ENCODER, english_encoder()),
        (MULTILINGUAL_ENCODER, multilingual_encoder()),
    ]
    .into_iter()
}

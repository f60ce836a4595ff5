//! What the cache, the team and its audits need of a network, whether it reads photos or texts.

use std::sync::Arc;

use crate::{
    backbone::{
        error::FeaturesError,
        text::{TextEncoder, record},
        weights::Backbone,
    },
    data::{BackboneId, PHOTO_SIDE},
    ff::Fidelity,
    spec::text_description,
    system::pool::Pool,
};

/// The largest piece of photos, and the most that a network sees of one: about half a second of one core's work.
const MAX_PIECE_BYTES: usize = 8 * 3 * PHOTO_SIDE * PHOTO_SIDE;

/// The answers for small pictures may be larger than their pixels.
const MAX_PIECE_ANSWERS: usize = 64;

/// The work in a piece of texts, and the most tokens that it may be.
const PIECE_MACS: usize = 60_000_000_000;
const MAX_PIECE_TOKENS: usize = 6000;

/// Inputs that a thread computes at a time.
pub(crate) const PHOTO_BATCH: usize = 4;
pub(crate) const TEXT_BATCH: usize = 32;

#[derive(Clone, Debug)]
pub(crate) enum Extractor {
    Photos(Arc<Backbone>),
    Texts(Arc<TextEncoder>),
}

impl Extractor {
    pub(crate) fn cached(id: &BackboneId) -> Result<Self, FeaturesError> {
        match text_description(id) {
            Some(_) => TextEncoder::cached(id).map(Self::Texts),
            None => Backbone::cached(id).map(Self::Photos),
        }
    }

    pub(crate) fn features_on(&self, pool: &Pool, id: &BackboneId, inputs: &[&[u8]]) -> Vec<u8> {
        match self {
            Self::Photos(backbone) => backbone.features_on(pool, id, inputs),
            Self::Texts(encoder) => encoder.features_on(pool, inputs, Fidelity::Fast),
        }
    }

    pub(super) fn batch(&self) -> usize {
        match self {
            Self::Photos(_) => PHOTO_BATCH,
            Self::Texts(_) => TEXT_BATCH,
        }
    }
}

/// How the inputs of a network lie in a piece.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PieceFormat {
    /// `None` for texts, which state their lengths.
    photo_len: Option<usize>,
    /// The width of the photos, which guides their compression.
    image_width: Option<usize>,
    /// A piece is handed out once it has so many bytes.
    full_len: usize,
    max_len: usize,
}

impl PieceFormat {
    pub(crate) fn new(id: &BackboneId) -> Self {
        if let Some(text) = text_description(id) {
            let full_len =
                (PIECE_MACS / text.token_macs()).min(MAX_PIECE_TOKENS) * record::TOKEN_BYTES;
            return Self {
                photo_len: None,
                image_width: None,
                full_len,
                max_len: full_len + (text.max_tokens() + 1) * record::TOKEN_BYTES,
            };
        }
        let photo_len = id.frame().values();
        // The second network may see the photos enlarged.
        let largest = id.networks().map(|network| network.frame().values()).max();
        let photos = MAX_PIECE_BYTES / largest.unwrap_or(MAX_PIECE_BYTES);
        Self {
            photo_len: Some(photo_len),
            image_width: Some(id.frame().side()),
            full_len: photos * photo_len,
            max_len: MAX_PIECE_BYTES,
        }
    }

    /// For the inputs of a model of images. Its networks see at most `largest_len` bytes of each.
    pub(crate) fn for_images(input_len: usize, largest_len: usize, image_width: usize) -> Self {
        let full_len = (MAX_PIECE_BYTES / largest_len).clamp(1, MAX_PIECE_ANSWERS) * input_len;
        Self {
            photo_len: Some(input_len),
            image_width: Some(image_width),
            full_len,
            max_len: full_len,
        }
    }

    /// For rows of a table, each of which has so many `texts` and `other_bytes`.
    pub(crate) fn for_rows(encoder: &BackboneId, texts: usize, other_bytes: usize) -> Self {
        let of_texts = Self::new(encoder);
        let longest_text = of_texts.max_len - of_texts.full_len;
        // Two more lengths, and padding.
        let longest_row = texts * longest_text + other_bytes + 3 * record::TOKEN_BYTES;
        Self { max_len: of_texts.full_len + longest_row, ..of_texts }
    }

    pub(crate) fn image_width(self) -> Option<usize> {
        self.image_width
    }

    pub(crate) fn noun(self) -> &'static str {
        if self.photo_len.is_some() { "photo" } else { "text" }
    }

    pub(super) fn is_full(self, piece: &[u8]) -> bool {
        piece.len() >= self.full_len
    }

    /// Whether a piece can have this size.
    pub(crate) fn allows(self, size: u64) -> bool {
        (1..=self.max_len as u64).contains(&size)
            && size.is_multiple_of(self.photo_len.unwrap_or(record::TOKEN_BYTES) as u64)
    }

    pub(crate) fn split(self, piece: &[u8]) -> Vec<&[u8]> {
        match self.photo_len {
            Some(len) => piece.chunks_exact(len).collect(),
            None => record::split(piece).collect(),
        }
    }
}

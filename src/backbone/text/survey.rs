//! What the first texts of a table say about the encoder that it needs, and about its time.

use whatlang::Lang;

use crate::{
    data::{BackboneId, Texts},
    spec::{english_encoder, multilingual_encoder, text_description},
};

/// Texts that are examined, and characters of each.
const MAX_TEXTS: usize = 300;
const MAX_LETTERS: usize = 300;

/// Among English texts, one in so many may be in another language.
const TOLERATED: usize = 5;

/// Rough figures, for a forecast without the encoder.
const BYTES_PER_TOKEN: usize = 4;
const MACS_PER_SECOND: f64 = 1e11;

fn in_order(texts: &Texts) -> impl Iterator<Item = String> {
    (0..texts.count()).filter_map(|number| texts.read(number).ok())
}

pub(crate) fn default_text_encoder(texts: &Texts) -> BackboneId {
    if are_english(in_order(texts)) { english_encoder() } else { multilingual_encoder() }
}

/// On one core.
pub(crate) fn encoding_seconds(texts: &Texts, encoder: &BackboneId) -> f64 {
    let Some(description) = text_description(encoder) else { return 0.0 };
    let tokens = |text: String| 2 + (text.len() / BYTES_PER_TOKEN).min(description.max_tokens());
    let examined = texts.count().clamp(1, MAX_TEXTS);
    let mean = in_order(texts).take(examined).map(tokens).sum::<usize>() as f64 / examined as f64;
    texts.count() as f64 * mean * description.token_macs() as f64 / MACS_PER_SECOND
}

pub(super) fn are_english(texts: impl Iterator<Item = String>) -> bool {
    let texts = texts.filter(|text| !text.is_empty()).take(MAX_TEXTS);
    let starts =
        Vec::from_iter(texts.map(|text| String::from_iter(text.chars().take(MAX_LETTERS))));
    let is_foreign = |text: &String| {
        whatlang::detect(text).is_some_and(|found| found.is_reliable() && found.lang() != Lang::Eng)
    };
    // Short texts show their language only together.
    !is_foreign(&starts.join(" "))
        && starts.iter().filter(|text| is_foreign(text)).count() * TOLERATED <= starts.len()
}

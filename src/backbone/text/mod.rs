//! Text encoders: choosing one for a table, loading it, and the way from a text to its features.

pub(crate) mod record;

use std::sync::{Arc, OnceLock};

use safetensors::SafeTensors;
use whatlang::{Detector, Lang, Script};

use super::{
    encoders::{
        quantized_file::{Description, description_in},
        tokenizer::{self, TOKENIZER, Tokenizer},
    },
    error::FeaturesError,
    loaded_networks::check_memory,
    weights::{OTHER_NETWORK, decode, in_parts, weights_file},
};
use crate::{
    data::{BackboneId, Texts},
    env::Env,
    ff::{Fidelity, TextDescription, TextNetwork, epoch_order},
    spec::{english_encoder, multilingual_encoder, text_description},
    system::pool::Pool,
};

#[derive(Debug)]
pub(crate) struct TextEncoder {
    id: BackboneId,
    network: TextNetwork,
    tokenizer_file: Vec<u8>,
    /// Parsed on first use. Helpers get token ids, and never need it.
    tokenizer: OnceLock<Result<Tokenizer, String>>,
}

/// A text as its encoder takes it.
pub(crate) struct Tokenized {
    pub(crate) record: Vec<u8>,
    pub(crate) is_cut: bool,
}

fn damaged(id: &BackboneId, reason: impl ToString) -> FeaturesError {
    FeaturesError::File { path: id.hash().into(), reason: reason.to_string() }
}

impl TextEncoder {
    /// The encoder with this id, from memory or else from the user's cache.
    pub(crate) fn cached(env: &Env, id: &BackboneId) -> Result<Arc<Self>, FeaturesError> {
        env.loaded().text_encoder.latest_or_load(id.clone(), || {
            check_memory(env, id)?;
            Self::from_file(id, &weights_file(env, id)?)
        })
    }

    fn from_file(id: &BackboneId, bytes: &[u8]) -> Result<Self, FeaturesError> {
        let is_own =
            |text: &TextDescription| description_in(bytes) == Some(Description::Text(*text));
        let description =
            text_description(id).filter(is_own).ok_or_else(|| damaged(id, OTHER_NETWORK))?;
        let file = SafeTensors::deserialize(bytes).map_err(|error| damaged(id, error))?;
        let raw = |name| file.tensor(name).map(|view| view.data().to_vec()).unwrap_or_default();
        let network = TextNetwork::from_source(
            description,
            raw(TextDescription::COMPACT_WORDS),
            &mut |name: &str| decode(name, &file.tensor(name).ok()?),
        );
        Ok(Self {
            id: id.clone(),
            network: network.map_err(|error| damaged(id, error))?,
            tokenizer_file: raw(TOKENIZER),
            tokenizer: OnceLock::new(),
        })
    }

    pub(crate) fn id(&self) -> &BackboneId {
        &self.id
    }

    pub(crate) fn network(&self) -> &TextNetwork {
        &self.network
    }

    pub(crate) fn max_tokens(&self) -> usize {
        self.network.description().max_tokens()
    }

    pub(crate) fn exported_tokenizer(&self) -> Result<String, FeaturesError> {
        tokenizer::for_export(&self.tokenizer_file, self.network.description())
            .map_err(|error| damaged(&self.id, error))
    }

    pub(crate) fn tokenize(&self, text: &str) -> Result<Tokenized, FeaturesError> {
        let parse =
            || Tokenizer::from_json(&self.tokenizer_file).map_err(|error| error.to_string());
        let tokenizer = self
            .tokenizer
            .get_or_init(parse)
            .as_ref()
            .map_err(|reason| damaged(&self.id, reason))?;
        let mut ids =
            tokenizer.ids(Texts::start_of(text)).map_err(|error| damaged(&self.id, error))?;
        let is_cut = ids.len() > self.max_tokens() || Texts::is_cut(text);
        ids.truncate(self.max_tokens());
        Ok(Tokenized { record: record::from_ids(&ids), is_cut })
    }

    /// Each feature is a 16-bit integer: some encoders give all texts so nearly the same vector that a byte would lose
    /// their differences.
    pub(crate) fn features_on(
        &self,
        pool: &Pool,
        records: &[&[u8]],
        fidelity: Fidelity,
    ) -> Vec<u8> {
        in_parts(pool, records, |part| {
            let texts = Vec::from_iter(part.iter().copied().map(record::ids));
            let to_bytes =
                |feature: f32| ((feature * f32::from(i16::MAX)).round() as i16).to_le_bytes();
            self.network.features(&texts, fidelity).into_iter().flat_map(to_bytes).collect()
        })
    }
}

/// Texts that are examined, and characters of each.
const MAX_TEXTS: usize = 300;
const MAX_LETTERS: usize = 300;

/// Among English texts, one in so many may be in another language.
const TOLERATED: usize = 5;

/// Most English texts have one of these, and few others do.
const ENGLISH_WORDS: &str = "the and you your my it to for with this that what how why when where not can have has \
                             are be from please";
/// Most texts of other languages in Latin letters have one of these. A list of English nouns has neither.
const FOREIGN_WORDS: &str = "de la el los las un una que se le les et est il di che non da um der die das und ist \
                             nicht het een niet yang dan tidak";
/// So many short texts together show their language.
const JOINED: usize = 8;

/// Rough figures, for a forecast without the encoder.
const BYTES_PER_TOKEN: usize = 4;
const MACS_PER_SECOND: f64 = 1e11;

/// Texts from all over the table, which may be sorted by language or by class.
fn shuffled(texts: &Texts) -> impl Iterator<Item = String> {
    let drawn = epoch_order(0, 0, texts.count() as u32);
    drawn.into_iter().filter_map(|number| texts.read(number as usize).ok())
}

pub(crate) fn default_text_encoder(texts: &Texts) -> BackboneId {
    if are_english(shuffled(texts)) { english_encoder() } else { multilingual_encoder() }
}

/// The expected time for the features of all texts, on one core.
pub(crate) fn encoding_seconds(texts: &Texts, encoder: &BackboneId) -> f64 {
    let Some(description) = text_description(encoder) else { return 0.0 };
    let examined = texts.count().clamp(1, MAX_TEXTS);
    let tokens: usize = shuffled(texts)
        .take(examined)
        .map(|text: String| 2 + (text.len() / BYTES_PER_TOKEN).min(description.max_tokens()))
        .sum();
    let mean = tokens as f64 / examined as f64;
    texts.count() as f64 * mean * description.token_macs() as f64 / MACS_PER_SECOND
}

fn are_english(texts: impl Iterator<Item = String>) -> bool {
    let starts = starts_of(texts);
    // Short texts show their language only together, and only without the English ones between them.
    let doubtful = Vec::from_iter(
        starts.iter().map(String::as_str).filter(|text| !has_any(text, ENGLISH_WORDS)),
    );
    let groups = doubtful.chunks(JOINED).filter(|group| is_unlike_english(&group.join(" ")));
    let short: usize = groups.map(<[_]>::len).sum();
    let are_most_doubtful = doubtful.len() * 2 > starts.len();
    short * TOLERATED <= starts.len() && are_long_ones_english(&starts, are_most_doubtful)
}

fn starts_of(texts: impl Iterator<Item = String>) -> Vec<String> {
    let texts = texts.filter(|text| !text.is_empty()).take(MAX_TEXTS);
    Vec::from_iter(texts.map(|text| String::from_iter(text.chars().take(MAX_LETTERS))))
}

fn are_long_ones_english(starts: &[String], also_together: bool) -> bool {
    let is_foreign = |text: &String| {
        whatlang::detect(text).is_some_and(|found| found.is_reliable() && found.lang() != Lang::Eng)
    };
    let long = starts.iter().filter(|text| is_foreign(text)).count();
    !(also_together && is_foreign(&starts.join(" "))) && long * TOLERATED <= starts.len()
}

fn has_any(text: &str, list: &str) -> bool {
    let mut words = text.split(|letter: char| !letter.is_alphabetic());
    words.any(|word| list.split(' ').any(|known| known.eq_ignore_ascii_case(word)))
}

/// A doubt between Spanish and Portuguese does not matter, so the likeliest language is compared only with English.
fn is_unlike_english(text: &str) -> bool {
    let has_other_letters =
        text.contains(|letter: char| letter.is_alphabetic() && !letter.is_ascii());
    if !has_other_letters && !has_any(text, FOREIGN_WORDS) {
        return false;
    }
    let other = whatlang::detect_lang(text).filter(|language| *language != Lang::Eng);
    let found =
        other.and_then(|other| Detector::with_allowlist(vec![other, Lang::Eng]).detect(text));
    found.is_some_and(|found| found.is_reliable() && found.lang() != Lang::Eng)
}

/// Whether the encoder is the English one, and most letters of the text are not Latin.
pub(crate) fn is_unreadable(text: &str, encoder: &BackboneId) -> bool {
    let letters =
        String::from_iter(text.chars().take(MAX_LETTERS).filter(|letter| letter.is_alphabetic()));
    let latin = letters.chars().filter(|letter| {
        letter.is_ascii() || whatlang::detect_script(&letter.to_string()) == Some(Script::Latin)
    });
    2 * latin.count() < letters.chars().count() && encoder.hash() == english_encoder().hash()
}

#[cfg(test)]
mod tests;

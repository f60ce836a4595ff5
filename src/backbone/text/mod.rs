//! Text encoders: loading one, and the way from a text to its features.

pub(crate) mod record;
pub(super) mod survey;
#[cfg(test)]
mod tests;

use std::sync::{Arc, OnceLock};

use safetensors::SafeTensors;

use super::{
    encoders::{
        quantized_file::{Description, description_in},
        tokenizer::{self, TOKENIZER, Tokenizer},
    },
    error::FeaturesError,
    loaded_networks::{check_memory, recent_or_load},
    weights::{OTHER_NETWORK, decode, in_parts, weights_file},
};
use crate::{
    data::{BackboneId, Texts},
    ff::{Fidelity, TextDescription, TextNetwork},
    spec::text_description,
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
    /// From memory, or else from the user's cache.
    pub(crate) fn cached(id: &BackboneId) -> Result<Arc<Self>, FeaturesError> {
        recent_or_load(id.clone(), 1, || {
            check_memory(id)?;
            Self::from_file(id, &weights_file(id)?)
        })
    }

    fn from_file(id: &BackboneId, bytes: &[u8]) -> Result<Self, FeaturesError> {
        let is_own =
            |text: &TextDescription| description_in(bytes) == Some(Description::Text(*text));
        let description =
            text_description(id).filter(is_own).ok_or_else(|| damaged(id, OTHER_NETWORK))?;
        let file = SafeTensors::deserialize(bytes).map_err(|error| damaged(id, error))?;
        let raw = |name| file.tensor(name).map(|view| view.data().to_vec()).unwrap_or_default();
        let mut read = |name: &str| decode(name, &file.tensor(name).ok()?);
        let network =
            TextNetwork::from_source(description, raw(TextDescription::COMPACT_WORDS), &mut read);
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

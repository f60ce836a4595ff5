//! The stages of a table that may have free text.
//!
//! Rule: a table that can train without its text does so if the encoder cannot be had, unless a flag asks for the text.

use super::preparation::Pipeline;
use crate::{
    backbone::{FeaturesError, default_text_encoder, require_files, resolve_for_text},
    data::{BackboneId, Column, Data, DataError, Hints, Source, TextColumns, Texts, listed_names},
    events::notes::note,
    ff::Objective,
    spec::{Features, MULTILINGUAL_ENCODER, Preset, multilingual_encoder},
    train::config::SpecArgsError,
};

impl Pipeline<'_> {
    pub(super) fn is_table(&self) -> bool {
        matches!(self.request.source, Source::Csv { .. })
    }

    /// The rows, with the features of their texts.
    pub(super) fn read_table(&self) -> Result<Data, SpecArgsError> {
        let settings = &self.config.settings;
        let typed = settings.features.as_ref().filter(|asked| **asked != Features::None);
        let typed = typed.map(resolve_for_text).transpose()?;
        let is_required = typed.is_some() || settings.text.is_some();
        let conflicts = [
            ("--placement federated", settings.is_federated()),
            ("--features none", settings.features == Some(Features::None)),
        ];
        let conflict = conflicts.into_iter().find_map(|(flag, is_given)| is_given.then_some(flag));
        if let Some(flag) = conflict.filter(|_| is_required) {
            return Err(FeaturesError::TextConflict(flag).into());
        }
        if !is_required
            && (conflict.is_some() || settings.layers.is_some() || self.has_plain_recipe())
        {
            return self.read_files();
        }
        let table = self.read_with_texts()?;
        let Some(texts) = table.texts() else {
            return if is_required { Err(FeaturesError::NoTexts.into()) } else { Ok(table) };
        };
        let encoder = typed.unwrap_or_else(|| self.default_encoder(texts));
        if let Err(error) = self.reader.fetch(&encoder).and_then(|()| require_files(&encoder)) {
            let Some(Ok(without)) = (!is_required).then(|| self.read_files()) else {
                return Err(error.into());
            };
            let columns = listed_names(&Column::text_names(table.table()));
            self.note(format!(
                "warning: the model will not understand the free text in {columns}, because {error}"
            ));
            return Ok(without);
        }
        Ok(self.reader.text_features(table, &encoder, None)?)
    }

    /// Whether the settings were written for one input a number.
    pub(super) fn has_plain_recipe(&self) -> bool {
        let settings = &self.config.settings;
        settings.recipe == Some(Preset::Digits) || settings.objective == Some(Objective::Goodness)
    }

    pub(super) fn read_with_texts(&self) -> Result<Data, DataError> {
        let settings = &self.config.settings;
        self.reader.read(&self.request.with_hints(Hints {
            ignored: settings.ignore.clone().unwrap_or_default(),
            text: settings.text.clone().map_or(TextColumns::Detected, TextColumns::Named),
            is_detailed: true,
            ..self.request.hints.clone()
        }))
    }

    fn default_encoder(&self, texts: &Texts) -> BackboneId {
        let encoder = default_text_encoder(texts);
        if encoder == multilingual_encoder() {
            self.note(format!("many texts are not in English, so the encoder is {MULTILINGUAL_ENCODER} (--features chooses another)"));
        }
        encoder
    }

    fn note(&self, message: String) {
        self.reader.progress.with_sink(|sink| note(sink, message));
    }
}

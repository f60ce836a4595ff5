//! The stages of a table that may have free text.
//!
//! Rule: a table that can train without its text does so if the encoder cannot be had, unless a flag asks for the text.
//! A lack of disk space or memory is always an error.

use super::preparation::Pipeline;
use crate::{
    backbone::{
        EncodedTable, FeaturesError, default_text_encoder, encoding_seconds, resolve_for_text,
    },
    data::{BackboneId, Column, Data, DataError, Hints, Source, TextColumns, Texts, listed_names},
    ff::Objective,
    spec::{Features, MULTILINGUAL_ENCODER, Preset, multilingual_encoder},
    train::config::SpecArgsError,
};

/// Each trial weighs the texts less by this factor.
const DAMPING: f64 = 4.0;
const MAX_DAMPINGS: usize = 2;

impl Pipeline<'_> {
    pub(super) fn is_table(&self) -> bool {
        matches!(self.request.source, Source::Csv { .. })
    }

    fn typed_encoder(&self) -> Option<&Features> {
        self.config.settings.features.as_ref().filter(|asked| **asked != Features::None)
    }

    fn requires_texts(&self) -> bool {
        self.typed_encoder().is_some() || self.config.settings.text.is_some()
    }

    /// The rows, with their texts if the settings allow those.
    pub(super) fn read_rows(&self) -> Result<Data, SpecArgsError> {
        let settings = &self.config.settings;
        let is_required = self.requires_texts();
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
        if is_required && table.texts().is_none() {
            return Err(FeaturesError::NoTexts.into());
        }
        Ok(table)
    }

    /// The rows, with the features of their texts. `check_time` gets the seconds that those will take on one core.
    pub(super) fn read_table(
        &self,
        check_time: impl Fn(f64) -> Result<(), SpecArgsError>,
    ) -> Result<Data, SpecArgsError> {
        let typed = self.typed_encoder().map(resolve_for_text).transpose()?;
        let table = self.read_and_show()?;
        let Some(texts) = table.texts() else { return Ok(table) };
        let encoder = typed.unwrap_or_else(|| self.default_encoder(texts));
        if let Err(error) = self.reader.fetch_optional(&encoder) {
            if !matches!(error, FeaturesError::Missing { .. }) {
                return Err(error.into());
            }
            if let Some(Ok(without)) = (!self.requires_texts()).then(|| self.read_files()) {
                let columns = listed_names(&Column::text_names(table.table()));
                self.tell(format!(
                    "warning: the model will not understand the free text in {columns}, because {error}"
                ));
                self.reader.show(&without, false);
                return Ok(without);
            }
            // A dry run lists the encoder among its downloads.
            if !self.reader.is_dry() {
                return Err(error.into());
            }
        }
        check_time(encoding_seconds(texts, &encoder))?;
        self.weigh_texts(&self.reader.text_features(table, &encoder)?)
    }

    /// A thousand inputs of a text that says little would drown the other columns. The settings play no part, so equal
    /// files give equal data sets.
    fn weigh_texts(&self, encoded: &EncodedTable) -> Result<Data, SpecArgsError> {
        let mut inputs = encoded.fit_inputs();
        let others = Column::before_texts(&inputs).len();
        let mut best = encoded.with_inputs(inputs.clone())?;
        if others == 0 || self.reader.is_dry() {
            return Ok(best);
        }
        let Some(mut least) = self.default_loss(&best)? else { return Ok(best) };
        for _ in 0..MAX_DAMPINGS {
            inputs[others..].iter_mut().for_each(|input| input.deviation *= DAMPING);
            let damped = encoded.with_inputs(inputs.clone())?;
            let Some(loss) = self.default_loss(&damped)?.filter(|loss| *loss < least) else {
                break;
            };
            best = damped;
            least = loss;
        }
        Ok(best)
    }

    /// Whether the settings expect one input per numeric column.
    pub(super) fn has_plain_recipe(&self) -> bool {
        let settings = &self.config.settings;
        settings.recipe == Some(Preset::Digits) || settings.objective == Some(Objective::Goodness)
    }

    /// Only its rows tell whether a table has free text, for which there is better advice.
    pub(super) fn refuse_to_tune_a_table(&self) -> Result<(), SpecArgsError> {
        if !self.is_table() {
            return Ok(());
        }
        let has_texts =
            self.config.settings.text.is_some() || self.read_with_texts()?.texts().is_some();
        Err(if has_texts { FeaturesError::TextNotTunable } else { FeaturesError::NotImages }.into())
    }

    fn read_with_texts(&self) -> Result<Data, DataError> {
        let settings = &self.config.settings;
        let unnamed =
            if self.requires_texts() { TextColumns::Required } else { TextColumns::Detected };
        self.reader.read(&self.request.with_hints(Hints {
            ignored: settings.ignore.clone().unwrap_or_default(),
            text: settings.text.clone().map_or(unnamed, TextColumns::Named),
            is_detailed: true,
            ..self.request.hints.clone()
        }))
    }

    fn default_encoder(&self, texts: &Texts) -> BackboneId {
        let encoder = default_text_encoder(texts, &self.config.settings);
        if encoder == multilingual_encoder() {
            self.tell(format!("many texts are not in English, so the encoder is {MULTILINGUAL_ENCODER} (--features chooses another)"));
        }
        encoder
    }
}

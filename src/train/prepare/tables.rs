//! The stages of a table, which may have free text.
//!
//! Rule: if the encoder cannot be had, a table with other inputs trains all the same, unless a flag asks for the text.
//! A lack of disk space or memory is always an error.

use super::{fallback::UnlessCancelled as _, request::Request, work::Work};
use crate::{
    backbone::{FeaturesError, default_text_encoder, encoding_seconds},
    data::{BackboneId, Column, Data, DataError, Hints, Remark, TextColumns, listed_names},
    ff::Objective,
    spec::{Features, MULTILINGUAL_ENCODER, Preset, SpecBuilder, multilingual_encoder},
    train::config::SpecArgsError,
};

/// Each trial weighs the texts less by this factor.
const DAMPING: f64 = 4.0;
const MAX_DAMPINGS: usize = 2;

/// A table as it was read, and the encoder if it has free text.
pub(super) struct Rows {
    table: Data,
    encoder: Option<BackboneId>,
}

impl Rows {
    /// The time that the features of its texts will take on one core; `None` without texts.
    pub(super) fn encoding_seconds(&self) -> Option<f64> {
        Some(encoding_seconds(self.table.texts()?, self.encoder.as_ref()?))
    }
}

fn requires_texts(request: &Request<'_>) -> bool {
    request.typed_network().is_some() || request.settings().text.is_some()
}

/// Whether the settings expect one input per numeric column.
fn has_plain_recipe(settings: &SpecBuilder) -> bool {
    settings.recipe == Some(Preset::Digits) || settings.objective == Some(Objective::Goodness)
}

/// The flag that rules free text out.
fn text_conflict(settings: &SpecBuilder) -> Option<&'static str> {
    if settings.is_federated() {
        Some("--placement federated")
    } else if settings.features == Some(Features::None) {
        Some("--features none")
    } else {
        None
    }
}

/// Reads the rows, with their texts if the settings allow those.
pub(super) fn read(request: &Request<'_>, work: &mut dyn Work<'_>) -> Result<Data, SpecArgsError> {
    let settings = request.settings();
    if !requires_texts(request) {
        return Ok(match settings.typed_input() {
            Some(input) if !settings.is_federated() => read_to_fit(request, work, input.values()),
            _ => read_as_usual(request, work),
        }?);
    }

    if let Some(flag) = text_conflict(settings) {
        return Err(FeaturesError::TextConflict(flag).into());
    }
    let table = read_with_texts(request, work)?;
    if table.texts().is_none() {
        return Err(FeaturesError::NoTexts.into());
    }
    Ok(table)
}

fn read_with_texts(request: &Request<'_>, work: &mut dyn Work<'_>) -> Result<Data, DataError> {
    let text = match &request.settings().text {
        Some(names) => TextColumns::Named(names.clone()),
        None if requires_texts(request) => TextColumns::Required,
        None => TextColumns::Detected,
    };
    work.read(&request.data.with_hints(Hints { text, ..request.hints(true) }))
}

fn read_as_usual(request: &Request<'_>, work: &mut dyn Work<'_>) -> Result<Data, DataError> {
    let settings = request.settings();
    if text_conflict(settings).is_some() || has_plain_recipe(settings) {
        return read_without_texts(request, work);
    }
    read_with_texts(request, work)
}

/// Reads a table in detail, unless the settings were written for one input a number.
fn read_without_texts(request: &Request<'_>, work: &mut dyn Work<'_>) -> Result<Data, DataError> {
    let settings = request.settings();
    // Federated machines publish the scales of their inputs, and quantiles are the cells of single rows.
    let is_detailed = !settings.is_federated() && !has_plain_recipe(settings);
    work.read(&request.data.with_hints(request.hints(is_detailed)))
}

/// The first reading that has `width` inputs. If none has, that number of `--layers` is a layer, and the usual one counts.
fn read_to_fit(
    request: &Request<'_>,
    work: &mut dyn Work<'_>,
    width: usize,
) -> Result<Data, DataError> {
    let fits = |result: &Result<Data, DataError>| {
        result.as_ref().is_ok_and(|data| data.shape().values() == width)
    };
    let plain = work.read(&request.data.with_hints(request.hints(false))).unless_cancelled()?;
    if fits(&plain) {
        return plain;
    }
    drop(plain);

    // A detailed reading that has found no text leaves nothing else to try.
    let usual = read_as_usual(request, work).unless_cancelled()?;
    if !has_plain_recipe(request.settings())
        && usual.as_ref().is_ok_and(|data| data.texts().is_none())
    {
        return usual;
    }
    let detailed = work.read(&request.data.with_hints(request.hints(true))).unless_cancelled()?;
    if fits(&detailed) {
        return detailed;
    }
    drop(detailed);

    // The width may count the words that a machine without an encoder has read.
    if text_conflict(request.settings()).is_none() {
        let with_words = read_with_words(request, work).unless_cancelled()?;
        let has_other_inputs = |data: &Data| !data.table().iter().all(Column::reads_text);
        if fits(&with_words) && with_words.as_ref().is_ok_and(has_other_inputs) {
            let remark = Remark::Other("read the free text as words, to fit --layers".to_owned());
            return Ok(with_words?.with_remark(Some(remark)));
        }
    }
    usual
}

fn read_with_words(request: &Request<'_>, work: &mut dyn Work<'_>) -> Result<Data, DataError> {
    let hints = Hints { text: TextColumns::Detected, is_bag_of_words: true, ..request.hints(true) };
    work.read(&request.data.with_hints(hints))
}

/// Reads `table` again, with its texts as words. That is far worse than an encoder, so it needs other inputs too.
fn read_without_encoder(
    request: &Request<'_>,
    work: &mut dyn Work<'_>,
    table: &Data,
) -> Result<Data, DataError> {
    let has_other_inputs = !Column::before_texts(table.table()).is_empty();
    if has_other_inputs {
        return read_with_words(request, work);
    }
    read_without_texts(request, work)
}

/// Refuses `--tune` for a table. Only the rows tell whether it has free text, for which there is better advice.
pub(super) fn refuse_tuning(
    request: &Request<'_>,
    work: &mut dyn Work<'_>,
) -> Result<(), SpecArgsError> {
    if !request.is_table() {
        return Ok(());
    }
    let has_texts =
        request.settings().text.is_some() || read_with_texts(request, work)?.texts().is_some();
    Err(if has_texts { FeaturesError::TextNotTunable } else { FeaturesError::NotImages }.into())
}

/// Fetches the encoder for the table's free text. If that is missing, the table may be read again.
pub(super) fn fetch_encoder(
    request: &Request<'_>,
    work: &mut dyn Work<'_>,
    table: Data,
    typed: Option<BackboneId>,
) -> Result<Rows, SpecArgsError> {
    let Some(texts) = table.texts() else { return Ok(Rows { table, encoder: None }) };
    let encoder = typed.unwrap_or_else(|| {
        let encoder = default_text_encoder(texts);
        if encoder == multilingual_encoder() {
            work.note(format!("many texts are not in English, so the encoder is {MULTILINGUAL_ENCODER} (--features chooses another)"));
        }
        encoder
    });

    let missing = match work.fetch_optional(&encoder) {
        Ok(()) => return Ok(Rows { table, encoder: Some(encoder) }),
        Err(missing @ FeaturesError::Missing { .. }) => missing,
        Err(error) => return Err(error.into()),
    };
    if !requires_texts(request)
        && let Ok(without) = read_without_encoder(request, work, &table).unless_cancelled()?
    {
        let columns = listed_names(&Column::text_names(table.table()));
        let has_words = Column::count_words(without.table()) > 0;
        let instead = if has_words { ", and sees only the frequent words" } else { "" };
        work.note(format!(
            "warning: the model will not understand the free text in {columns}{instead}, because {missing}"
        ));
        work.show(&without, false);
        return Ok(Rows { table: without, encoder: None });
    }

    // Only the first error says why the encoder was not fetched.
    work.require(&encoder).map_err(|_| missing)?;
    Ok(Rows { table, encoder: Some(encoder) })
}

/// The rows with the features of their texts.
///
/// A thousand inputs of a text that says little would drown the other columns, so trials weigh them. Only the defaults
/// play a part in that, so equal files give equal data sets.
pub(super) fn encode(
    work: &mut dyn Work<'_>,
    Rows { table, encoder }: Rows,
) -> Result<Data, SpecArgsError> {
    let Some(encoder) = encoder else { return Ok(table) };
    let encoded = work.text_features(table, &encoder)?;
    let mut inputs = encoded.fit_inputs();
    let others = Column::before_texts(&inputs).len();
    let mut best = encoded.with_inputs(inputs.clone())?;
    if others == 0 {
        return Ok(best);
    }

    let Some(mut least) = work.default_loss(&best)? else { return Ok(best) };
    for _ in 0..MAX_DAMPINGS {
        for input in &mut inputs[others..] {
            input.deviation *= DAMPING;
        }
        let damped = encoded.with_inputs(inputs.clone())?;
        match work.default_loss(&damped)? {
            Some(loss) if loss < least => (best, least) = (damped, loss),
            _ => break,
        }
    }
    Ok(best)
}

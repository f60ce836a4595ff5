//! A model's answers for rows that may have free text.

use ndarray::Array2;

use super::{Outputs, PredictError, Prediction};
use crate::{
    backbone::{FeaturesError, TextEncoder, is_unreadable, text_record},
    data::{BackboneId, Column, Domain, Images, PredictionBlock, RowNote},
    env::Env,
    ff::Fidelity,
    model::trained_network::Model,
    spec::MULTILINGUAL_ENCODER,
    system::pool::Pool,
    text::{shown, thousands},
};

/// The class probabilities and the note of each row.
#[derive(Default)]
pub(crate) struct RowAnswers {
    pub(crate) probabilities: Array2<f32>,
    pub(crate) notes: Vec<RowNote>,
    /// Empty unless they were asked for.
    pub(crate) embeddings: Vec<Vec<f32>>,
}

impl RowAnswers {
    pub(crate) fn outputs(&self, row: usize) -> Outputs<'_> {
        Outputs { row: self.probabilities.row(row), note: Some(&self.notes[row]) }
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = Outputs<'_>> {
        (0..self.notes.len()).map(|row| self.outputs(row))
    }

    pub(crate) fn prediction(&self, model: &Model, row: usize) -> Prediction {
        model.noted_prediction(self.probabilities.row(row).to_vec(), Some(&self.notes[row]))
    }
}

impl Model {
    /// Classifies a row with free text. `numbers` are those of its other columns, as for [`Model::predict_row`], and
    /// `texts` has one for each text column, in their order.
    ///
    /// # Errors
    /// If either has another length, or the model's text encoder is not on this machine.
    pub fn predict_text(
        &self,
        numbers: &[f64],
        texts: &[&str],
    ) -> Result<Prediction, PredictError> {
        Ok(self.answer_texts(Env::process(), numbers, texts, self.fidelity())?.prediction(self, 0))
    }

    /// As [`Model::predict_text`], in this environment.
    pub(crate) fn answer_texts(
        &self,
        env: &Env,
        numbers: &[f64],
        texts: &[&str],
        fidelity: Fidelity,
    ) -> Result<RowAnswers, PredictError> {
        let columns = Column::text_names(&self.spec.form.table);
        if columns.is_empty() {
            return Err(PredictError::NoText);
        }
        if texts.len() != columns.len() {
            return Err(PredictError::NeedsTexts(columns));
        }
        self.answer_fields(env, numbers, texts, fidelity)
    }

    /// Answers one row, which has a text for each text column.
    pub(super) fn answer_fields(
        &self,
        env: &Env,
        numbers: &[f64],
        texts: &[&str],
        fidelity: Fidelity,
    ) -> Result<RowAnswers, PredictError> {
        let inputs = &self.spec.form.table;
        // Table cells are trimmed too.
        let texts = Vec::from_iter(texts.iter().map(|text| text.trim()));
        let fields = fields(Column::before_texts(inputs), numbers)?;
        let (mut row, note) = Domain::new(inputs, &self.spec.hints()).encode(&fields, &texts);
        row.resize(inputs.len(), 0);
        let rows = Images::new(inputs.len(), row);
        Ok(self.answer_rows(env, &rows, &texts, vec![note], fidelity, &Pool::new(1))?)
    }

    pub(crate) fn answer_block(
        &self,
        env: &Env,
        block: &PredictionBlock<'_>,
        pool: &Pool,
    ) -> Result<RowAnswers, FeaturesError> {
        if block.samples().count() == 0 {
            return Ok(RowAnswers::default());
        }
        self.answer_rows(
            env,
            block.samples(),
            block.texts(),
            block.notes().to_vec(),
            self.fidelity(),
            pool,
        )
    }

    fn answer_rows(
        &self,
        env: &Env,
        rows: &Images,
        texts: &[&str],
        mut notes: Vec<RowNote>,
        fidelity: Fidelity,
        pool: &Pool,
    ) -> Result<RowAnswers, FeaturesError> {
        let mut with_features = None;
        if let Some(id) = self.spec.form.text_encoder() {
            let encoder = TextEncoder::cached(env, id)?;
            let inputs = self.text_inputs(&encoder, rows, texts, &mut notes, pool)?;
            let inputs = Vec::from_iter(inputs.iter().map(Vec::as_slice));
            with_features = Some(self.text_samples(&encoder, &inputs, fidelity, pool));
        }
        let probabilities =
            self.probabilities_in(env, with_features.as_ref().unwrap_or(rows), pool);
        Ok(RowAnswers { probabilities, notes, embeddings: Vec::new() })
    }

    /// Each row as helpers get it: a record that holds one for its other columns, and one for each text. Adds to the `notes`.
    pub(super) fn text_inputs(
        &self,
        encoder: &TextEncoder,
        rows: &Images,
        texts: &[&str],
        notes: &mut [RowNote],
        pool: &Pool,
    ) -> Result<Vec<Vec<u8>>, FeaturesError> {
        let tokenized: Vec<_> =
            pool.map(texts, |text| encoder.tokenize(text)).into_iter().collect::<Result<_, _>>()?;
        let columns = Column::text_names(&self.spec.form.table);
        let by_row = texts.chunks(columns.len()).zip(tokenized.chunks(columns.len()));
        for ((texts, tokenized), note) in by_row.zip(notes) {
            for (text, column) in texts.iter().zip(&columns) {
                if let Some(flaw) = flaw(text, column, encoder.id()) {
                    note.add(Some(column), flaw);
                }
            }
            if let Some(at) = tokenized.iter().position(|text| text.is_cut) {
                let limit = thousands(encoder.max_tokens() as u64);
                note.add(Some(&columns[at]), format!("the text was cut to at most {limit} tokens"));
            }
        }

        let others = Column::before_texts(&self.spec.form.table).len();
        let inputs = rows.rows().zip(tokenized.chunks(columns.len())).map(|(row, texts)| {
            let mut records = text_record::from_bytes(&row[..others]);
            for text in texts {
                records.extend(&text.record);
            }
            text_record::from_bytes(&records)
        });
        Ok(inputs.collect())
    }

    /// The samples for one or more rows of [`Model::text_inputs`]. They may come from a peer, so a missing part counts as empty.
    pub(super) fn text_samples(
        &self,
        encoder: &TextEncoder,
        inputs: &[&[u8]],
        fidelity: Fidelity,
        pool: &Pool,
    ) -> Images {
        let table = &self.spec.form.table;
        let columns = Column::text_names(table).len();
        let mut rows = Vec::new();
        let mut texts = Vec::new();
        for input in inputs {
            let mut records = text_record::split(text_record::body(input));
            let mut row = text_record::body(records.next().unwrap_or_default()).to_vec();
            row.resize(table.len(), 0);
            rows.push(row);
            texts.extend((0..columns).map(|_| records.next().unwrap_or_default()));
        }

        let features = encoder.features_on(pool, &texts, fidelity);
        let mut samples = Vec::new();
        for (row, features) in rows.iter().zip(features.chunks(features.len() / rows.len())) {
            Column::push_with_features(table, row, features, &mut samples);
        }
        Images::new(table.len(), samples)
    }
}

/// One number for each of [`Column::fields`], from those that [`Model::predict_row`] takes.
fn fields(inputs: &[Column], numbers: &[f64]) -> Result<Vec<f64>, PredictError> {
    let wanted = Column::fields(inputs).count();
    if numbers.len() == wanted {
        return Ok(numbers.to_vec());
    }
    if numbers.len() != inputs.len() {
        return Err(PredictError::Length { found: numbers.len(), wanted });
    }
    let mut fields = Vec::new();
    let mut start = 0;
    for (_, count) in Column::fields(inputs) {
        fields.push(numbers[start]);
        start += count;
    }
    Ok(fields)
}

/// Why a text tells the model nothing.
fn flaw(text: &str, column: &str, encoder: &BackboneId) -> Option<String> {
    let column = shown(column);
    if text.trim().is_empty() {
        return Some(format!("`{column}` is empty"));
    }
    is_unreadable(text, encoder).then(|| {
        format!("the English encoder cannot read the script of `{column}` (train with --features {MULTILINGUAL_ENCODER})")
    })
}

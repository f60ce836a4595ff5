//! Answers the rows of a table, a block at a time. The journal knows a row with free text by its inputs.

use std::convert::Infallible;

use ndarray::{Array2, ArrayView1};

use super::session::{Offer, Sample, Session};
use crate::{
    backbone::{FeaturesError, TextEncoder},
    data::{DataError, PredictionBlock, PredictionInput},
    model::prediction::texts::RowAnswers,
};

impl Session<'_> {
    pub(crate) fn answer_table<E: From<DataError> + From<FeaturesError>>(
        &self,
        table: &PredictionInput<'_>,
        mut each: impl FnMut(&PredictionBlock<'_>, RowAnswers) -> Result<(), E>,
    ) -> Result<(), E> {
        if let Some(encoder) = self.inference().encoder() {
            let offer_all = |offer: &mut Offer<'_>| {
                table.each_block(|block| {
                    let samples = self.text_samples(encoder, block, &mut [])?;
                    samples.iter().for_each(|sample| offer(Some(sample)));
                    Ok::<_, E>(())
                })
            };
            self.share(table.count(), offer_all).transpose()?;
        }
        let mut done = 0;
        let mut advance = |rows| {
            done += rows;
            self.report(done, table.count());
        };
        table.each_block(|block| each(block, self.answer_block(block, &mut advance)?))
    }

    fn text_samples(
        &self,
        encoder: &TextEncoder,
        block: &PredictionBlock<'_>,
        notes: &mut [Option<String>],
    ) -> Result<Vec<Sample>, FeaturesError> {
        let model = self.inference().model();
        let inputs =
            model.text_inputs(encoder, block.samples(), block.texts(), notes, self.pool())?;
        Ok(self.pool().map(&inputs, |input| {
            let Ok(sample) = self.sample(input, || Ok::<_, Infallible>(input.clone()));
            sample
        }))
    }

    fn answer_block(
        &self,
        block: &PredictionBlock<'_>,
        advance: &mut dyn FnMut(usize),
    ) -> Result<RowAnswers, FeaturesError> {
        let model = self.inference().model();
        let count = block.samples().count();
        let Some(encoder) = self.inference().encoder() else {
            self.count_computed(count);
            return model.answer_block(block, self.pool()).inspect(|_| advance(count));
        };
        let mut notes = block.notes().to_vec();
        let mut samples = self.text_samples(encoder, block, &mut notes)?.into_iter();
        let mut probabilities = Array2::zeros((count, model.spec.network.classes));
        for first in (0..count).step_by(self.batch()) {
            let answers = self.answer(samples.by_ref().take(self.batch()).collect());
            for (row, answer) in (first..).zip(&answers) {
                probabilities
                    .row_mut(row)
                    .assign(&ArrayView1::from(&answer.prediction.probabilities));
            }
            advance(answers.len());
        }
        Ok(RowAnswers { probabilities, notes })
    }
}

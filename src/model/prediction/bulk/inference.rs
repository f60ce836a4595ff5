//! A model with its networks loaded. The machine with the samples and its helpers run the same one.

use std::sync::Arc;

use ffp2p_proto::BlobRef;

use super::answer::Answer;
use crate::{
    backbone::{FeaturesError, PHOTO_BATCH, PieceFormat, Round, TEXT_BATCH, Task, TextEncoder},
    data::Column,
    env::Env,
    ff::{Fidelity, Workers as _},
    model::{prediction::image_classifier::ImageClassifier, trained_network::Model},
    system::pool::Pool,
};

/// Small enough that the first results appear quickly.
const MAX_IMAGE_BATCH: usize = 64;

pub(crate) struct Inference {
    model: Arc<Model>,
    fidelity: Fidelity,
    images: ImageClassifier<Arc<Model>>,
    encoder: Option<Arc<TextEncoder>>,
}

impl Inference {
    /// Fails if a pretrained network is not in the cache.
    pub(crate) fn new(env: &Env, model: Arc<Model>, is_fast: bool) -> Result<Self, FeaturesError> {
        let fidelity = if is_fast { Fidelity::Fast } else { Fidelity::Precise };
        Ok(Self {
            images: ImageClassifier::new(env, Arc::clone(&model), fidelity)?,
            encoder: model
                .spec
                .form
                .text_encoder()
                .map(|id| TextEncoder::cached(env, id))
                .transpose()?,
            model,
            fidelity,
        })
    }

    pub(crate) fn model(&self) -> &Model {
        &self.model
    }

    pub(crate) fn has_detector(&self) -> bool {
        self.images.has_detector()
    }

    pub(super) fn fidelity(&self) -> Fidelity {
        self.fidelity
    }

    pub(super) fn images(&self) -> &ImageClassifier<Arc<Model>> {
        &self.images
    }

    pub(super) fn encoder(&self) -> Option<&TextEncoder> {
        self.encoder.as_deref()
    }

    /// The work that helpers do with the model's `file`.
    pub(crate) fn round(&self, file: BlobRef) -> Round {
        let table = &self.model.spec.form.table;
        let format = match &self.encoder {
            Some(encoder) => PieceFormat::for_rows(
                encoder.id(),
                Column::text_names(table).len(),
                Column::before_texts(table).len(),
            ),
            None => self.images.piece_format(),
        };
        let task = Task::Answers { model: file, is_fast: self.fidelity == Fidelity::Fast };
        Round { task, format, row_len: Answer::encoded_len(&self.model) }
    }

    /// The inputs that are computed at a time. An interruption loses their answers.
    pub(super) fn batch(&self, pool: &Pool) -> usize {
        if self.encoder.is_some() {
            TEXT_BATCH * pool.count()
        } else if self.model.spec.form.frame().is_some() {
            MAX_IMAGE_BATCH.min(PHOTO_BATCH * pool.count())
        } else {
            MAX_IMAGE_BATCH
        }
    }

    /// The encoded answers, one after the other.
    pub(crate) fn answer(&self, env: &Env, pool: &Pool, inputs: &[&[u8]]) -> Vec<u8> {
        let answers =
            inputs.chunks(self.batch(pool)).flat_map(|batch| self.answer_batch(env, pool, batch));
        answers.flat_map(|answer| answer.to_bytes(&self.model)).collect()
    }

    fn answer_batch(&self, env: &Env, pool: &Pool, inputs: &[&[u8]]) -> Vec<Answer> {
        if let Some(encoder) = &self.encoder {
            let found = self.model.text_probabilities(env, encoder, inputs, self.fidelity, pool);
            let predictions =
                found.rows().into_iter().map(|row| self.model.prediction(row.to_vec()));
            return predictions
                .map(|prediction| Answer { prediction, is_inverted: false })
                .collect();
        }
        let (images, inverted): (_, Vec<_>) =
            pool.map(inputs, |input| self.images.split_input(input)).into_iter().unzip();
        let predictions = self.images.predict(images, pool).into_iter().zip(inverted);
        predictions.map(|(prediction, is_inverted)| Answer { prediction, is_inverted }).collect()
    }
}

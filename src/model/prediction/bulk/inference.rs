//! A model with its networks loaded, and its answers. The machine with the samples and its helpers run the same model.

use std::sync::Arc;

use ffp2p_proto::BlobRef;
use ndarray::ArrayView1;

use crate::{
    backbone::{FeaturesError, PHOTO_BATCH, PieceFormat, Round, TEXT_BATCH, Task, TextEncoder},
    data::{Column, Images},
    env::Env,
    ff::{Fidelity, Workers as _},
    model::{
        prediction::{Prediction, image_classifier::ImageClassifier},
        trained_network::Model,
    },
    system::pool::Pool,
};

/// Small enough that the first results appear quickly.
const MAX_IMAGE_BATCH: usize = 64;

pub(crate) struct Inference {
    model: Arc<Model>,
    fidelity: Fidelity,
    images: ImageClassifier<Arc<Model>>,
    encoder: Option<Arc<TextEncoder>>,
    /// The layer whose outputs come with each answer.
    embedded_layer: Option<usize>,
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
            embedded_layer: None,
        })
    }

    /// Adds the outputs of a layer to the answers. Neither a journal nor a helper has those.
    pub(crate) fn with_embeddings(self, layer: Option<usize>) -> Self {
        Self { embedded_layer: layer, ..self }
    }

    /// A row for each sample, or none if no layer was asked for.
    pub(super) fn embeddings(&self, samples: &Images, pool: &Pool) -> Vec<Vec<f32>> {
        let Some(layer) = self.embedded_layer else { return Vec::new() };
        self.model.embeddings(samples, layer, pool)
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
        let answers = self.answers(env, pool, inputs);
        answers.iter().flat_map(|answer| answer.to_bytes(&self.model)).collect()
    }

    pub(super) fn answers(&self, env: &Env, pool: &Pool, inputs: &[&[u8]]) -> Vec<Answer> {
        inputs
            .chunks(self.batch(pool))
            .flat_map(|batch| self.answer_batch(env, pool, batch))
            .collect()
    }

    fn answer_batch(&self, env: &Env, pool: &Pool, inputs: &[&[u8]]) -> Vec<Answer> {
        if let Some(encoder) = &self.encoder {
            let samples = self.model.text_samples(encoder, inputs, self.fidelity, pool);
            let found = self.model.probabilities_in(env, &samples, pool);
            let predictions =
                found.rows().into_iter().map(|row| self.model.prediction(row.to_vec()));
            return self.with_samples(
                predictions.map(|prediction| (prediction, false)),
                &samples,
                pool,
            );
        }
        let (images, inverted): (_, Vec<_>) =
            pool.map(inputs, |input| self.images.split_input(input)).into_iter().unzip();
        let answered = self.images.answer(images, pool);
        let predictions = self.images.predictions(&answered, pool).into_iter().zip(inverted);
        self.with_samples(predictions, &answered.samples, pool)
    }

    /// The answers for these samples, from their predictions and whether they were inverted.
    fn with_samples(
        &self,
        predictions: impl Iterator<Item = (Prediction, bool)>,
        samples: &Images,
        pool: &Pool,
    ) -> Vec<Answer> {
        let mut embeddings = self.embeddings(samples, pool).into_iter();
        let answers = predictions.map(|(prediction, is_inverted)| Answer {
            prediction,
            is_inverted,
            embedding: embeddings.next().unwrap_or_default(),
        });
        answers.collect()
    }
}

/// The classes that an answer keeps, which are as many as `--top` can show. The others get a probability of 0.
const KEPT_CLASSES: usize = 256;
const CLASS_BYTES: usize = size_of::<u16>() + size_of::<f32>();

const UNFAMILIAR: u8 = 1;
const INVERTED: u8 = 2;

/// The number of outputs that an answer keeps. Any label may be part of an answer, so all labels are kept.
fn kept(model: &Model) -> usize {
    let outputs = model.spec.network.classes;
    if model.spec.target().is_class() { outputs.min(KEPT_CLASSES) } else { outputs }
}

/// The labels of the `top` likeliest classes, in that order.
pub(crate) fn likeliest(row: ArrayView1<'_, f32>, top: usize) -> Vec<usize> {
    let mut classes = Vec::from_iter(row.iter().copied().zip(0..));
    let by_rank = |one: &(f32, usize), other: &(f32, usize)| {
        other.0.total_cmp(&one.0).then_with(|| one.1.cmp(&other.1))
    };
    if top < classes.len() {
        classes.select_nth_unstable_by(top, by_rank);
        classes.truncate(top);
    }
    classes.sort_unstable_by(by_rank);
    classes.into_iter().map(|(_, label)| label).collect()
}

/// An answer as the journal keeps it and as helpers send it.
///
/// A byte of flags comes first. Each of the likeliest classes follows with its label in two bytes, and its probability in four.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Answer {
    pub(crate) prediction: Prediction,
    /// Whether the image was inverted to match the training images.
    pub(crate) is_inverted: bool,
    /// Empty unless it was asked for. The bytes leave it out.
    pub(crate) embedding: Vec<f32>,
}

impl Answer {
    pub(super) fn encoded_len(model: &Model) -> usize {
        1 + kept(model) * CLASS_BYTES
    }

    pub(super) fn is_possible(&self, model: &Model) -> bool {
        self.prediction
            .probabilities
            .iter()
            .all(|probability| model.spec.target().allows_output(*probability))
    }

    pub(super) fn to_bytes(&self, model: &Model) -> Vec<u8> {
        let Prediction { probabilities, is_out_of_distribution, .. } = &self.prediction;
        let flags =
            u8::from(*is_out_of_distribution) * UNFAMILIAR + u8::from(self.is_inverted) * INVERTED;
        let mut bytes = vec![flags];
        for label in likeliest(probabilities.into(), kept(model)) {
            bytes.extend((label as u16).to_le_bytes());
            bytes.extend(probabilities[label].to_le_bytes());
        }
        bytes
    }

    /// `None` if the bytes are no answer of this model.
    pub(super) fn from_bytes(model: &Model, bytes: &[u8]) -> Option<Self> {
        if bytes.len() != Self::encoded_len(model) {
            return None;
        }

        let (flags, classes) = bytes.split_first()?;
        let mut probabilities = vec![0.0; model.spec.network.classes];
        for [low, high, probability @ ..] in classes.as_chunks::<CLASS_BYTES>().0 {
            let label = usize::from(u16::from_le_bytes([*low, *high]));
            *probabilities.get_mut(label)? = f32::from_le_bytes(*probability);
        }
        let prediction = Prediction {
            is_out_of_distribution: flags & UNFAMILIAR != 0,
            ..model.prediction(probabilities)
        };
        Some(Self { prediction, is_inverted: flags & INVERTED != 0, embedding: Vec::new() })
    }
}

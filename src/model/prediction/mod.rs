//! A model's answer about one sample.
//!
//! Rule: a file gets the same answer as from `ffp2p predict`.

mod answer_form;
pub(crate) mod bulk;
mod explanation;
mod image_classifier;
mod image_reader;
mod ood_detector;
mod predictor;
mod sorter;
mod texts;

use std::{
    fs::File,
    io::{self, Read},
    path::Path,
};

use self::image_classifier::ImageClassifier;
pub(crate) use self::{
    answer_form::{AnswerForm, Outputs, outputs_in_words},
    ood_detector::OodDetector,
    texts::RowAnswers,
};
pub use self::{explanation::Explanation, predictor::Predictor, sorter::Sorter};
use super::trained_network::Model;
use crate::{
    backbone::FeaturesError,
    data::{Column, DataError, ImageFlaw, MAX_FILE, RowNote, listed_names},
    env::{Cancelled, Env},
    ff::{Estimate, Fidelity},
    text::shown_path,
};

/// The note on a photo for which [`Prediction::is_out_of_distribution`].
pub(crate) const UNLIKE: &str = "it is unlike the training photos, so the answer is a guess";

/// A label that a sample is predicted to have.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct PredictedLabel {
    /// Its name.
    pub name: String,
    /// At least the model's threshold.
    pub probability: f32,
}

/// The likeliest class of a sample, its labels, or its number.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Prediction {
    /// The number of the class, from 0.
    pub label: usize,
    /// The name of the class, or its number where classes have no names. Labels and numbers have their whole answer here, in words.
    pub class: String,
    /// The probabilities of all classes or labels. A number has its [output](crate::ff::Target) here.
    pub probabilities: Vec<f32>,
    /// Whether the sample is unlike those of the training, so that the answer is a guess. A row then has no interval, and
    /// its `note` says why. Of the models of photos, only quick models and a tuned transformer can tell.
    pub is_out_of_distribution: bool,
    /// The answer of a model of several labels, the likeliest first.
    pub labels: Vec<PredictedLabel>,
    /// The answer of a model of a number.
    pub number: Option<Estimate>,
    /// Why the answer for a row or a text may be a guess, as `ffp2p predict` words it: a cell is missing, unreadable or far
    /// outside the training's range, or a text is empty or was cut.
    pub note: Option<String>,
}

impl Prediction {
    /// The probability of its class.
    #[must_use]
    pub fn confidence(&self) -> f32 {
        self.probabilities.get(self.label).copied().unwrap_or(0.0)
    }
}

/// The reason why a model cannot answer.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PredictError {
    /// The sample has another size than the training samples.
    #[error("the sample has {found} values; give {wanted}")]
    Length {
        /// The values given.
        found: usize,
        /// The values of a training sample.
        wanted: usize,
    },
    /// An image was given to a model of a table.
    #[error("this model was trained on a table; call `predict_row`")]
    NeedsRow,
    /// A row was given to a model of images.
    #[error("this model was trained on images; call `predict` or `predict_file`")]
    NeedsImage,
    /// This file cannot be read.
    #[error("{0}: {1}")]
    Io(String, #[source] io::Error),
    /// This file is no usable image.
    #[error("{0} {1}")]
    Image(String, #[source] ImageFlaw),
    /// The model's backbone is not on this machine.
    #[error(transparent)]
    Features(#[from] FeaturesError),
    /// The model reads these columns of free text, which [`Model::predict_text`] takes.
    #[error("this model needs one text for each of these columns: {}", listed_names(.0))]
    NeedsTexts(Vec<String>),
    /// A text was given to a model without a text encoder.
    #[error("this model has no text encoder; give it what it was trained on")]
    NoText,
    /// A folder, an archive or a table cannot be read.
    #[error(transparent)]
    Data(#[from] DataError),
    /// Only a model of classes can explain its answer.
    #[error(
        "this model predicts labels or a number, and only one of classes can explain its answer"
    )]
    NeedsClasses,
}

impl From<Cancelled> for PredictError {
    fn from(cancelled: Cancelled) -> Self {
        Self::Features(cancelled.into())
    }
}

impl Model {
    /// Classifies an image of the training size, given channel by channel and row by row. A model of photos takes
    /// 3 x 224 x 224 pixels as well as its own size.
    ///
    /// # Errors
    /// If it has another size, or the model was trained on a table.
    pub fn predict(&self, pixels: &[u8]) -> Result<Prediction, PredictError> {
        let classifier = self.image_classifier(Env::process())?;
        Ok(classifier.predict_one(classifier.resize(pixels)?))
    }

    /// Classifies an image file, which is cropped and resized as the training images were.
    ///
    /// # Errors
    /// If it is no readable image, or the model was trained on a table.
    pub fn predict_file(&self, path: impl AsRef<Path>) -> Result<Prediction, PredictError> {
        let classifier = self.image_classifier(Env::process())?;
        let path = path.as_ref();
        let bytes = File::open(path)
            .and_then(read_bounded)
            .map_err(|error| PredictError::Io(shown_path(path), error))?;
        Ok(classifier.predict_one(classifier.decode_named(&shown_path(path), &bytes)?))
    }

    /// As [`Model::predict_file`], for the bytes of a file that errors call `name`.
    ///
    /// # Errors
    /// If it is no usable image, or the model was trained on a table.
    pub fn predict_encoded(&self, name: &str, file: &[u8]) -> Result<Prediction, PredictError> {
        let classifier = self.image_classifier(Env::process())?;
        Ok(classifier.predict_one(classifier.decode_named(name, file)?))
    }

    /// Classifies a row with one number for each numeric column and each category of `spec.form.table`: NaN for a
    /// missing number, and 1 or 0 for a category. The number may also be repeated for each entry of its column.
    ///
    /// # Errors
    /// If it has another length, or the model was trained on images or free text.
    pub fn predict_row(&self, numbers: &[f64]) -> Result<Prediction, PredictError> {
        if self.spec.form.table.is_empty() {
            return Err(PredictError::NeedsImage);
        }
        let inputs = &self.spec.form.table;
        if self.spec.form.has_texts() {
            return Err(PredictError::NeedsTexts(Column::text_names(inputs)));
        }
        Ok(self.answer_fields(Env::process(), numbers, &[], self.fidelity())?.prediction(self, 0))
    }

    /// How its pretrained network answers, unless the user chooses. A stored model keeps its answers.
    pub(crate) fn fidelity(&self) -> Fidelity {
        if self.spec.extensions().answers_as_scored { Fidelity::Fast } else { Fidelity::Precise }
    }

    fn image_classifier(&self, env: &Env) -> Result<ImageClassifier<&Self>, PredictError> {
        if self.spec.form.table.is_empty() {
            Ok(ImageClassifier::new(env, self, self.fidelity())?)
        } else {
            Err(PredictError::NeedsRow)
        }
    }

    /// The answer that one row of [`Model::probabilities`] gives.
    pub(crate) fn prediction(&self, probabilities: Vec<f32>) -> Prediction {
        self.noted_prediction(probabilities, None)
    }

    /// `note` is that on a row of a table.
    fn noted_prediction(&self, probabilities: Vec<f32>, note: Option<&RowNote>) -> Prediction {
        let best = probabilities.iter().enumerate().min_by(|(_, a), (_, b)| b.total_cmp(a));
        let label = best.map_or(0, |(label, _)| label);
        let name = |label: usize| {
            self.spec.form.classes.get(label).cloned().unwrap_or_else(|| label.to_string())
        };
        let target = self.spec.target();
        let present =
            target.as_labels().map(|labels| answer_form::present(labels, (&probabilities).into()));
        let labels =
            Vec::from_iter(present.into_iter().flatten().map(|label| PredictedLabel {
                name: name(label),
                probability: probabilities[label],
            }));
        let number = Outputs { row: (&probabilities).into(), note }.estimate(target);
        let class = match number {
            Some(estimate) => answer_form::estimate_in_words(estimate),
            None if target.is_class() => name(label),
            None => Vec::from_iter(labels.iter().map(|label| label.name.as_str()))
                .join(answer_form::LABEL_SEPARATOR),
        };
        Prediction {
            label,
            class,
            probabilities,
            is_out_of_distribution: note.is_some_and(RowNote::is_guess),
            labels,
            number,
            note: note.and_then(RowNote::in_words),
        }
    }
}

/// Reads one byte over the limit, so that an oversized file is detected.
fn read_bounded(file: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    file.take(MAX_FILE + 1).read_to_end(&mut bytes).map(|_| bytes)
}

//! A model's answer about one sample.
//!
//! Rule: a file gets the same answer as from `ffp2p predict`.

use std::{
    fs::File,
    io::{self, Read as _},
    path::Path,
};

use super::trained_network::Model;
use crate::{
    data::{Column, ImageFlaw, Images, MAX_FILE, picture},
    ff::Inline,
    text::shown_path,
};

/// The likeliest class of a sample.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Prediction {
    /// Its number, from 0.
    pub label: usize,
    /// Its name, or its number where classes have no names.
    pub class: String,
    /// The probabilities of all classes, by label.
    pub probabilities: Vec<f32>,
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
}

impl Model {
    /// Classifies an image of the training size, given channel by channel and row by row.
    ///
    /// # Errors
    /// If it has another size, or the model was trained on a table.
    pub fn predict(&self, pixels: &[u8]) -> Result<Prediction, PredictError> {
        self.expect_images()?;
        self.classify(pixels.to_vec())
    }

    /// Classifies an image file, which is cropped and resized as the training images were.
    ///
    /// # Errors
    /// If it is no readable image, or the model was trained on a table.
    pub fn predict_file(&self, path: impl AsRef<Path>) -> Result<Prediction, PredictError> {
        self.expect_images()?;
        let (path, form, mut bytes) = (path.as_ref(), &self.spec.form, Vec::new());
        let read =
            File::open(path).and_then(|file| file.take(MAX_FILE + 1).read_to_end(&mut bytes));
        read.map_err(|error| PredictError::Io(shown_path(path), error))?;
        let mut pixels = picture(&bytes, form.measures(), form.conventions.bits)
            .map_err(|flaw| PredictError::Image(shown_path(path), flaw))?;
        self.spec.background().adapt(&mut pixels, form.measures());
        self.classify(pixels)
    }

    /// Classifies a row with one number for each entry of `spec.form.table`: NaN for a missing number, and 1 or 0
    /// for a category.
    ///
    /// # Errors
    /// If it has another length, or the model was trained on images.
    pub fn predict_row(&self, numbers: &[f64]) -> Result<Prediction, PredictError> {
        if self.spec.form.table.is_empty() {
            return Err(PredictError::NeedsImage);
        }
        self.classify(Column::scaled(&self.spec.form.table, numbers))
    }

    fn expect_images(&self) -> Result<(), PredictError> {
        if self.spec.form.table.is_empty() { Ok(()) } else { Err(PredictError::NeedsRow) }
    }

    fn classify(&self, sample: Vec<u8>) -> Result<Prediction, PredictError> {
        let wanted = self.spec.form.measures().into_iter().product();
        if sample.len() != wanted {
            return Err(PredictError::Length { found: sample.len(), wanted });
        }
        let probabilities =
            self.probabilities(&Images::new(wanted, sample), &Inline).row(0).to_vec();
        let best = probabilities.iter().enumerate().min_by(|a, b| b.1.total_cmp(a.1));
        let label = best.map_or(0, |(label, _)| label);
        let class = self.spec.form.names(label + 1).swap_remove(label);
        Ok(Prediction { label, class, probabilities })
    }
}

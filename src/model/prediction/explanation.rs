//! Why a model gave its answer: the parts of the photo that counted, and the training photos that resemble it.
//!
//! The parts are found by hiding each in turn (Zeiler and Fergus 2014). That needs only answers, so it holds for every
//! kind of model, also for the quick one, whose layer is not linear in the patches.

use ndarray::ArrayView1;

use super::{PredictError, Prediction, image_classifier::Answered};
use crate::{
    data::{Data, png_file},
    env::Env,
    model::trained_network::Model,
    system::pool::Pool,
};

const CELLS: usize = Explanation::CELLS;

/// The side of the square that is hidden, in cells. A smaller one would leave most objects recognisable.
const HIDDEN: usize = 2;

/// The places of that square along a side.
const PLACES: usize = CELLS - HIDDEN + 1;

/// The longer side of the picture, in pixels.
const PICTURE_SIDE: usize = 448;

/// The colour of the parts that counted, and its opacity on the one that counted most.
const HIGHLIGHT: [f32; 3] = [255.0, 80.0, 0.0];
const OPACITY: f32 = 0.75;

/// A smaller change of the log-odds is noise.
const MIN_LOSS: f32 = 0.05;

/// An answer for a photo, with its reasons.
#[derive(Clone, Debug)]
pub struct Explanation {
    prediction: Prediction,
    /// Channels, height and width of `pixels`.
    measures: [usize; 3],
    /// The photo as the model sees it.
    pixels: Vec<u8>,
    /// The model's input for it; of an ensemble, that of the quick member.
    sample: Vec<u8>,
    weights: [[f32; CELLS]; CELLS],
}

/// The photo with a square of cells in its mean colour.
fn hidden(pixels: &[u8], [_, height, width]: [usize; 3], top: usize, left: usize) -> Vec<u8> {
    let span = |first: usize, side: usize| first * side / CELLS..(first + HIDDEN) * side / CELLS;
    let mut changed = pixels.to_vec();
    for plane in changed.chunks_exact_mut(height * width) {
        let mean = plane.iter().map(|value| usize::from(*value)).sum::<usize>() / plane.len();
        for row in span(top, height) {
            plane[row * width..][span(left, width)].fill(mean as u8);
        }
    }
    changed
}

/// Unlike a probability, this still changes where the model is all but certain.
fn log_odds(probabilities: ArrayView1<'_, f32>, label: usize) -> f32 {
    let others = probabilities.iter().enumerate().filter(|(other, _)| *other != label);
    let against: f32 = others.map(|(_, probability)| probability).sum();
    probabilities[label].max(f32::MIN_POSITIVE).ln() - against.max(f32::MIN_POSITIVE).ln()
}

/// For each cell, the mean loss of the squares that hid it, as a share of the largest.
fn cell_weights(losses: &[f32]) -> [[f32; CELLS]; CELLS] {
    let places = |cell: usize| (cell + 1).saturating_sub(HIDDEN)..(cell + 1).min(PLACES);
    let mut means = [[0.0; CELLS]; CELLS];
    for (row, cells) in means.iter_mut().enumerate() {
        for (column, mean) in cells.iter_mut().enumerate() {
            let squares =
                places(row).flat_map(|top| places(column).map(move |left| top * PLACES + left));
            let sum: f32 = squares.map(|square| losses[square].max(0.0)).sum();
            *mean = sum / (places(row).len() * places(column).len()) as f32;
        }
    }

    let largest = means.as_flattened().iter().copied().fold(f32::MIN_POSITIVE, f32::max);
    let matters = losses.iter().any(|loss| *loss >= MIN_LOSS);
    means.map(|row| row.map(|mean| if matters { mean / largest } else { 0.0 }))
}

impl Model {
    /// As [`Model::predict_encoded`], with the reasons. It takes as long as 26 answers.
    ///
    /// # Errors
    /// If it is no usable image, or the model was trained on a table, or does not predict a class.
    pub fn explain(
        &self,
        name: &str,
        file: &[u8],
        pool: &Pool,
    ) -> Result<Explanation, PredictError> {
        if !self.spec.target().is_class() {
            return Err(PredictError::NeedsClasses);
        }
        let classifier = self.image_classifier(Env::process())?;
        let image = classifier.decode_named(name, file)?;
        let variants = (0..PLACES * PLACES).map(|at| {
            classifier.edited(&image, |pixels, measures| {
                hidden(pixels, measures, at / PLACES, at % PLACES)
            })
        });
        let images = [image.clone()].into_iter().chain(variants).collect();
        let answered = classifier.answer(images, pool);
        let prediction = classifier.prediction(&answered, 0);
        let Answered { samples, quick_samples, probabilities: answers, .. } = answered;
        let sample = quick_samples.unwrap_or(samples).row(0).to_vec();
        let odds = |at: usize| log_odds(answers.row(at), prediction.label);
        let losses: Vec<f32> = (1..answers.nrows()).map(|at| odds(0) - odds(at)).collect();
        Ok(Explanation {
            prediction,
            measures: classifier.measures(),
            pixels: image.into_pixels(),
            sample,
            weights: cell_weights(&losses),
        })
    }
}

impl Explanation {
    /// The cells along each side of the photo.
    pub const CELLS: usize = 6;

    /// The similar photos that the terminal and the page show.
    pub(crate) const NEAREST: usize = 4;

    /// The answer that is explained.
    #[must_use]
    pub fn prediction(&self) -> &Prediction {
        &self.prediction
    }

    /// How much each cell counted for the answer, from 0 to 1, row by row. The cells cover what the model sees of the
    /// photo, which may be only its middle.
    #[must_use]
    pub fn weights(&self) -> &[f32] {
        self.weights.as_flattened()
    }

    /// The weight at a place, given as shares of the height and the width. It is interpolated between the cells' centres.
    fn weight_at(&self, down: f32, across: f32) -> f32 {
        let between = |share: f32| {
            let place = (share * CELLS as f32 - 0.5).clamp(0.0, (CELLS - 1) as f32);
            let first = (place as usize).min(CELLS - 2);
            (first, place - first as f32)
        };
        let (row, lower) = between(down);
        let (column, right) = between(across);
        let along = |row: &[f32; CELLS]| row[column] * (1.0 - right) + row[column + 1] * right;
        along(&self.weights[row]) * (1.0 - lower) + along(&self.weights[row + 1]) * lower
    }

    /// What [`Explanation::picture`] shows.
    pub(crate) fn caption(&self) -> &'static str {
        match self.weights().iter().any(|weight| *weight > 0.0) {
            true => "hiding the orange parts makes the model less sure",
            false => "no single part mattered: hiding any one leaves the model as sure",
        }
    }

    /// A PNG file of what the model sees, and beside it a grey copy with the parts that counted in orange.
    ///
    /// # Errors
    /// If it cannot be encoded.
    pub fn picture(&self) -> std::io::Result<Vec<u8>> {
        let [channels, height, width] = self.measures;
        let zoom = (PICTURE_SIDE / height.max(width)).max(1);
        let rows = zoom * height;
        let columns = zoom * width;
        let mut planes = Vec::new();
        let pixel = |plane: usize, y: usize, x: usize| {
            self.pixels[(plane % channels * height + y / zoom) * width + x / zoom]
        };
        for (plane, highlight) in HIGHLIGHT.into_iter().enumerate() {
            for y in 0..rows {
                planes.extend((0..columns).map(|x| pixel(plane, y, x)));
                planes.extend((0..columns).map(|x| {
                    let grey = (0..3).map(|plane| f32::from(pixel(plane, y, x))).sum::<f32>() / 3.0;
                    let opacity =
                        OPACITY * self.weight_at(y as f32 / rows as f32, x as f32 / columns as f32);
                    (grey + opacity * (highlight - grey)) as u8
                }));
            }
        }
        png_file([3, rows, 2 * columns], &planes).map_err(std::io::Error::other)
    }

    /// The training samples of `data` that resemble the photo most, the nearest first. Only features can tell, so the
    /// list is empty unless `data` has those of the model.
    #[must_use]
    pub fn nearest(&self, data: &Data, count: usize) -> Vec<usize> {
        if data.backbone().is_none() || data.shape().values() != self.sample.len() {
            return Vec::new();
        }
        let rows = (0..data.train_split().count()).map(|at| data.sample(at));
        let mut nearest = by_similarity(&self.sample, rows);
        nearest.truncate(count);
        nearest
    }
}

/// The indices of `rows` by their cosine with `sample`, after each feature is standardised over the rows.
fn by_similarity(
    sample: &[u8],
    rows: impl ExactSizeIterator<Item = Vec<u8>> + Clone,
) -> Vec<usize> {
    let mut means = vec![0.0; sample.len()];
    let mut squares = vec![0.0; sample.len()];
    for row in rows.clone() {
        for ((mean, square), value) in means.iter_mut().zip(&mut squares).zip(&row) {
            *mean += f64::from(*value) / rows.len() as f64;
            *square += f64::from(*value).powi(2) / rows.len() as f64;
        }
    }

    // One step of the bytes is added, so that a feature which hardly varies does not decide.
    let scales: Vec<f64> = means
        .iter()
        .zip(&squares)
        .map(|(mean, square)| (square - mean * mean + 1.0).sqrt().recip())
        .collect();
    let standardized = |row: &[u8]| -> Vec<f64> {
        let all = row.iter().zip(&means).zip(&scales);
        all.map(|((value, mean), scale)| (f64::from(*value) - mean) * scale).collect()
    };
    let dot = |one: &[f64], other: &[f64]| one.iter().zip(other).map(|(a, b)| a * b).sum::<f64>();
    let own = standardized(sample);
    let similarities: Vec<f64> = rows
        .clone()
        .map(|row| {
            let other = standardized(&row);
            dot(&own, &other) / dot(&other, &other).sqrt().max(f64::MIN_POSITIVE)
        })
        .collect();

    let mut order: Vec<usize> = (0..rows.len()).collect();
    order.sort_by(|one, other| similarities[*other].total_cmp(&similarities[*one]));
    order
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cell_that_every_harmful_square_hides_counts_most() {
        for cell in 0..CELLS * CELLS {
            let photo: Vec<u8> = (0..CELLS * CELLS).map(|at| 255 * u8::from(at == cell)).collect();
            let loss = |at: usize| {
                f32::from(255 - hidden(&photo, [1, CELLS, CELLS], at / PLACES, at % PLACES)[cell])
            };
            let weights = cell_weights(&Vec::from_iter((0..PLACES * PLACES).map(loss)));
            let weights = weights.as_flattened();
            assert_eq!(weights[cell], 1.0);
            assert_eq!(weights[(cell + CELLS * CELLS / 2) % (CELLS * CELLS)], 0.0);
        }
    }

    #[test]
    fn a_feature_that_all_photos_share_does_not_make_them_similar() {
        let rows: [&[u8]; 3] = [&[250, 0, 20], &[250, 20, 0], &[250, 12, 10]];
        assert_eq!(by_similarity(&[0, 19, 1], rows.iter().map(|row| row.to_vec())), [1, 2, 0]);
    }

    #[test]
    fn noise_is_not_blown_up_into_a_map() {
        assert_eq!(cell_weights(&[0.001; PLACES * PLACES]), [[0.0; CELLS]; CELLS]);
    }
}

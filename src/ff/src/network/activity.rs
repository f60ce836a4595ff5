//! What the layers do with labelled samples: their goodness, and their dead units.

use std::collections::BTreeSet;

use ndarray::Array2;
use serde::{Deserialize, Serialize};

use crate::{
    numerics::{matrix::flat, reductions::add},
    samples::Label,
};

/// One layer's response to a block of images.
#[derive(Debug, Default)]
pub(super) struct Response {
    /// The goodness of each row, over all shards; empty with the softmax objective.
    goodness: Vec<f32>,
    /// Whether each unit, or each channel, fired in any row.
    fired: Vec<bool>,
}

impl Response {
    /// Adds the layer's next shard, which has these `channels`.
    pub(super) fn add_shard(&mut self, goodness: &[f32], outputs: &Array2<f32>, channels: usize) {
        self.goodness.resize(goodness.len(), 0.0);
        add(&mut self.goodness, goodness);

        let first = self.fired.len();
        self.fired.resize(first + channels, false);
        for position in flat(outputs).chunks_exact(channels) {
            for (fired, output) in self.fired[first..].iter_mut().zip(position) {
                *fired |= *output > 0.0;
            }
        }
    }

    /// Images x passes: the mean goodness of a unit.
    pub(super) fn by_pass(&self, images: usize) -> Array2<f32> {
        Array2::from_shape_fn((images, self.goodness.len() / images), |(image, pass)| {
            self.goodness[pass * images + image] / self.fired.len() as f32
        })
    }
}

/// The sums of one layer's responses to labelled samples.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct LayerActivity {
    /// The samples that have a goodness.
    samples: u32,
    positive: f64,
    negative: f64,
    /// The number of units; 0 before the first sample.
    units: usize,
    /// The units that have not fired.
    dead: BTreeSet<usize>,
}

impl LayerActivity {
    pub(super) fn add_fired(&mut self, response: &Response) {
        let units = response.fired.len();
        let dead = (0..units).filter(|unit| !response.fired[*unit]).collect();
        self.add(Self { units, dead, ..Self::default() });
    }

    /// Adds the responses to other samples.
    pub fn add(&mut self, other: Self) {
        self.samples = self.samples.saturating_add(other.samples);
        self.positive += other.positive;
        self.negative += other.negative;
        if self.units == 0 {
            (self.units, self.dead) = (other.units, other.dead);
        } else {
            self.dead.retain(|unit| other.dead.contains(unit));
        }
    }

    /// Adds a sample. Of the goodness of its `alternatives`, one is `positive` and the others are negative.
    pub(super) fn add_goodness(&mut self, alternatives: &[f32], positive: Label) {
        for (at, goodness) in alternatives.iter().enumerate() {
            if at == usize::from(positive) {
                self.positive += f64::from(*goodness);
            } else {
                self.negative += f64::from(*goodness) / (alternatives.len() - 1) as f64;
            }
        }
        self.samples += 1;
    }

    /// The mean goodness of a unit, for positive and for negative samples; `None` if the layer learns no goodness.
    #[must_use]
    pub fn goodness(&self) -> Option<[f64; 2]> {
        let samples = f64::from(self.samples);
        (self.samples > 0).then(|| [self.positive / samples, self.negative / samples])
    }

    /// The share of the units that never fired.
    #[must_use]
    pub fn dead_share(&self) -> f64 {
        self.dead.len().min(self.units) as f64 / self.units.max(1) as f64
    }
}

#[cfg(test)]
mod tests {
    use ndarray::array;

    use super::*;

    #[test]
    fn the_right_label_is_positive_and_a_unit_must_fire_once_to_live() {
        // One image of three classes, in two shards of two units. The neutral pass comes first.
        let mut response = Response::default();
        let outputs = array![[0., 0.], [0., 1.], [0., 0.], [0., 0.]];
        response.add_shard(&[9.0, 1.0, 6.0, 3.0], &outputs, 2);
        response.add_shard(&[9.0, 1.0, 2.0, 3.0], &Array2::zeros((4, 2)), 2);

        let mut layer = LayerActivity::default();
        layer.add_fired(&response);
        assert_eq!((layer.goodness(), layer.dead_share()), (None, 0.75));
        layer.add_goodness(&flat(&response.by_pass(1))[1..], 1);
        assert_eq!(layer.goodness(), Some([2.0, 1.0]));
    }
}

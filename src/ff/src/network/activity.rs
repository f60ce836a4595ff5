//! What the layers of a Forward-Forward network do with labelled samples: their goodness, and their dead units.

use ndarray::Array2;

use crate::{
    numerics::{matrix::flat, reductions::add},
    samples::Label,
};

/// One layer's response to a block of N images. The rows are the neutral pass, then N for each label.
#[derive(Debug, Default)]
pub(super) struct Response {
    /// The goodness of each row, over all shards.
    goodness: Vec<f32>,
    /// Whether each unit fired in any row.
    fired: Vec<bool>,
}

impl Response {
    /// Adds the layer's next shard.
    pub(super) fn add_shard(&mut self, goodness: &[f32], outputs: &Array2<f32>) {
        self.goodness.resize(goodness.len(), 0.0);
        add(&mut self.goodness, goodness);

        let first = self.fired.len();
        self.fired.resize(first + outputs.ncols(), false);
        for row in flat(outputs).chunks_exact(outputs.ncols()) {
            for (fired, output) in self.fired[first..].iter_mut().zip(row) {
                *fired |= *output > 0.0;
            }
        }
    }
}

/// The sums of one layer's responses to labelled samples.
#[derive(Debug, Clone, Default)]
pub struct LayerActivity {
    samples: u32,
    positive: f64,
    negative: f64,
    fired: Vec<bool>,
}

impl LayerActivity {
    /// Adds the response to the images that have these labels.
    pub(super) fn add(&mut self, response: &Response, labels: &[Label]) {
        let images = labels.len();
        let classes = response.goodness.len() / images - 1;
        for (image, label) in labels.iter().enumerate() {
            for class in 0..classes {
                let goodness = f64::from(response.goodness[(class + 1) * images + image]);
                if class == usize::from(*label) {
                    self.positive += goodness;
                } else {
                    self.negative += goodness / (classes - 1) as f64;
                }
            }
            self.samples += 1;
        }

        self.fired.resize(response.fired.len(), false);
        for (before, now) in self.fired.iter_mut().zip(&response.fired) {
            *before |= now;
        }
    }

    /// The mean goodness of a unit, with the right label.
    #[must_use]
    pub fn positive_goodness(&self) -> f64 {
        self.positive / self.outputs()
    }

    /// The mean goodness of a unit, over all wrong labels.
    #[must_use]
    pub fn negative_goodness(&self) -> f64 {
        self.negative / self.outputs()
    }

    /// The share of the units that fired for no sample and no label.
    #[must_use]
    pub fn dead_share(&self) -> f64 {
        let dead = self.fired.iter().filter(|fired| !**fired).count();
        dead as f64 / self.fired.len().max(1) as f64
    }

    fn outputs(&self) -> f64 {
        (f64::from(self.samples) * self.fired.len() as f64).max(1.0)
    }
}

#[cfg(test)]
mod tests {
    use ndarray::array;

    use super::*;

    #[test]
    fn the_right_label_is_positive_and_a_unit_must_fire_once_to_live() {
        // One image of three classes, in two shards of two units.
        let mut response = Response::default();
        response.add_shard(&[9.0, 1.0, 6.0, 3.0], &array![[0., 0.], [0., 1.], [0., 0.], [0., 0.]]);
        response.add_shard(&[9.0, 1.0, 2.0, 3.0], &Array2::zeros((4, 2)));

        let mut layer = LayerActivity::default();
        layer.add(&response, &[1]);
        let found = [layer.positive_goodness(), layer.negative_goodness(), layer.dead_share()];
        assert_eq!(found, [2.0, 1.0, 0.75]);
    }
}

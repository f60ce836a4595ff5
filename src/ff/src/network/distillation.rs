//! Distils the head that reads all groups of a tuned transformer into one that reads only the last.

use ndarray::{Array2, Axis};

use super::answers::{Answers, pooled_outputs};
use super::{Network, Tensor};
use crate::numerics::matrix::{columns, flat};
use crate::numerics::reductions::{argmax, dot};
use crate::numerics::ridge::{LinearFit, fit};
use crate::numerics::workers::Workers;

/// Of 0.01 to 0.3, this agreed best on satellite photos and hand signs.
const PENALTY: f32 = 0.1;

/// The last group's pooled outputs for some photos, and the network's logits for them.
#[derive(Debug)]
pub struct DistillationSet {
    features: Array2<f32>,
    logits: Array2<f32>,
}

impl DistillationSet {
    /// Runs batches of photos through a network with adapters, and keeps the first `width` of those outputs.
    #[must_use]
    pub fn new(
        mut network: &Network,
        width: usize,
        batches: &mut dyn Iterator<Item = Array2<f32>>,
        workers: &dyn Workers,
    ) -> Self {
        let spec = network.spec();
        let first = spec.pooled_features(spec.depth() - 1);
        let mut features = Array2::zeros((0, width));
        let mut logits = Array2::zeros((0, spec.classes));
        for pixels in batches {
            let Ok(()) = pooled_outputs(&mut network, &pixels, workers, |pooled, scores| {
                let last = columns(&pooled, first..first + width);
                features.append(Axis(0), last).expect("both are as wide");
                logits.append(Axis(0), scores.view()).expect("both are as wide");
            });
        }
        Self { features, logits }
    }

    /// The weight and bias of a head, with the values that come closest to the logits. It needs at least one photo.
    #[must_use]
    pub fn refit(&self, [weight, bias]: [Tensor; 2]) -> [Tensor; 2] {
        let LinearFit { weights, bias: shifts } = fit(&self.features, &self.logits, PENALTY);
        [
            Tensor { shape: weights.shape().to_vec(), data: flat(&weights).to_vec(), ..weight },
            Tensor { data: shifts, ..bias },
        ]
    }

    /// The number of photos for which this head names the same class as the network.
    #[must_use]
    pub fn agreements(&self, [weight, bias]: &[Tensor; 2]) -> usize {
        let width = self.features.ncols();
        let answers = flat(&self.features).chunks_exact(width).map(|features| {
            let classes = weight.data.chunks_exact(width).zip(&bias.data);
            argmax(&Vec::from_iter(classes.map(|(weights, bias)| dot(weights, features) + bias)))
        });
        answers
            .zip(Answers::classes(&self.logits))
            .filter(|(own, wanted)| *own == usize::from(*wanted))
            .count()
    }
}

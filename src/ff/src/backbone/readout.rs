//! How the output of a stage becomes features: it is pooled over the photo, and each value is stored as a byte.
//!
//! A convolutional stage gives the mean x of each channel, stored as s sqrt(x). A transformer gives any class token and
//! the mean of its patches, stored as 128 + s (x - x0), where x0 is the test pattern's feature, and s is divided by the
//! magnitude of x0 where that exceeds 1.

use crate::map::Map;
use crate::onnx::{OnnxGraph, OnnxValue};
use crate::ops::Pooling;

/// The largest root of the test pattern in a lower stage, and in the last one. Those of the last stage vary far more
/// between photos, and would drown the others. Their sizes differ between weights, so no fixed scale would do.
const LOWER_PEAK: f32 = 190.0;
const LAST_PEAK: f32 = 48.0;

/// The scales of standardised tokens, which have the same size in every network. Those of lower blocks differ less
/// between photos.
const LOWER_SCALE: f32 = 24.0;
const LAST_SCALE: f32 = 16.0;

#[derive(Debug, Clone, Copy)]
pub(crate) enum Readout {
    /// The square root of each channel's mean. Most means are small, and the root gives them finer steps.
    RootsOfMeans,
    /// Pooled tokens. They are stored as their difference from those of the test pattern, with these scales for each
    /// stage, or else with scales that the pattern calibrates.
    Tokens(&'static [TokenScales]),
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct TokenScales {
    pub(super) class_token: f32,
    pub(super) patches: f32,
}

impl Readout {
    /// The byte that stands for zero.
    pub(super) fn zero_point(self) -> u8 {
        match self {
            Self::RootsOfMeans => 0,
            Self::Tokens(_) => 128,
        }
    }

    /// The features of one photo's map, as floats.
    pub(super) fn pool(self, pooling: Pooling, map: Map, values: &[f32]) -> Vec<f32> {
        match self {
            Self::RootsOfMeans => means(values, map.channels).map(f32::sqrt).collect(),
            Self::Tokens(_) => {
                let mut pooled = vec![0.0; pooling.vectors() * map.channels];
                pooling.run(map, values, &mut pooled);
                pooled
            }
        }
    }

    /// [`Readout::pool`] as nodes. The result has the shape samples x features x 1 x 1.
    pub(super) fn write_onnx(
        self,
        graph: &mut impl OnnxGraph,
        pooling: Pooling,
        map: Map,
        values: &OnnxValue,
    ) -> OnnxValue {
        match self {
            Self::RootsOfMeans => {
                let means = graph.op("GlobalAveragePool", &[values]);
                graph.op("Sqrt", &[&means])
            }
            Self::Tokens(_) => pooling.write_onnx(graph, map, values),
        }
    }

    /// The quantizer of a stage, given the features of the test pattern in all stages.
    pub(super) fn calibrate(self, stage: usize, of_pattern: &[Vec<f32>]) -> Quantizer {
        let features = &of_pattern[stage];
        match self {
            Self::RootsOfMeans => {
                let peak = if stage + 1 < of_pattern.len() { LOWER_PEAK } else { LAST_PEAK };
                Quantizer::Scale(peak / features.iter().copied().fold(f32::EPSILON, f32::max))
            }
            Self::Tokens(scales) => {
                let usual = if stage + 1 < of_pattern.len() { LOWER_SCALE } else { LAST_SCALE };
                let scales = match scales.get(stage) {
                    Some(&TokenScales { class_token, patches }) => {
                        [class_token, patches].map(|scale| vec![scale; features.len() / 2]).concat()
                    }
                    // A few channels are far larger than the rest, and would saturate.
                    None => features.iter().map(|x| usual / x.abs().max(1.0)).collect(),
                };
                let zero = f32::from(self.zero_point());
                let offsets =
                    features.iter().zip(&scales).map(|(x, scale)| zero - scale * x).collect();
                Quantizer::Affine { scales, offsets }
            }
        }
    }
}

fn means(values: &[f32], channels: usize) -> impl Iterator<Item = f32> {
    let mut sums = vec![0.0_f32; channels];
    for position in values.chunks_exact(channels) {
        sums.iter_mut().zip(position).for_each(|(sum, x)| *sum += x);
    }
    let count = (values.len() / channels) as f32;
    sums.into_iter().map(move |sum| sum / count)
}

/// Maps the features of a stage to the range of a byte.
#[derive(Debug, Clone)]
pub(super) enum Quantizer {
    Scale(f32),
    /// A scale and an offset for each feature.
    Affine {
        scales: Vec<f32>,
        offsets: Vec<f32>,
    },
}

impl Quantizer {
    pub(super) fn apply(&self, features: &[f32]) -> Vec<u8> {
        let scaled = features.iter().enumerate().map(|(at, x)| match self {
            Self::Scale(scale) => scale * x,
            Self::Affine { scales, offsets } => scales[at] * x + offsets[at],
        });
        scaled.map(|x| (x + 0.5) as u8).collect()
    }

    /// The nodes before the rounding.
    pub(super) fn write_onnx(&self, graph: &mut impl OnnxGraph, features: &OnnxValue) -> OnnxValue {
        match self {
            Self::Scale(scale) => graph.scalar_op("Mul", features, *scale),
            Self::Affine { scales, offsets } => {
                let [scales, offsets] =
                    [scales, offsets].map(|values| graph.floats(&[1, values.len(), 1, 1], values));
                let scaled = graph.op("Mul", &[features, &scales]);
                graph.op("Add", &[&scaled, &offsets])
            }
        }
    }
}

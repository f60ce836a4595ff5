//! A pretrained network with fixed weights, which turns photos into features.
//!
//! Rule: it uses the ordered matrix product, so features are the same bytes wherever models are.

use std::mem;

use ndarray::Array2;

use super::convolution::FoldedConvolution;
use super::description::Pretrained;
use crate::layer::pooling::pool_overlapping;
use crate::map::Map;
use crate::network::{NetworkError, Tensor};
use crate::numerics::matrix::{flat, flat_mut};
use crate::numerics::reductions::relu;
use crate::numerics::{Buffers, Inline};
use crate::onnx::nodes::{Weights, write_ops};
use crate::onnx::{OnnxGraph, OnnxValue};
use crate::ops::{ConvNormAct, Names, Op};

/// The largest feature of the pattern in a lower stage, and in the last one. Those of the last stage vary far more
/// between photos, and would drown the others. Their sizes differ between weights, so no fixed scale would do.
const LOWER_PEAK: f32 = 190.0;
const LAST_PEAK: f32 = 48.0;
const PATTERN_SIDE: usize = 96;

/// A pretrained network without its classifier. A feature is the mean of a channel, stored as the byte nearest to a
/// scale times its square root: most are small, and the root gives them finer steps.
#[doc(hidden)]
#[derive(Debug, Clone)]
pub struct FrozenNetwork {
    pretrained: &'static Pretrained,
    channels: Vec<usize>,
    /// By stage and operation.
    convolutions: Vec<Vec<Option<FoldedConvolution>>>,
    scales: Vec<f32>,
}

impl FrozenNetwork {
    /// The scale of [`FrozenNetwork::last_stage_features`].
    pub const LAST_STAGE_SCALE: f32 = 64.0;

    /// Stages with these channels, from tensors with their published names. Other tensors are ignored.
    ///
    /// # Errors
    /// If a tensor is missing, has the wrong shape or is not finite.
    pub fn new(
        pretrained: &'static Pretrained,
        channels: &[usize],
        tensors: &[Tensor],
    ) -> Result<Self, NetworkError> {
        let mut convolutions = Vec::new();
        let stages = pretrained.stages(channels, pretrained.smallest_photo());
        for (stage, ops) in stages.iter().enumerate() {
            let loaded = ops.iter().map(|op| load(op, stage, tensors).transpose());
            convolutions.push(loaded.collect::<Result<_, _>>()?);
        }
        let channels = channels.to_vec();
        let network = Self { pretrained, channels, convolutions, scales: Vec::new() };
        Ok(Self { scales: network.calibrated_scales(), ..network })
    }

    /// Its description.
    #[must_use]
    pub fn pretrained(&self) -> &'static Pretrained {
        self.pretrained
    }

    /// The scale of each stage in [`FrozenNetwork::features`].
    #[must_use]
    pub fn stage_scales(&self) -> &[f32] {
        &self.scales
    }

    /// For each photo of `side` x `side` pixels, the features of every stage, from the lowest.
    ///
    /// # Panics
    /// If a photo is not three planes of that size.
    #[must_use]
    pub fn features(&self, photos: &[&[u8]], side: usize) -> Vec<Vec<u8>> {
        let of_photo = |stages: Vec<Vec<f32>>| {
            let stages = stages.into_iter().zip(&self.scales);
            stages.flat_map(|(roots, scale)| quantize(roots, *scale)).collect()
        };
        self.roots(photos, side).into_iter().map(of_photo).collect()
    }

    /// The features of one photo from the last stage alone.
    ///
    /// # Panics
    /// As [`FrozenNetwork::features`].
    #[must_use]
    pub fn last_stage_features(&self, photo: &[u8], side: usize) -> Vec<u8> {
        let roots = self.roots(&[photo], side).concat().pop().unwrap_or_default();
        quantize(roots, Self::LAST_STAGE_SCALE).collect()
    }

    /// Adds its nodes to a graph, and returns the output of each stage. `pixels` are 0 to 255, in the shape `input`.
    pub fn write_onnx(
        &self,
        graph: &mut impl OnnxGraph,
        input: Map,
        pixels: &OnnxValue,
    ) -> Vec<OnnxValue> {
        let scaling = self.pretrained.scaling;
        let means = graph.floats(&[1, 3, 1, 1], &scaling.means.map(|mean| 255.0 * mean));
        let deviations = scaling.deviations.map(|deviation| 255.0 * deviation);
        let deviations = graph.floats(&[1, 3, 1, 1], &deviations);
        let centred = graph.op("Sub", &[pixels, &means]);
        let mut below = graph.op("Div", &[&centred, &deviations]);
        let mut outputs = Vec::new();
        for (ops, convolutions) in self.stages(input).iter().zip(&self.convolutions) {
            below = write_ops(graph, ops, Weights::Folded(convolutions), below);
            outputs.push(below.clone());
        }
        outputs
    }

    /// The convolution with these names, if the stage has it.
    pub(super) fn convolution(&self, stage: usize, names: Names) -> Option<&FoldedConvolution> {
        let has_names =
            |op: &Op| op.as_conv_norm_act().is_some_and(|op| op.names.weight == names.weight);
        let stages = self.stages(self.pretrained.smallest_photo());
        let at = stages.get(stage)?.iter().position(has_names)?;
        self.convolutions[stage][at].as_ref()
    }

    fn stages(&self, input: Map) -> Vec<Vec<Op>> {
        self.pretrained.stages(&self.channels, input)
    }

    /// The scales with which a fixed pattern reaches [`LOWER_PEAK`] and [`LAST_PEAK`].
    fn calibrated_scales(&self) -> Vec<f32> {
        let pixel = |at: usize| {
            let plane = at / (PATTERN_SIDE * PATTERN_SIDE);
            let y = at / PATTERN_SIDE % PATTERN_SIDE;
            let x = at % PATTERN_SIDE;
            let patch = x / (5 + 2 * plane) * 37 + y / (7 - plane) * 91 + x / 16 * (y / 12) * 53;
            (64 + patch % 128) as u8
        };
        let pattern: Vec<u8> = (0..3 * PATTERN_SIDE * PATTERN_SIDE).map(pixel).collect();
        let stages = self.roots(&[&pattern], PATTERN_SIDE).concat();
        let scale = |(at, roots): (usize, &Vec<f32>)| {
            let peak = if at + 1 < stages.len() { LOWER_PEAK } else { LAST_PEAK };
            peak / roots.iter().copied().fold(f32::EPSILON, f32::max)
        };
        stages.iter().enumerate().map(scale).collect()
    }

    /// The square root of the mean, by photo, stage and channel.
    fn roots(&self, photos: &[&[u8]], side: usize) -> Vec<Vec<Vec<f32>>> {
        let input = Map::photo(side);
        let mut below = Array2::zeros((photos.len(), input.values()));
        let rows = flat_mut(&mut below).chunks_exact_mut(input.values());
        for (photo, row) in photos.iter().zip(rows) {
            assert_eq!(photo.len(), input.values(), "the photo has the shape of the input");
            let planes: Vec<f32> = photo.iter().map(|pixel| f32::from(*pixel) / 255.0).collect();
            self.pretrained.scaling.apply(&planes, row);
        }
        let buffers = &mut Buffers::default();
        let mut roots = vec![Vec::new(); photos.len()];
        for (ops, convolutions) in self.stages(input).iter().zip(&self.convolutions) {
            below = run_stage(ops, convolutions, below, buffers);
            let map = ops.last().map_or(input, Op::output);
            for (roots, values) in roots.iter_mut().zip(flat(&below).chunks(map.values())) {
                roots.push(roots_of_means(map, values));
            }
        }
        roots
    }
}

/// The weights of an operation, if it has any.
fn load(
    op: &Op,
    stage: usize,
    tensors: &[Tensor],
) -> Option<Result<FoldedConvolution, NetworkError>> {
    let op = op.as_conv_norm_act()?;
    let product = op.product?;
    let [convolution, norm] = op.names.published?.in_stage(stage);
    let channels = [op.map.channels, product.input.map.channels];
    Some(FoldedConvolution::load(tensors, [&convolution, &norm], channels, product.window))
}

/// The output of a stage. All matrices have a row per photo.
fn run_stage(
    ops: &[Op],
    convolutions: &[Option<FoldedConvolution>],
    input: Array2<f32>,
    buffers: &mut Buffers,
) -> Array2<f32> {
    let mut values = vec![input];
    for (at, (op, convolution)) in ops.iter().zip(convolutions).enumerate() {
        let output = match op {
            Op::ConvNormAct(op) => run_conv_norm_act(op, convolution.as_ref(), &values, buffers),
            Op::AveragePool { input, pooling } => {
                pooling.forward(&values[*input], buffers, &Inline)
            }
        };
        for (number, earlier) in values.iter_mut().enumerate() {
            if !ops[at + 1..].iter().any(|later| later.reads(number)) {
                buffers.give(mem::take(earlier));
            }
        }
        values.push(output);
    }
    values.pop().unwrap_or_default()
}

fn run_conv_norm_act(
    op: &ConvNormAct,
    convolution: Option<&FoldedConvolution>,
    values: &[Array2<f32>],
    buffers: &mut Buffers,
) -> Array2<f32> {
    let (product, convolution) =
        op.product.zip(convolution).expect("a stage normalises only published convolutions");
    let mut outputs = convolution.apply(product.input.map, &values[op.input], buffers);
    if let Some(shortcut) = op.shortcut {
        outputs += &values[shortcut];
    }
    // Max pooling and ReLU commute, and the pooled map is smaller.
    if op.pools {
        let mut pooled = buffers.take((outputs.nrows(), op.output().values()));
        pool_overlapping(op.map, &outputs, &mut pooled, &Inline);
        buffers.give(mem::replace(&mut outputs, pooled));
    }
    if op.has_relu {
        outputs.mapv_inplace(relu);
    }
    outputs
}

/// For each channel of one photo's map, the square root of its mean.
fn roots_of_means(map: Map, values: &[f32]) -> Vec<f32> {
    let mut sums = vec![0.0; map.channels];
    for position in values.chunks_exact(map.channels) {
        sums.iter_mut().zip(position).for_each(|(sum, x)| *sum += x);
    }
    sums.into_iter().map(|sum: f32| (sum / map.positions() as f32).sqrt()).collect()
}

fn quantize(roots: Vec<f32>, scale: f32) -> impl Iterator<Item = u8> {
    roots.into_iter().map(move |root| (scale * root + 0.5) as u8)
}

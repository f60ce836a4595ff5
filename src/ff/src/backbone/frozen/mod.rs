//! A pretrained network with fixed weights, which turns photos into features.
//!
//! Rule: it uses the ordered matrix product or exact sums of integers, so features are the same bytes wherever models are.

pub(super) mod compact;

use ndarray::Array2;

use super::convolution::FoldedConvolution;
use super::description::Pretrained;
use super::fidelity::Fidelity;
use super::frozen_op::{FrozenOp, run_stage};
use super::readout::Quantizer;
use super::tokens::{Adapter, FrozenTokenOp};
use crate::layer::Sign;
use crate::map::Map;
use crate::network::{NetworkError, Tensor};
use crate::numerics::Buffers;
use crate::numerics::matrix::{flat, flat_mut};
use crate::onnx::nodes::{Weights, write_ops};
use crate::onnx::{OnnxGraph, OnnxValue};
use crate::ops::{Names, Op};

/// The side of the test pattern that calibrates the features.
const PATTERN_SIDE: usize = 96;

/// A pretrained network without its classifier.
#[doc(hidden)]
#[derive(Debug, Clone)]
pub struct FrozenNetwork {
    pretrained: &'static Pretrained,
    channels: Vec<usize>,
    /// By stage and operation.
    weights: Vec<Vec<FrozenOp>>,
    /// By stage.
    quantizers: Vec<Quantizer>,
}

impl FrozenNetwork {
    /// The scale of [`FrozenNetwork::last_stage_features`].
    pub(super) const LAST_STAGE_SCALE: f32 = 64.0;

    /// Stages with these channels, from tensors with their published names. Other tensors are ignored.
    ///
    /// # Errors
    /// If a tensor is missing, has the wrong shape or is not finite.
    pub fn new(
        pretrained: &'static Pretrained,
        channels: &[usize],
        tensors: &[Tensor],
    ) -> Result<Self, NetworkError> {
        let mut weights = Vec::new();
        let mut signs = vec![Sign::Signed];
        for (stage, ops) in
            pretrained.stages(channels, pretrained.smallest_photo()).iter().enumerate()
        {
            let mut loaded = Vec::new();
            for op in ops {
                let sign = signs[op.input()];
                // Signed inputs, such as the photo, would keep only six bits.
                let quantizes = pretrained.is_quantized && sign == Sign::Unsigned;
                loaded.push(FrozenOp::load(op, stage, tensors, quantizes)?);
                signs.push(op.output_sign(sign));
            }
            // The last value is the input of the next stage.
            signs.drain(..ops.len());
            weights.push(loaded);
        }
        let channels = channels.to_vec();
        let network = Self { pretrained, channels, weights, quantizers: Vec::new() };
        if pretrained.tuning.freezes_weights {
            // Its groups are tuned, and give no features.
            return Ok(network);
        }
        Ok(Self { quantizers: network.calibrate(), ..network })
    }

    /// Its tensors with the weights already quantized, from which [`FrozenNetwork::new`] makes the same network.
    /// `published` are those that it was made from; only convolutions need them.
    #[must_use]
    pub fn compact(&self, published: &[Tensor]) -> Vec<Tensor> {
        let mut tensors = Vec::new();
        let stages = self.stages(self.pretrained.smallest_photo());
        for (stage, (ops, weights)) in stages.iter().zip(&self.weights).enumerate() {
            for (op, weights) in ops.iter().zip(weights) {
                tensors.extend(weights.compact(op, stage, published));
            }
        }
        tensors
    }

    /// The same weights in the groups that are tuned with LoRA. `None` if it is not tuned in that way.
    #[must_use]
    pub fn for_lora(&self) -> Option<Self> {
        let pretrained = self.pretrained.for_tuning().filter(|groups| groups.uses_lora())?;
        let channels = pretrained.channels.to_vec();
        let mut all = self.weights.iter().flatten().cloned();
        let groups = pretrained.stages(&channels, pretrained.smallest_photo());
        let weights = groups.iter().map(|ops| all.by_ref().take(ops.len()).collect()).collect();
        Some(Self { pretrained, channels, weights, quantizers: Vec::new() })
    }

    /// Whether any of its operations is a convolution.
    #[must_use]
    pub fn has_convolutions(&self) -> bool {
        self.weights.iter().flatten().any(|op| matches!(op, FrozenOp::Convolution(_)))
    }

    /// Its description.
    #[must_use]
    pub fn pretrained(&self) -> &'static Pretrained {
        self.pretrained
    }

    /// The weights of an operation of a transformer.
    pub(crate) fn token_op(&self, stage: usize, at: usize) -> Option<&FrozenTokenOp> {
        Some(self.weights.get(stage)?.get(at)?.tokens())
    }

    /// The scale of each stage that has a single one.
    pub(super) fn stage_scales(&self) -> Vec<f32> {
        let scale = |quantizer: &Quantizer| {
            if let Quantizer::Scale(scale) = quantizer { Some(*scale) } else { None }
        };
        self.quantizers.iter().filter_map(scale).collect()
    }

    /// For each photo of `side` x `side` pixels, the features of every stage, from the lowest.
    ///
    /// # Panics
    /// If a photo is not three planes of that size.
    #[must_use]
    pub fn features(&self, photos: &[&[u8]], side: usize) -> Vec<Vec<u8>> {
        self.features_with(photos, side, Fidelity::Fast)
    }

    /// As [`FrozenNetwork::features`], with a choice of fidelity.
    #[must_use]
    pub fn features_with(&self, photos: &[&[u8]], side: usize, fidelity: Fidelity) -> Vec<Vec<u8>> {
        let of_photo = |stages: Vec<Vec<f32>>| {
            let stages = stages.into_iter().zip(&self.quantizers);
            stages.flat_map(|(features, quantizer)| quantizer.apply(&features)).collect()
        };
        self.pooled(photos, side, fidelity).into_iter().map(of_photo).collect()
    }

    /// The features of one photo from the last stage alone.
    ///
    /// # Panics
    /// As [`FrozenNetwork::features`].
    #[must_use]
    pub fn last_stage_features(&self, photo: &[u8], side: usize) -> Vec<u8> {
        let pooled = self.pooled(&[photo], side, Fidelity::Fast).concat().pop().unwrap_or_default();
        Quantizer::Scale(Self::LAST_STAGE_SCALE).apply(&pooled)
    }

    /// Adds its nodes to a graph, and returns the output of each stage. `pixels` are 0 to 255, in the shape `input`.
    /// `adapters` are by stage and operation, or empty.
    pub(crate) fn write_onnx(
        &self,
        graph: &mut impl OnnxGraph,
        input: Map,
        adapters: &[Vec<Option<Adapter<'_>>>],
        pixels: &OnnxValue,
    ) -> Vec<OnnxValue> {
        let scaling = self.pretrained.scaling;
        let means = graph.floats(&[1, 3, 1, 1], &scaling.means.map(|mean| 255.0 * mean));
        let deviations = scaling.deviations.map(|deviation| 255.0 * deviation);
        let deviations = graph.floats(&[1, 3, 1, 1], &deviations);
        let centred = graph.op("Sub", &[pixels, &means]);
        let mut below = graph.op("Div", &[&centred, &deviations]);
        let mut outputs = Vec::new();
        for (stage, (ops, frozen)) in self.stages(input).iter().zip(&self.weights).enumerate() {
            let adapters = adapters.get(stage).map_or(&[][..], Vec::as_slice);
            below = write_ops(graph, ops, Weights::Frozen { frozen, adapters }, below);
            outputs.push(below.clone());
        }
        outputs
    }

    /// Adds its nodes to a graph, and returns the features of each stage before their rounding. They are those of
    /// [`FrozenNetwork::features`] or, with `is_last_stage_only`, of [`FrozenNetwork::last_stage_features`].
    pub fn write_features(
        &self,
        graph: &mut impl OnnxGraph,
        side: usize,
        pixels: &OnnxValue,
        is_last_stage_only: bool,
    ) -> Vec<OnnxValue> {
        let input = Map::photo(side);
        let outputs = self.write_onnx(graph, input, &[], pixels);
        let fixed = [Quantizer::Scale(Self::LAST_STAGE_SCALE)];
        let quantizers = if is_last_stage_only { &fixed[..] } else { &self.quantizers };
        let stages = self.stages(input).into_iter().zip(&outputs);
        let mut features = Vec::new();
        for ((ops, output), quantizer) in
            stages.skip(outputs.len() - quantizers.len()).zip(quantizers)
        {
            let map = ops.last().map_or(input, Op::output);
            let pooled = self.pretrained.readout.write_onnx(graph, map, output);
            features.push(quantizer.write_onnx(graph, &pooled));
        }
        features
    }

    /// The convolution with these names, if the stage has it.
    pub(super) fn convolution(&self, stage: usize, names: Names) -> Option<&FoldedConvolution> {
        let has_names =
            |op: &Op| op.as_conv_norm_act().is_some_and(|op| op.names.weight == names.weight);
        let stages = self.stages(self.pretrained.smallest_photo());
        let at = stages.get(stage)?.iter().position(has_names)?;
        Some(self.weights[stage][at].convolution())
    }

    fn stages(&self, input: Map) -> Vec<Vec<Op>> {
        self.pretrained.stages(&self.channels, input)
    }

    fn calibrate(&self) -> Vec<Quantizer> {
        let pixel = |at: usize| {
            let plane = at / (PATTERN_SIDE * PATTERN_SIDE);
            let y = at / PATTERN_SIDE % PATTERN_SIDE;
            let x = at % PATTERN_SIDE;
            let patch = x / (5 + 2 * plane) * 37 + y / (7 - plane) * 91 + x / 16 * (y / 12) * 53;
            (64 + patch % 128) as u8
        };
        let pattern: Vec<u8> = (0..3 * PATTERN_SIDE * PATTERN_SIDE).map(pixel).collect();
        let stages = self.pooled(&[&pattern], PATTERN_SIDE, Fidelity::Fast).concat();
        (0..stages.len()).map(|stage| self.pretrained.readout.calibrate(stage, &stages)).collect()
    }

    /// The features as floats, by photo and stage.
    fn pooled(&self, photos: &[&[u8]], side: usize, fidelity: Fidelity) -> Vec<Vec<Vec<f32>>> {
        let input = Map::photo(side);
        let mut below = Array2::zeros((photos.len(), input.values()));
        let rows = flat_mut(&mut below).chunks_exact_mut(input.values());
        for (photo, row) in photos.iter().zip(rows) {
            assert_eq!(photo.len(), input.values(), "the photo has the shape of the input");
            let planes: Vec<f32> = photo.iter().map(|pixel| f32::from(*pixel) / 255.0).collect();
            self.pretrained.scaling.apply(&planes, row);
        }
        let buffers = &mut Buffers::default();
        let mut pooled = vec![Vec::new(); photos.len()];
        for (ops, weights) in self.stages(input).iter().zip(&self.weights) {
            below = run_stage(ops, weights, below, fidelity, buffers);
            let map = ops.last().map_or(input, Op::output);
            for (pooled, values) in pooled.iter_mut().zip(flat(&below).chunks(map.values())) {
                pooled.push(self.pretrained.readout.pool(map, values));
            }
        }
        pooled
    }
}

//! A pretrained network with fixed weights, which turns photos into features.
//!
//! With integer products, weights have 8 bits and a scale for each filter or output. Activations have 7 bits, with a
//! scale for each photo in a ResNet, and a scale and an offset for each token in a transformer. The first convolution,
//! the embedding and attention stay in floats.
//!
//! Rule: it uses the ordered matrix product or exact sums of integers, so features are the same bytes wherever models are.

pub(super) mod compact;

use ndarray::Array2;

use super::convolution::FoldedConvolution;
use super::description::Pretrained;
use super::fidelity::Fidelity;
use super::frozen_op::{FrozenOp, TensorSource, run_stage};
use super::readout::Quantizer;
use super::tokens::{Adapter, FrozenTokenOp};
use crate::layer::Sign;
use crate::map::Map;
use crate::network::{NetworkError, Tensor};
use crate::numerics::Buffers;
use crate::numerics::matrix::{flat, flat_mut, matrix};
use crate::onnx::nodes::{Weights, write_ops};
use crate::onnx::{Attribute, OnnxGraph, OnnxValue};
use crate::ops::{Names, Op};

/// The side of the test pattern that calibrates the features.
const PATTERN_SIDE: usize = 96;
/// A described network sees the test pattern at its own resolution, up to this one: with fewer patches, its features would
/// lie far from those of photos.
const MAX_PATTERN_SIDE: usize = 224;

/// A pretrained network without its classifier.
#[derive(Debug, Clone)]
pub struct FrozenNetwork {
    pretrained: Pretrained,
    channels: Vec<usize>,
    /// The weights, by stage and operation.
    weights: Vec<Vec<FrozenOp>>,
    pooling_head: Vec<FrozenOp>,
    /// One for each stage.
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
        pretrained: Pretrained,
        channels: &[usize],
        tensors: &[Tensor],
    ) -> Result<Self, NetworkError> {
        let mut source = |name: &str| tensors.iter().find(|tensor| tensor.name == name).cloned();
        Self::from_source(pretrained, channels, &mut source)
    }

    /// As [`FrozenNetwork::new`], but it holds the tensors of only one operation at a time.
    ///
    /// # Errors
    /// As [`FrozenNetwork::new`].
    pub fn from_source(
        pretrained: Pretrained,
        channels: &[usize],
        source: &mut TensorSource<'_>,
    ) -> Result<Self, NetworkError> {
        let mut weights = Vec::new();
        let mut pooling_head = Vec::new();
        let mut signs = vec![Sign::Signed];
        for (stage, ops) in
            pretrained.stages(channels, pretrained.smallest_photo()).iter().enumerate()
        {
            let mut loaded = Vec::new();
            for op in ops {
                let sign = signs[op.input()];
                // Signed inputs, such as the photo, would keep only six bits.
                let quantizes = pretrained.is_quantized && sign == Sign::Unsigned;
                loaded.push(FrozenOp::read(op, stage, source, quantizes)?);
                signs.push(op.output_sign(sign));
            }
            // The last value is the input of the next stage.
            signs.drain(..ops.len());
            weights.push(loaded);
            for op in
                ops.last().iter().flat_map(|last| pretrained.pooling_head(stage, last.output()))
            {
                pooling_head.push(FrozenOp::read(&op, stage, source, true)?);
            }
        }

        let channels = channels.to_vec();
        let network = Self { pretrained, channels, weights, pooling_head, quantizers: Vec::new() };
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

    /// This network's weights in these groups. `None` unless the groups are its own, tuned with LoRA.
    #[must_use]
    pub fn for_lora(&self, groups: Pretrained) -> Option<Self> {
        if !groups.uses_lora() || groups != self.pretrained {
            return None;
        }
        let pretrained = groups;
        let channels = pretrained.channels();
        let mut all = self.weights.iter().flatten().cloned();
        let groups = pretrained.stages(&channels, pretrained.smallest_photo());
        let weights = groups.iter().map(|ops| all.by_ref().take(ops.len()).collect()).collect();
        Some(Self {
            pretrained,
            channels,
            weights,
            pooling_head: self.pooling_head.clone(),
            quantizers: Vec::new(),
        })
    }

    /// Whether any of its operations is a convolution.
    #[must_use]
    pub fn has_convolutions(&self) -> bool {
        self.weights.iter().flatten().any(|op| matches!(op, FrozenOp::Convolution(_)))
    }

    /// Its description.
    #[must_use]
    pub fn pretrained(&self) -> Pretrained {
        self.pretrained
    }

    /// The weights of an operation of a transformer.
    pub(crate) fn token_op(&self, stage: usize, at: usize) -> Option<&FrozenTokenOp> {
        Some(self.weights.get(stage)?.get(at)?.tokens())
    }

    /// The scale of each stage that has a single one.
    pub(super) fn stage_scales(&self) -> Vec<f32> {
        self.quantizers
            .iter()
            .filter_map(
                |quantizer| {
                    if let Quantizer::Scale(scale) = quantizer { Some(*scale) } else { None }
                },
            )
            .collect()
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
        let photos = self.pooled(photos, side, fidelity).into_iter();
        photos
            .map(|stages| {
                let stages = stages.into_iter().zip(&self.quantizers);
                stages.flat_map(|(features, quantizer)| quantizer.apply(&features)).collect()
            })
            .collect()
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
        for ((stage, (ops, output)), quantizer) in
            stages.enumerate().skip(outputs.len() - quantizers.len()).zip(quantizers)
        {
            let map = ops.last().map_or(input, Op::output);
            let pooled = self.write_pooled(graph, stage, map, output);
            features.push(quantizer.write_onnx(graph, &pooled));
        }
        features
    }

    /// The features of one photo, as floats, given the output of a stage.
    pub(crate) fn pool(
        &self,
        stage: usize,
        map: Map,
        values: &[f32],
        fidelity: Fidelity,
    ) -> Vec<f32> {
        let mut pooled = self.pretrained.readout.pool(self.pretrained.pooling(), map, values);
        let head = self.pretrained.pooling_head(stage, map);
        if !head.is_empty() {
            let tokens = matrix(values, values.len()).to_owned();
            pooled.extend(run_stage(
                &head,
                &self.pooling_head,
                tokens,
                fidelity,
                &mut Buffers::default(),
            ));
        }
        pooled
    }

    /// [`FrozenNetwork::pool`] as nodes. The result has the shape samples x features x 1 x 1.
    pub(crate) fn write_pooled(
        &self,
        graph: &mut impl OnnxGraph,
        stage: usize,
        map: Map,
        values: &OnnxValue,
    ) -> OnnxValue {
        let pooled =
            self.pretrained.readout.write_onnx(graph, self.pretrained.pooling(), map, values);
        let head = self.pretrained.pooling_head(stage, map);
        if head.is_empty() {
            return pooled;
        }
        let weights = Weights::Frozen { frozen: &self.pooling_head, adapters: &[] };
        let of_head = write_ops(graph, &head, weights, values.clone());
        graph.op_with("Concat", &[&pooled, &of_head], [("axis", Attribute::Int(1))])
    }

    /// The tensors of the pooling head that follows this stage, as floats.
    pub(crate) fn published_head(&self, stage: usize, map: Map) -> Vec<Tensor> {
        let ops = self.pretrained.pooling_head(stage, map).into_iter().zip(&self.pooling_head);
        ops.flat_map(|(op, weights)| {
            if let Op::Tokens(op) = op { weights.tokens().published(&op, None) } else { Vec::new() }
        })
        .collect()
    }

    /// The convolution with these names, if the stage has it.
    pub(super) fn convolution(&self, stage: usize, names: Names) -> Option<&FoldedConvolution> {
        let stages = self.stages(self.pretrained.smallest_photo());
        let at = stages.get(stage)?.iter().position(|op| {
            op.as_conv_norm_act().is_some_and(|op| op.names.weight == names.weight)
        })?;
        Some(self.weights[stage][at].convolution())
    }

    fn stages(&self, input: Map) -> Vec<Vec<Op>> {
        self.pretrained.stages(&self.channels, input)
    }

    fn calibrate(&self) -> Vec<Quantizer> {
        let own_side =
            self.pretrained.described().map(|encoder| MAX_PATTERN_SIDE.min(encoder.side.into()));
        let side = own_side.map_or(PATTERN_SIDE, |side| self.pretrained.limit_side(side));
        let pattern = test_pattern(side);
        let stages = self.pooled(&[&pattern], side, Fidelity::Fast).concat();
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
        for (stage, (ops, weights)) in self.stages(input).iter().zip(&self.weights).enumerate() {
            below = run_stage(ops, weights, below, fidelity, buffers);
            let map = ops.last().map_or(input, Op::output);
            for (pooled, values) in pooled.iter_mut().zip(flat(&below).chunks(map.values())) {
                pooled.push(self.pool(stage, map, values, fidelity));
            }
        }
        pooled
    }
}

/// A photo of `side` x `side` pixels whose features calibrate those of all others.
fn test_pattern(side: usize) -> Vec<u8> {
    let pixels = (0..3 * side * side).map(|at| {
        let plane = at / (side * side);
        let y = at / side % side;
        let x = at % side;
        let patch = x / (5 + 2 * plane) * 37 + y / (7 - plane) * 91 + x / 16 * (y / 12) * 53;
        (64 + patch % 128) as u8
    });
    pixels.collect()
}

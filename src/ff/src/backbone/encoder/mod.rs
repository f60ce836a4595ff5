//! The description of a transformer encoder. Its operations, features, groups and costs follow from it, and so do the
//! tensors of its file in `transformers`.
//!
//! Rule: a description from a file or a peer becomes a network only through `Pretrained::from_encoder`, which checks its bounds.

pub(super) mod dinov2;
mod family;

use std::ops::Range;

use ffp2p_kernels::TERMS;
use serde::{Deserialize, Serialize};

use super::{
    frozen_op::{FrozenOp, TensorSource},
    tokens::add_positions,
    tuning::Tuning,
};
use crate::{
    map::Map,
    network::{NetworkError, Tensor, find_tensor},
    numerics::reductions::dot,
    ops::{
        AdapterNames, Embedding, INPUT, NormLinearAct, Op, OpList, Pooling, TokenKind,
        adapter_names, weight_and_bias,
    },
};
use family::{HEAD_ATTENTION, HEAD_MLP, SublayerNames};

pub use self::family::Family;

const MAX_WIDTH: u16 = 2048;
const MAX_MLP_WIDTH: u16 = 8192;
const MAX_DEPTH: u16 = 48;
const MAX_PATCH: u16 = 32;
/// Patches along a side. Attention needs memory for the fourth power of this.
const MAX_GRID: u16 = 64;
const MIN_SIDE: usize = 32;
const MAX_SIDE: usize = 448;
/// With one byte for each weight, the file still fits into one transfer between peers.
const MAX_WEIGHTS: u64 = 900_000_000;

/// Features are taken at this many depths.
const FEATURE_STAGES: usize = 4;

/// The sizes and switches of a vision transformer.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Encoder {
    pub family: Family,
    /// The channels of a token.
    pub width: u16,
    /// The number of blocks.
    pub depth: u16,
    pub heads: u16,
    pub mlp_width: u16,
    /// The epsilon of its LayerNorms.
    pub epsilon: f32,
    /// The side of a patch, in pixels.
    pub patch: u16,
    /// The side of the grid of position embeddings.
    pub grid: u16,
    /// The resolution that its preprocessor gives.
    pub side: u16,
    /// The means of red, green and blue, on a scale of 0 to 1.
    pub means: [f32; 3],
    pub deviations: [f32; 3],
    /// Whether it ends with SigLIP's attention pooling.
    pub has_pooling_head: bool,
}

/// A checked description has no NaN.
impl Eq for Encoder {}

impl Encoder {
    /// The base size of a family, which `transformers` assumes where a configuration is silent.
    #[must_use]
    pub const fn new(family: Family) -> Self {
        let patch = if matches!(family, Family::Dinov2) { 14 } else { 16 };
        Self {
            family,
            width: 768,
            depth: 12,
            heads: 12,
            mlp_width: 3072,
            epsilon: if matches!(family, Family::Vit) { 1e-12 } else { 1e-6 },
            patch,
            grid: 224 / patch,
            side: 224,
            means: [0.5; 3],
            deviations: [0.5; 3],
            has_pooling_head: matches!(family, Family::Siglip),
        }
    }

    /// Checks the bounds. Errors use the names in `config.json`.
    pub(super) fn check(&self) -> Result<(), String> {
        let ranges = [
            ("hidden_size", self.width, 1..=MAX_WIDTH),
            ("intermediate_size", self.mlp_width, 1..=MAX_MLP_WIDTH),
            ("num_hidden_layers", self.depth, 1..=MAX_DEPTH),
            ("num_attention_heads", self.heads, 1..=self.width),
            ("patch_size", self.patch, 2..=MAX_PATCH),
            ("image_size / patch_size", self.grid, 1..=MAX_GRID),
        ];
        if let Some((name, value, range)) =
            ranges.iter().find(|(_, value, range)| !range.contains(value))
        {
            return Err(format!(
                "its {name} is {value}, and must be {} to {}",
                range.start(),
                range.end()
            ));
        }

        let conditions = [
            (
                usize::from(self.width).is_multiple_of(TERMS)
                    && usize::from(self.mlp_width).is_multiple_of(TERMS),
                "its hidden_size and intermediate_size must be multiples of 4",
            ),
            (
                self.width.is_multiple_of(self.heads),
                "its hidden_size is no multiple of num_attention_heads",
            ),
            ((1e-20..=0.1).contains(&self.epsilon), "its layer_norm_eps is out of range"),
            (self.means.iter().all(|mean| mean.abs() <= 10.0), "its image_mean is out of range"),
            (
                self.deviations.iter().all(|deviation| (1e-3..=10.0).contains(deviation)),
                "its image_std is out of range",
            ),
            (
                !self.has_pooling_head || self.family == Family::Siglip,
                "only SigLIP has a pooling head",
            ),
            (self.block_weights() <= MAX_WEIGHTS, "it has over 900 million weights"),
        ];
        match conditions.into_iter().find(|(holds, _)| !holds) {
            Some((_, problem)) => Err(problem.to_owned()),
            None => Ok(()),
        }
    }

    fn block_weights(&self) -> u64 {
        let width = u64::from(self.width);
        u64::from(self.depth) * width * (4 * width + 2 * u64::from(self.mlp_width))
    }

    pub(super) const fn min_side(&self) -> usize {
        MIN_SIDE.next_multiple_of(self.patch as usize)
    }

    pub(super) const fn max_side(&self) -> usize {
        let patch = self.patch as usize;
        let grid = MAX_SIDE / patch;
        patch * if grid < MAX_GRID as usize { grid } else { MAX_GRID as usize }
    }

    /// The first third stays frozen. A tuned block costs as much as two frozen ones, so it takes as long as a small group.
    fn frozen_blocks(&self, tuning: Tuning) -> Option<usize> {
        tuning.freezes_weights.then_some(usize::from(self.depth) / 3)
    }

    /// The number of stages of features or, with LoRA, of the frozen group and the tuned ones.
    #[must_use]
    pub(crate) fn stage_count(&self, tuning: Tuning) -> usize {
        let depth = usize::from(self.depth);
        self.frozen_blocks(tuning).map_or(depth.min(FEATURE_STAGES), |frozen| {
            1 + (depth - frozen).min(tuning.tuned_groups)
        })
    }

    /// The blocks of a stage or a group.
    #[must_use]
    pub fn blocks_of(&self, stage: usize, tuning: Tuning) -> Range<usize> {
        let count = self.stage_count(tuning);
        let (first, part, parts) = match self.frozen_blocks(tuning) {
            Some(frozen) if stage == 0 => return 0..frozen,
            Some(frozen) => (frozen, stage - 1, count - 1),
            None => (0, stage, count),
        };
        let start = |part: usize| first + (usize::from(self.depth) - first) * part / parts;
        start(part)..start(part + 1)
    }

    /// Lists a stage or a group. With other `channels` than its width, the heads and the MLP scale along.
    pub(super) fn list_stage(
        &self,
        ops: &mut OpList,
        stage: usize,
        channels: usize,
        tuning: Tuning,
    ) {
        let names = self.family.names();
        let mut tokens = INPUT;
        if stage == 0 {
            let embedding = Embedding {
                patch: self.patch.into(),
                grid: self.grid.into(),
                projection: names.projection,
                class_token: names.class_token,
                positions: names.positions,
            };
            tokens = ops.tokens(INPUT, channels, TokenKind::Embedding(embedding));
        }

        let is_tuned = tuning.freezes_weights && stage > 0;
        for (at, block) in self.blocks_of(stage, tuning).enumerate() {
            let adapters = |sublayer: usize| is_tuned.then(|| ADAPTERS[at][sublayer]);
            let [qkv, projection] = self.products(&names.attention, Some(block), adapters(0));
            let attended = self.attention(ops, tokens, channels, qkv);
            let projection = NormLinearAct { shortcut: Some(tokens), ..projection };
            let middle = ops.tokens(attended, channels, TokenKind::Linear(projection));
            tokens = self.mlp(ops, middle, self.products(&names.mlp, Some(block), adapters(1)));
        }
    }

    /// From the last block's tokens to the standardised output of the pooling head; empty if there is none.
    ///
    /// Its learnt query is the bias of an ordinary attention, whose tokens then all get the same result.
    pub(super) fn pooling_head(&self, tokens: Map) -> Vec<Op> {
        if !self.has_pooling_head {
            return Vec::new();
        }

        let channels = tokens.channels;
        let mut ops = OpList::new(tokens);
        let [qkv, projection] = self.products(&HEAD_ATTENTION, None, None);
        let attended = self.attention(&mut ops, INPUT, channels, qkv);
        let first = ops.tokens(attended, channels, TokenKind::FirstToken);
        let middle = ops.tokens(first, channels, TokenKind::Linear(projection));
        let output = self.mlp(&mut ops, middle, self.products(&HEAD_MLP, None, None));
        ops.tokens(output, channels, TokenKind::Pooling(Pooling::Mean));
        ops.finish()
    }

    fn products(
        &self,
        names: &SublayerNames,
        block: Option<usize>,
        adapters: Option<[AdapterNames; 2]>,
    ) -> [NormLinearAct; 2] {
        let common = NormLinearAct {
            blocks: self.family.names().blocks,
            block,
            epsilon: self.epsilon,
            ..NormLinearAct::default()
        };
        [
            NormLinearAct {
                norm: Some(names.norm),
                modules: names.first,
                adapter: adapters.map(|[first, _]| first),
                ..common
            },
            NormLinearAct {
                modules: names.second,
                layer_scale: names.layer_scale,
                adapter: adapters.map(|[_, second]| second),
                ..common
            },
        ]
    }

    fn attention(
        &self,
        ops: &mut OpList,
        input: usize,
        channels: usize,
        qkv: NormLinearAct,
    ) -> usize {
        let qkv = ops.tokens(input, channels.saturating_mul(3), TokenKind::Linear(qkv));
        let heads = channels / usize::from(self.width / self.heads);
        ops.tokens(qkv, channels, TokenKind::Attention { heads })
    }

    fn mlp(&self, ops: &mut OpList, input: usize, [up, down]: [NormLinearAct; 2]) -> usize {
        let channels = ops.map(input).channels;
        let width = channels.saturating_mul(self.mlp_width.into()) / usize::from(self.width);
        let hidden =
            ops.tokens(input, width, TokenKind::Linear(NormLinearAct { has_gelu: true, ..up }));
        ops.tokens(
            hidden,
            channels,
            TokenKind::Linear(NormLinearAct { shortcut: Some(input), ..down }),
        )
    }

    /// All operations, without their wiring.
    fn ops(&self) -> Vec<Op> {
        let mut all = Vec::new();
        let mut map = Map::photo(self.min_side());
        for stage in 0..self.stage_count(Tuning::FULL) {
            let mut ops = OpList::new(map);
            self.list_stage(&mut ops, stage, self.width.into(), Tuning::FULL);
            map = ops.output();
            all.extend(ops.finish());
        }
        [all, self.pooling_head(map)].concat()
    }

    /// The name and shape of each tensor that a checked description needs from its file.
    #[must_use]
    pub fn tensor_shapes(&self) -> Vec<(String, Vec<usize>)> {
        let mut shapes = Vec::new();
        for op in self.ops() {
            let Op::Tokens(op) = op else { continue };
            shapes.extend(
                op.tensor_shapes().into_iter().map(|(name, shape)| (name_in_file(name), shape)),
            );
        }
        if self.has_pooling_head {
            shapes.push((PROBE.to_owned(), vec![1, 1, self.width.into()]));
        }
        shapes
    }

    /// Whether this is one of the biases that `qkv_bias: false` leaves out.
    #[must_use]
    pub fn is_qkv_bias(&self, name: &str) -> bool {
        let modules = self.family.names().attention.first;
        name.strip_suffix(".bias")
            .is_some_and(|module| modules.iter().any(|own| module.ends_with(own)))
    }

    /// Converts the tensors of its file to the compact form. It holds the floats of one operation at a time.
    ///
    /// # Errors
    /// If a tensor is missing, has the wrong shape or is not finite.
    pub fn quantize(
        &self,
        read: &mut TensorSource<'_>,
        write: &mut dyn FnMut(Tensor),
    ) -> Result<(), NetworkError> {
        let folded = if self.has_pooling_head { self.fold_probe(read)? } else { Vec::new() };
        let mut read = |name: &str| {
            folded.iter().find(|tensor| tensor.name == name).cloned().or_else(|| read(name))
        };
        for op in self.ops() {
            for tensor in FrozenOp::read(&op, 0, &mut read, true)?.compact(&op, 0, &[]) {
                write(tensor);
            }
        }
        Ok(())
    }

    /// The pooling head's projection, changed so that every token's query is that of the probe.
    fn fold_probe(&self, read: &mut TensorSource<'_>) -> Result<Vec<Tensor>, NetworkError> {
        let width = usize::from(self.width);
        let found: Vec<Tensor> = PROJECTION.into_iter().chain([PROBE]).filter_map(read).collect();
        let probe = find_tensor(&found, PROBE, &[1, 1, width])?;
        let mut weights = find_tensor(&found, PROJECTION[0], &[3 * width, width])?.to_vec();
        let mut biases = find_tensor(&found, PROJECTION[1], &[3 * width])?.to_vec();

        for (row, bias) in weights.chunks_exact_mut(width).zip(&mut biases).take(width) {
            *bias += dot(row, probe);
            row.fill(0.0);
        }
        let [weight, bias] = weight_and_bias(HEAD_ATTENTION.first[0]);
        Ok(vec![
            Tensor::new(&weight, &[3 * width, width], &weights),
            Tensor::new(&bias, &[3 * width], &biases),
        ])
    }

    /// Makes a whole file of the tensors of its operations. Its final LayerNorm only standardises, as our heads expect.
    #[must_use]
    pub fn complete_file(&self, mut tensors: Vec<Tensor>) -> Vec<Tensor> {
        let width = usize::from(self.width);
        let norm = weight_and_bias(self.family.names().final_norm);
        let gain = find_tensor(&tensors, &norm[0], &[width]).unwrap_or_default().to_vec();
        tensors.retain(|tensor| !norm.contains(&tensor.name));

        for tensor in &mut tensors {
            tensor.name = name_in_file(std::mem::take(&mut tensor.name));
            if tensor.name == PROJECTION[0] {
                for (weight, gain) in tensor.data.iter_mut().zip(gain.iter().cycle()) {
                    *weight *= gain;
                }
            }
        }

        let zeros = vec![0.0; width];
        tensors.push(Tensor::new(&norm[0], &[width], &vec![1.0; width]));
        tensors.push(Tensor::new(&norm[1], &[width], &zeros));
        if self.family == Family::Dinov2 {
            tensors.push(Tensor::new("embeddings.mask_token", &[1, width], &zeros));
        }
        if self.has_pooling_head {
            tensors.push(Tensor::new(PROBE, &[1, 1, width], &zeros));
        }
        tensors
    }

    /// Fits the position embeddings among its tensors to photos of this side, and returns the description of the result.
    #[must_use]
    pub fn resize_positions(self, tensors: &mut [Tensor], side: usize) -> Self {
        let width = usize::from(self.width);
        let grid = side / usize::from(self.patch);
        for Tensor { shape, data, .. } in
            tensors.iter_mut().filter(|tensor| tensor.name == self.family.names().positions)
        {
            let of_patches = data.split_off(usize::from(self.family.has_class_token()) * width);
            let mut resized = vec![0.0; grid * grid * width];
            add_positions(&of_patches, self.grid.into(), grid, &mut resized);
            data.extend(resized);
            let token_axis = shape.len() - 2;
            shape[token_axis] = data.len() / width;
        }
        Self { grid: grid as u16, side: side as u16, ..self }
    }

    /// The leading pooled outputs of the last group that the classifier of `transformers` reads.
    #[must_use]
    pub fn classifier_inputs(&self) -> usize {
        usize::from(self.width) * if self.family == Family::Dinov2 { 2 } else { 1 }
    }
}

macro_rules! adapters_of_blocks {
    ($($block:literal)*) => {
        [$([
            [adapter_names!($block, "qkv"), adapter_names!($block, "proj")],
            [adapter_names!($block, "fc1"), adapter_names!($block, "fc2")],
        ]),*]
    };
}

/// The names of the adapters, by block of the largest possible group, sublayer and product.
static ADAPTERS: [[[AdapterNames; 2]; 2]; 16] =
    adapters_of_blocks!(0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15);

/// The pooling head's learnt query, and the module that projects it and the tokens.
const PROBE: &str = "head.probe";
const PROJECTION: [&str; 2] = ["head.attention.in_proj_weight", "head.attention.in_proj_bias"];

/// The name in a file of a tensor that an operation reads.
fn name_in_file(name: String) -> String {
    let folded = weight_and_bias(HEAD_ATTENTION.first[0]);
    folded.iter().position(|own| *own == name).map_or(name, |at| PROJECTION[at].to_owned())
}

#[cfg(test)]
mod tests;

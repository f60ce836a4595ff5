//! DINOv2 ViT-S/14 (Oquab et al. 2023), with the tensor names of `transformers`.

use super::description::{CompactWeights, Pretrained, PublishedWeights};
use super::readout::{Readout, TokenScales};
use super::tuning::Tuning;
use crate::ops::{AdapterNames, Embedding, INPUT, NormLinearAct, OpList, TokenKind, adapter_names};
use crate::samples::photo::PixelScaling;

pub(super) const DINOV2: Pretrained = Pretrained {
    name: "dinov2",
    title: "DINOv2",
    letter: 'd',
    tuning: Tuning::FULL,
    weights: &[PublishedWeights {
        repository: "facebook/dinov2-small",
        revision: "ed25f3a31f01632728cabb09d1542f84ab7b0056",
        licence: "Apache 2.0",
        hash: "8b32450d810ab3239793e7e99ac1dcf8c401a051e0d9e4566a371a8558f45e5f",
        size: 88_249_960,
    }],
    compact: Some(CompactWeights {
        hash: "4d3b61506bcc5f8823763dc00375685309c99cfe8ca71d5e34b8776ead486902",
        size: 24_670_328,
    }),
    sides: 42..=224,
    side_step: EMBEDDING.patch,
    scaling: PixelScaling::IMAGENET,
    is_quantized: true,
    channels: &[384; 4],
    // Lower blocks differ less between photos, so they get finer steps. The scales also weight the features in training.
    readout: Readout::Tokens(&[
        TokenScales { class_token: 64.0, patches: 40.0 },
        TokenScales { class_token: 96.0, patches: 64.0 },
        TokenScales { class_token: 112.0, patches: 64.0 },
        TokenScales { class_token: 24.0, patches: 24.0 },
    ]),
    slowdowns: &[],
    detector_stages: &[0..1, 3..4],
    classifier: "classifier",
    unused: &["embeddings.mask_token", "layernorm.weight", "layernorm.bias"],
    stage,
};

/// The same network for tuning. A tuned block costs as much as two frozen ones, so all five groups take equally long.
pub(super) const DINOV2_GROUPS: Pretrained = Pretrained {
    tuning: Tuning::LORA,
    channels: &[384; 5],
    slowdowns: &[1, 8, 4, 2, 1],
    stage: group,
    ..DINOV2
};

const FROZEN_BLOCKS: usize = 4;

/// The adapters of each block of a tuned group.
const ADAPTERS: [[AdapterNames; 4]; 2] = [
    [
        adapter_names!("0.qkv"),
        adapter_names!("0.proj"),
        adapter_names!("0.fc1"),
        adapter_names!("0.fc2"),
    ],
    [
        adapter_names!("1.qkv"),
        adapter_names!("1.proj"),
        adapter_names!("1.fc1"),
        adapter_names!("1.fc2"),
    ],
];

const BLOCKS_PER_STAGE: usize = 3;
const HEAD_CHANNELS: usize = 64;
const MLP_RATIO: usize = 4;

const EMBEDDING: Embedding = Embedding {
    patch: 14,
    grid: 37,
    projection: "embeddings.patch_embeddings.projection",
    class_token: "embeddings.cls_token",
    positions: "embeddings.position_embeddings",
};

fn stage(ops: &mut OpList, stage: usize, channels: usize) {
    blocks(ops, stage * BLOCKS_PER_STAGE, &[None; BLOCKS_PER_STAGE], channels);
}

/// The frozen blocks, and then groups with adapters.
fn group(ops: &mut OpList, group: usize, channels: usize) {
    match group.checked_sub(1) {
        None => blocks(ops, 0, &[None; FROZEN_BLOCKS], channels),
        Some(tuned) => {
            blocks(ops, FROZEN_BLOCKS + tuned * ADAPTERS.len(), &ADAPTERS.map(Some), channels)
        }
    }
}

/// A block for each of `adapters`. The embedding comes before block 0.
fn blocks(ops: &mut OpList, first: usize, adapters: &[Option<[AdapterNames; 4]>], channels: usize) {
    let mut tokens = INPUT;
    if first == 0 {
        tokens = ops.tokens(INPUT, channels, TokenKind::Embedding(EMBEDDING));
    }
    for (number, adapters) in (first..).zip(adapters) {
        tokens = block(ops, number, tokens, channels, *adapters);
    }
}

fn block(
    ops: &mut OpList,
    block: usize,
    input: usize,
    channels: usize,
    adapters: Option<[AdapterNames; 4]>,
) -> usize {
    let mut adapters = adapters.into_iter().flatten();
    let mut linear = |modules| NormLinearAct {
        blocks: "encoder.layer",
        block,
        modules,
        adapter: adapters.next(),
        ..NormLinearAct::default()
    };
    let qkv = NormLinearAct {
        norm: Some("norm1"),
        ..linear(&[
            "attention.attention.query",
            "attention.attention.key",
            "attention.attention.value",
        ])
    };
    let qkv = ops.tokens(input, channels.saturating_mul(3), TokenKind::Linear(qkv));
    let attended =
        ops.tokens(qkv, channels, TokenKind::Attention { heads: channels / HEAD_CHANNELS });
    let projection = NormLinearAct {
        layer_scale: Some("layer_scale1.lambda1"),
        shortcut: Some(input),
        ..linear(&["attention.output.dense"])
    };
    let middle = ops.tokens(attended, channels, TokenKind::Linear(projection));
    let up = NormLinearAct { norm: Some("norm2"), has_gelu: true, ..linear(&["mlp.fc1"]) };
    let hidden = ops.tokens(middle, channels.saturating_mul(MLP_RATIO), TokenKind::Linear(up));
    let down = NormLinearAct {
        layer_scale: Some("layer_scale2.lambda1"),
        shortcut: Some(middle),
        ..linear(&["mlp.fc2"])
    };
    ops.tokens(hidden, channels, TokenKind::Linear(down))
}

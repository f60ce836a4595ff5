//! DINOv2 ViT-S/14, the one encoder that is named by its published floats.

use super::{Encoder, Family};
use crate::backbone::description::{CompactWeights, Pretrained, PublishedWeights};
use crate::backbone::readout::{Readout, TokenScales};
use crate::backbone::tuning::Tuning;
use crate::samples::photo::PixelScaling;

const SMALL: Encoder = Encoder {
    width: 384,
    heads: 6,
    mlp_width: 1536,
    grid: 37,
    means: PixelScaling::IMAGENET.means,
    deviations: PixelScaling::IMAGENET.deviations,
    ..Encoder::new(Family::Dinov2)
};

pub(in crate::backbone) const DINOV2: Pretrained = Pretrained {
    name: "dinov2",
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
    // Lower blocks differ less between photos, so they get finer steps. The scales also weight the features in training.
    readout: Readout::Tokens(&[
        TokenScales { class_token: 64.0, patches: 40.0 },
        TokenScales { class_token: 96.0, patches: 64.0 },
        TokenScales { class_token: 112.0, patches: 64.0 },
        TokenScales { class_token: 24.0, patches: 24.0 },
    ]),
    unused: &["embeddings.mask_token", "layernorm.weight", "layernorm.bias"],
    ..Pretrained::from_checked_encoder(SMALL)
};

pub(in crate::backbone) const DINOV2_GROUPS: Pretrained =
    Pretrained { tuning: Tuning::LORA, ..DINOV2 };

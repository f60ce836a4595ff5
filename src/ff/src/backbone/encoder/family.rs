//! The families of encoders: for each, the names of its tensors in `transformers`, and the parts that it lacks.

use serde::{Deserialize, Serialize};

/// A family of vision transformers. Its serde name is the `model_type` of `config.json`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Family {
    /// Oquab et al. 2023.
    Dinov2,
    /// Dosovitskiy et al. 2021.
    Vit,
    /// The image encoder of Zhai et al. 2023.
    Siglip,
}

pub(super) struct TensorNames {
    pub(super) projection: &'static str,
    pub(super) class_token: Option<&'static str>,
    pub(super) positions: &'static str,
    pub(super) blocks: &'static str,
    pub(super) attention: SublayerNames,
    pub(super) mlp: SublayerNames,
    pub(super) final_norm: &'static str,
}

/// Names within a block.
pub(super) struct SublayerNames {
    pub(super) norm: &'static str,
    pub(super) first: &'static [&'static str],
    pub(super) second: &'static [&'static str],
    pub(super) layer_scale: Option<&'static str>,
}

const DINOV2: TensorNames = TensorNames {
    projection: "embeddings.patch_embeddings.projection",
    class_token: Some("embeddings.cls_token"),
    positions: "embeddings.position_embeddings",
    blocks: "encoder.layer",
    attention: SublayerNames {
        norm: "norm1",
        first: &[
            "attention.attention.query",
            "attention.attention.key",
            "attention.attention.value",
        ],
        second: &["attention.output.dense"],
        layer_scale: Some("layer_scale1.lambda1"),
    },
    mlp: SublayerNames {
        norm: "norm2",
        first: &["mlp.fc1"],
        second: &["mlp.fc2"],
        layer_scale: Some("layer_scale2.lambda1"),
    },
    final_norm: "layernorm",
};

const VIT: TensorNames = TensorNames {
    attention: SublayerNames { norm: "layernorm_before", layer_scale: None, ..DINOV2.attention },
    mlp: SublayerNames {
        norm: "layernorm_after",
        first: &["intermediate.dense"],
        second: &["output.dense"],
        layer_scale: None,
    },
    ..DINOV2
};

const SIGLIP: TensorNames = TensorNames {
    projection: "embeddings.patch_embedding",
    class_token: None,
    positions: "embeddings.position_embedding.weight",
    blocks: "encoder.layers",
    attention: SublayerNames {
        norm: "layer_norm1",
        first: &["self_attn.q_proj", "self_attn.k_proj", "self_attn.v_proj"],
        second: &["self_attn.out_proj"],
        layer_scale: None,
    },
    mlp: SublayerNames { norm: "layer_norm2", layer_scale: None, ..DINOV2.mlp },
    final_norm: "post_layernorm",
};

/// The attention of SigLIP's pooling head. `Encoder::fold_probe` makes its first module.
pub(super) const HEAD_ATTENTION: SublayerNames = SublayerNames {
    norm: SIGLIP.final_norm,
    first: &["head.attention.qkv"],
    second: &["head.attention.out_proj"],
    layer_scale: None,
};
pub(super) const HEAD_MLP: SublayerNames = SublayerNames {
    norm: "head.layernorm",
    first: &["head.mlp.fc1"],
    second: &["head.mlp.fc2"],
    layer_scale: None,
};

impl Family {
    pub(super) fn names(self) -> &'static TensorNames {
        match self {
            Self::Dinov2 => &DINOV2,
            Self::Vit => &VIT,
            Self::Siglip => &SIGLIP,
        }
    }

    /// Its name in messages.
    #[must_use]
    pub const fn title(self) -> &'static str {
        match self {
            Self::Dinov2 => "DINOv2",
            Self::Vit => "ViT",
            Self::Siglip => "SigLIP",
        }
    }

    /// What comes before the names of its tensors in a file that also has a classifier or a text encoder.
    #[must_use]
    pub fn prefix(self) -> &'static str {
        match self {
            Self::Dinov2 => "dinov2.",
            Self::Vit => "vit.",
            Self::Siglip => "vision_model.",
        }
    }

    pub(crate) fn has_class_token(self) -> bool {
        self.names().class_token.is_some()
    }
}

//! The enums among the settings, apart from those in `ff`.

use std::{fmt, path::PathBuf};

pub use ffp2p_proto::Placement;
use serde::{Deserialize, Serialize};

use super::settings::{
    backbones::{feature_count, named_weights, pretrained_of},
    encoders::origin_of,
    text_encoders::pinned_encoders,
};
use crate::{data::BackboneId, ff::Objective};

/// The activations that a layer outputs for the next one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ActivationKind {
    /// The outputs of the training pass itself (Hinton 2022).
    Online,
    /// Recomputed after each chapter, with the weights at its end (the paper, algorithm 1).
    Refreshed,
}

/// The classifier that makes the model's predictions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Classifier {
    /// The label with the largest goodness, each tried in turn.
    Goodness,
    /// One neutral pass through the heads.
    Softmax,
}

impl Classifier {
    /// Whether the objective can train it. Goodness also needs [labels in the input](crate::ff::NetworkSpec::embeds_labels).
    #[must_use]
    pub fn suits(self, objective: Objective) -> bool {
        self == Self::Softmax || objective == Objective::Goodness
    }
}

/// A preset of settings for a kind of data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Preset {
    /// Photographs: convolutions.
    Images,
    /// The plain defaults, which suit handwritten digits.
    #[serde(alias = "none")]
    Digits,
    /// Rows of numbers; the default for tables.
    Tables,
    /// The experiment of Aktemur et al. 2024 on MNIST, for four machines.
    Paper,
}

/// The pretrained network whose outputs a run trains on.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(from = "String")]
#[non_exhaustive]
pub enum Features {
    /// None: the run trains on pixels.
    None,
    /// ResNet-18, trained on ImageNet.
    Resnet18,
    /// A safetensors file or a folder of `transformers`, its hash once it is cached, or a repository on the Hugging Face hub.
    File(PathBuf),
    /// Another published network, such as `dinov2`, or two side by side, such as `resnet18-i8+dinov2`.
    Named(String),
}

impl Features {
    /// What photos get unless the settings say otherwise (docs/reference/RESULTS.md, "Photos").
    ///
    /// DINOv2 alone is not the default, because it loses about 7 points on hand signs.
    pub(crate) fn for_photos() -> Self {
        Self::Named("resnet18-i8+dinov2".to_owned())
    }

    /// The setting that names this backbone.
    pub(crate) fn of(backbone: &BackboneId) -> Self {
        backbone.networks().map(Self::name_of_network).collect::<Vec<_>>().join("+").into()
    }

    fn name_of_network(network: BackboneId) -> String {
        if let Some(origin) = origin_of(&network) {
            let pinned = pinned_encoders().find(|(_, id)| *id == network.weights());
            return pinned.map_or_else(|| origin.to_string(), |(name, _)| name.to_owned());
        }
        let name = pretrained_of(&network).name;
        let is_default =
            !network.is_last_stage_only() && named_weights(name) == Some(network.weights());
        if is_default || network.is_resnet18() { name } else { network.hash() }.to_owned()
    }
}

/// The number of features that photos get by default.
pub(crate) fn default_feature_count() -> usize {
    named_weights(&Features::for_photos().to_string()).as_ref().map_or(0, feature_count)
}

impl From<String> for Features {
    fn from(text: String) -> Self {
        match text.as_str() {
            "none" => Self::None,
            "resnet18" => Self::Resnet18,
            name if named_weights(name).is_some() => Self::Named(text),
            _ => Self::File(text.into()),
        }
    }
}

impl fmt::Display for Features {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => f.write_str("none"),
            Self::Resnet18 => f.write_str("resnet18"),
            Self::File(path) => path.display().fmt(f),
            Self::Named(name) => f.write_str(name),
        }
    }
}

/// The name of an enum's value in JSON, in TOML and after a flag.
pub(crate) fn name_of<T: Serialize>(choice: &T) -> String {
    serde_json::json!(choice).as_str().unwrap_or_default().to_owned()
}

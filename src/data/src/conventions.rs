//! Facts about the training files that a model needs in order to read new files the same way.

use serde::{Deserialize, Serialize};

use crate::backbone_id::BackboneId;

/// The background of a set's images.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Background {
    /// Light strokes on dark, with the usual brightness of the background.
    Dark(u8),
    /// Dark strokes on light, likewise.
    Light(u8),
    /// Photos, or drawings of both kinds.
    Varied,
    /// Photos for tuning, which are resized as pretrained networks expect it. Only [`Conventions`] record this.
    Photos,
}

impl Background {
    /// Descriptions of this background and of its opposite.
    pub fn in_words(self) -> Option<[&'static str; 2]> {
        match self {
            Self::Dark(_) => Some(["light on dark", "dark on light"]),
            Self::Light(_) => Some(["dark on light", "light on dark"]),
            Self::Varied | Self::Photos => None,
        }
    }
}

/// How the training files were understood and weighed, and what a model needs to know of them afterwards.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Conventions {
    #[serde(skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub label: Option<String>,
    /// Bits that 16-bit images use, if fewer than all.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub bits: Option<u8>,
    /// Recorded only where the kind of the set does not imply it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub background: Option<Background>,
    /// Whether the names of the class folders were not recorded, as in format 2.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[doc(hidden)]
    pub nameless: bool,
    /// The backbone that turns a photo into a sample.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub backbone: Option<BackboneId>,
    /// Whether photos for tuning are squeezed into their square. A backbone's id says that for itself.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[doc(hidden)]
    pub squeezed: bool,
    /// Whether training draws all classes equally often.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[doc(hidden)]
    pub balanced: bool,
    /// The divisor of the scores that calibrates probabilities, in hundredths.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub temperature: Option<u16>,
    /// A summary of the training photos' features, in Base64.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub familiar: Option<String>,
}

impl Conventions {
    /// The name of a table's label column.
    #[must_use]
    pub fn label(&self) -> Option<&str> {
        self.label.as_deref()
    }

    /// Whether the samples are photos for tuning.
    #[doc(hidden)]
    pub fn has_photos(&self) -> bool {
        self.background == Some(Background::Photos)
    }

    /// The divisor of the scores, if the model is calibrated.
    #[doc(hidden)]
    pub fn divisor(&self) -> Option<f32> {
        self.temperature.map(|it| f32::from(it.max(1)) / 100.0)
    }

    /// Whether a version before 0.2.0 may have written these.
    #[doc(hidden)]
    pub fn may_be_legacy(&self) -> bool {
        self.nameless || self.is_empty()
    }

    #[doc(hidden)]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

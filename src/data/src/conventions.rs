//! Facts about the training files that a model needs in order to read new files the same way.

use serde::{Deserialize, Serialize};

use crate::{
    backbone_id::BackboneId,
    picture::tones::{Tones, Window},
    source::choices::{GroupBy, LabelSource},
};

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
#[serde(from = "Fields", into = "Fields")]
pub struct Conventions {
    #[doc(hidden)]
    pub label: Option<String>,
    /// Bits that 16-bit images use, if fewer than all.
    #[doc(hidden)]
    pub bits: Option<u8>,
    /// The background, and all that came after version 0.2.0, whose fields are fixed. `None` if there is nothing.
    /// Use [`Conventions::details`] and [`Conventions::edit`].
    #[doc(hidden)]
    pub background: Option<Details>,
    /// Whether the names of the class folders were not recorded, as in format 2.
    #[doc(hidden)]
    pub nameless: bool,
    /// The backbone that turns a photo into a sample.
    #[doc(hidden)]
    pub backbone: Option<BackboneId>,
}

/// The part of [`Conventions`] that can grow.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Details {
    /// Recorded only where the kind of the set does not imply it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub background: Option<Background>,
    /// Whether photos for tuning are squeezed into their square. A backbone's id says that for itself.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub squeezed: bool,
    /// Whether training draws all classes equally often.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub balanced: bool,
    /// The divisor of the scores that calibrates probabilities, in hundredths.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub temperature: Option<u16>,
    /// A summary of the training photos' features, in Base64.
    #[serde(rename = "familiar", skip_serializing_if = "Option::is_none")]
    pub ood_detector: Option<String>,
    /// The values of deep images that become black and white.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub window: Option<Window>,
    /// The grey behind transparent pixels, if it is not white.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ground: Option<u8>,
    /// What gave the images their labels, if the user named it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub labels: Option<LabelSource>,
    /// What named the groups of samples, if the user named it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group_by: Option<GroupBy>,
    /// The columns of dates whose training cells did not show whether the day comes first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unordered_dates: Vec<String>,
    /// The columns whose training cells had a percent sign.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub percentages: Vec<String>,
}

static NO_DETAILS: Details = Details {
    background: None,
    squeezed: false,
    balanced: false,
    temperature: None,
    ood_detector: None,
    window: None,
    ground: None,
    labels: None,
    group_by: None,
    unordered_dates: Vec::new(),
    percentages: Vec::new(),
};

/// Conventions as one JSON object.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Fields {
    #[serde(skip_serializing_if = "Option::is_none")]
    label: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    bits: Option<u8>,
    #[serde(flatten)]
    details: Details,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    nameless: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    backbone: Option<BackboneId>,
}

impl From<Fields> for Conventions {
    fn from(Fields { label, bits, details, nameless, backbone }: Fields) -> Self {
        let background = Some(details).filter(|details| *details != NO_DETAILS);
        Self { label, bits, background, nameless, backbone }
    }
}

impl From<Conventions> for Fields {
    fn from(Conventions { label, bits, background, nameless, backbone }: Conventions) -> Self {
        Self { label, bits, details: background.unwrap_or_default(), nameless, backbone }
    }
}

impl Conventions {
    /// The name of a table's label column.
    #[must_use]
    pub fn label(&self) -> Option<&str> {
        self.label.as_deref()
    }

    #[doc(hidden)]
    pub fn details(&self) -> &Details {
        self.background.as_ref().unwrap_or(&NO_DETAILS)
    }

    #[doc(hidden)]
    pub fn edit(&mut self, change: impl FnOnce(&mut Details)) {
        change(self.background.get_or_insert_default());
        self.background.take_if(|details| *details == NO_DETAILS);
    }

    /// How image files become bytes.
    #[doc(hidden)]
    pub fn tones(&self) -> Tones {
        Tones { bits: self.bits, window: self.details().window, ground: self.details().ground }
    }

    pub(crate) fn of_tones(Tones { bits, window, ground }: Tones) -> Self {
        let mut conventions = Self { bits, ..Self::default() };
        conventions.edit(|details| {
            details.window = window;
            details.ground = ground;
        });
        conventions
    }

    /// Whether the samples are photos for tuning.
    #[doc(hidden)]
    pub fn has_photos(&self) -> bool {
        self.details().background == Some(Background::Photos)
    }

    /// The divisor of the scores, if the model is calibrated.
    #[doc(hidden)]
    pub fn divisor(&self) -> Option<f32> {
        self.details().temperature.map(|hundredths| f32::from(hundredths.max(1)) / 100.0)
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

//! Facts about the training files that a model needs in order to read new files the same way.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{
    backbone_id::BackboneId,
    column::facts::ColumnFacts,
    column::record::DomainRecord,
    label::Label,
    picture::tones::{Tones, Window},
    shape::SampleKind,
    source::{
        choices::{GroupBy, LabelSource},
        declarations::Declarations,
    },
    split::division::record::SplitRecord,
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
}

impl Background {
    /// Descriptions of this background and of its opposite.
    pub fn in_words(self) -> Option<[&'static str; 2]> {
        match self {
            Self::Dark(_) => Some(["light on dark", "dark on light"]),
            Self::Light(_) => Some(["dark on light", "light on dark"]),
            Self::Varied => None,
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
    /// All details; `None` if there are none. They are boxed, because many futures hold a spec.
    /// Use [`Conventions::details`] and [`Conventions::edit`].
    #[doc(hidden)]
    pub background: Option<Box<Details>>,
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
    /// Recorded only where the kind of the set does not imply it, and never for fine-tuning.
    #[serde(skip)]
    pub background: Option<Background>,
    /// Whether the samples are [`SampleKind::Photos`].
    #[serde(skip)]
    pub is_fine_tuning: bool,
    /// Whether photos for tuning are squeezed into their square. A backbone's id says that for itself.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub squeezed: bool,
    /// Whether the model's pretrained network answers new samples with the activations that were scored. Without it, they
    /// are floats, as in an export.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub answers_as_scored: bool,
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
    /// Whether JPEG files of a middling size are decoded at an eighth of it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub fast_decode: bool,
    /// What gave the images their labels, if the user named it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub labels: Option<LabelSource>,
    /// What named the groups of samples, if the user named it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group_by: Option<GroupBy>,
    /// The columns of 0 and 1 that hold the labels of a multilabel set.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub label_columns: Vec<String>,
    /// What stands between the labels in a cell of a multilabel set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label_separator: Option<char>,
    /// What the user has said about the columns.
    #[serde(skip_serializing_if = "Declarations::is_empty")]
    pub declared: Declarations,
    /// Whether a table was read with the types that files declare. If not, its model needs Parquet's times in UTC.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_typed: bool,
    /// Whether the number that is learnt was written with a decimal comma.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_decimal_comma: bool,
    /// The columns of dates whose training cells did not show whether the day comes first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unordered_dates: Vec<String>,
    /// The columns whose training cells had a percent sign.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub percentages: Vec<String>,
    /// What else new rows are converted by.
    #[serde(skip_serializing_if = "ColumnFacts::is_empty")]
    pub columns: ColumnFacts,
    /// The blanks, ranges and period of a table's training rows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub domain: Option<DomainRecord>,
    /// The network that turns the free text of a table into features.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text_encoder: Option<BackboneId>,
    /// The frozen weights of a network with adapters. Its side is that of the features in `ood_detector`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub frozen: Option<BackboneId>,
    /// The quick model that a tuning has to beat.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub baseline: Option<Box<Baseline>>,
    /// Without one, the training samples that calibrate labels or a number in a run's last steps.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub held_out: Vec<u32>,
    /// The steps of the run's first chapter, if it is shorter than the others.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_chapter_steps: Option<u64>,
    /// Chapters by which adaptive negatives lag, besides one for each layer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub extra_lag: Option<u16>,
    /// How the samples were split. Only a set that was read here also lists them. Versions up to 0.5.0 did not record it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub split: Option<Box<SplitRecord>>,
    /// Settings that this package does not read, by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub settings: BTreeMap<String, serde_json::Value>,
}

static NO_DETAILS: Details = Details {
    background: None,
    fast_decode: false,
    is_fine_tuning: false,
    squeezed: false,
    answers_as_scored: false,
    balanced: false,
    temperature: None,
    ood_detector: None,
    window: None,
    ground: None,
    labels: None,
    group_by: None,
    label_columns: Vec::new(),
    label_separator: None,
    declared: Declarations::NONE,
    is_typed: false,
    has_decimal_comma: false,
    unordered_dates: Vec::new(),
    percentages: Vec::new(),
    columns: ColumnFacts::NONE,
    domain: None,
    text_encoder: None,
    frozen: None,
    baseline: None,
    held_out: Vec::new(),
    first_chapter_steps: None,
    extra_lag: None,
    split: None,
    settings: BTreeMap::new(),
};

/// The values of the key `background`, which also says that a run is fine-tuning.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum BackgroundField {
    Dark(u8),
    Light(u8),
    Varied,
    Photos,
}

/// Conventions as one JSON object.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Fields {
    #[serde(skip_serializing_if = "Option::is_none")]
    label: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    bits: Option<u8>,
    #[serde(skip_serializing_if = "Option::is_none")]
    background: Option<BackgroundField>,
    #[serde(flatten)]
    details: Details,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    nameless: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    backbone: Option<BackboneId>,
}

impl From<Fields> for Conventions {
    fn from(Fields { label, bits, background, mut details, nameless, backbone }: Fields) -> Self {
        match background {
            Some(BackgroundField::Dark(paper)) => {
                details.background = Some(Background::Dark(paper))
            }
            Some(BackgroundField::Light(paper)) => {
                details.background = Some(Background::Light(paper))
            }
            Some(BackgroundField::Varied) => details.background = Some(Background::Varied),
            Some(BackgroundField::Photos) => details.is_fine_tuning = true,
            None => {}
        }
        let details = (details != NO_DETAILS).then(|| Box::new(details));
        Self { label, bits, background: details, nameless, backbone }
    }
}

impl From<Conventions> for Fields {
    fn from(conventions: Conventions) -> Self {
        let Conventions { label, bits, background: details, nameless, backbone } = conventions;
        let details = *details.unwrap_or_default();
        let background = match details.background {
            _ if details.is_fine_tuning => Some(BackgroundField::Photos),
            Some(Background::Dark(paper)) => Some(BackgroundField::Dark(paper)),
            Some(Background::Light(paper)) => Some(BackgroundField::Light(paper)),
            Some(Background::Varied) => Some(BackgroundField::Varied),
            None => None,
        };
        Self { label, bits, background, details, nameless, backbone }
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
        self.background.as_deref().unwrap_or(&NO_DETAILS)
    }

    #[doc(hidden)]
    pub fn edit(&mut self, change: impl FnOnce(&mut Details)) {
        change(self.background.get_or_insert_default());
        self.background.take_if(|details| **details == NO_DETAILS);
    }

    /// The network that turns the free text of a table into features.
    pub fn text_encoder(&self) -> Option<&BackboneId> {
        self.details().text_encoder.as_ref()
    }

    /// How image files become bytes.
    #[doc(hidden)]
    pub fn tones(&self) -> Tones {
        let Details { window, ground, fast_decode, .. } = *self.details();
        Tones { bits: self.bits, window, ground, fast_decode }
    }

    pub(crate) fn of_tones(Tones { bits, window, ground, fast_decode }: Tones) -> Self {
        let mut conventions = Self { bits, ..Self::default() };
        conventions.edit(|details| {
            details.window = window;
            details.ground = ground;
            details.fast_decode = fast_decode;
        });
        conventions
    }

    /// Records what the samples are, and the background of small images.
    #[doc(hidden)]
    pub fn record_samples(&mut self, kind: SampleKind, background: Option<Background>) {
        self.edit(|details| {
            details.is_fine_tuning = kind == SampleKind::Photos;
            details.background = if details.is_fine_tuning { None } else { background };
        });
    }

    /// Whether nothing is recorded.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// The quick model that a tuning has to beat, and the training photos that are held out to decide that.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Baseline {
    /// Its file. It is cached and handed to peers as pretrained weights are.
    pub file: BackboneId,
    /// The networks whose features it reads. Peers hand them on too, because it may be the result.
    pub backbone: BackboneId,
    /// The numbers of the held-out photos, in ascending order, and their labels.
    pub held_out: Vec<u32>,
    pub labels: Vec<Label>,
    /// For each, the error of a quick model that was trained without them, from 0 to 255.
    pub errors: Vec<u8>,
    /// How many of them that model got right.
    pub correct: usize,
    /// If set, it stays the result only if it leads by more than this many right answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub margin: Option<usize>,
    /// If set, `file` has the inputs of its fit. The three fields above are then empty, and come with the model.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_late: bool,
    /// If set, the result is a weighted mean of both models, and not one of them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_averaged: bool,
    /// If set, the file of such a mean has each member's own interval or threshold, and its hash covers them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_calibrations: bool,
    /// If set, the quick model's file has all its outputs for the test photos, and not only the largest.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub records_all: bool,
}

impl Baseline {
    /// Whether an untrusted record is well formed.
    pub fn is_sound(&self, classes: usize) -> bool {
        let count = self.held_out.len();
        count > 0
            && self.file.is_sound()
            && self.backbone.is_sound()
            && self.held_out.is_sorted_by(|a, b| a < b)
            && self.labels.len() == count
            && self.errors.len() == if self.is_late { 0 } else { count }
            && self.labels.iter().all(|label| usize::from(*label) < classes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fine_tuning_and_backgrounds_share_their_released_key() {
        for (kind, background, written) in [
            (SampleKind::Photos, Some(Background::Varied), r#""photos""#),
            (SampleKind::Pixels, Some(Background::Varied), r#""varied""#),
            (SampleKind::Pixels, Some(Background::Dark(3)), r#"{"dark":3}"#),
            (SampleKind::Pixels, Some(Background::Light(250)), r#"{"light":250}"#),
        ] {
            let mut conventions = Conventions::of_tones(Tones::of_bits(12));
            conventions.record_samples(kind, background);
            conventions.edit(|details| details.balanced = true);
            let json = format!(r#"{{"bits":12,"background":{written},"balanced":true}}"#);
            assert_eq!(serde_json::to_string(&conventions).unwrap(), json);
            assert_eq!(serde_json::from_str::<Conventions>(&json).unwrap(), conventions);
        }
        assert!(serde_json::from_str::<Conventions>(r#"{"is_fine_tuning":true}"#).is_err());
    }
}

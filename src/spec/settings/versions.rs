//! The defaults that have changed between versions, and which of them a command gets.
//!
//! Rule: a released row never changes. A better default is a new row, and gets no flag of its own.

use super::builder::SpecBuilder;
use crate::{
    data::{Cues, Data, Reading, SplitPlan, SplitRule},
    spec::{DefaultsVersion, Preset},
};

/// One row of the table. A typed setting overrides it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Defaults {
    /// Texts are weighed by trials of one short length, not of all lengths.
    pub(crate) brief_text_trials: bool,
    /// The language is judged by texts from all over a table, and also by short ones.
    pub(crate) wide_language_survey: bool,
    /// An ensemble's files keep each member's calibration, and all outputs that its score needs.
    pub(crate) whole_ensembles: bool,
    /// Whether flips and shifts change a target is judged for every label, and all over the range of a number.
    pub(crate) probes_all_targets: bool,
    /// Without its encoder, free text is read as a bag of words instead of being left out.
    pub(crate) bag_of_words: bool,
    pub(crate) photos: PhotoDefaults,
}

/// What a recipe does where it suits the photos.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PhotoDefaults {
    pub(crate) short_lora: bool,
    pub(crate) adjust_logits: bool,
    /// Trials choose the crop and the resolution.
    pub(crate) framing_trials: bool,
    /// A tuned model is granted a margin against the quick one.
    pub(crate) tuning_margin: bool,
    pub(crate) siglip: bool,
    pub(crate) probe_init: bool,
    pub(crate) fast_decode: bool,
    pub(crate) late_fit: bool,
    pub(crate) compact_photos: bool,
    /// LoRA keeps no optimiser state, and has up to eight branches.
    pub(crate) stateless_lora: bool,
    /// The result of a tuning is a weighted mean of the quick and the tuned model.
    pub(crate) ensemble: bool,
    pub(crate) siglip_for_large_sets: bool,
    pub(crate) several_probe_fits: bool,
    pub(crate) jpeg_photos: bool,
    /// Features, too, are computed from JPEG files.
    pub(crate) jpeg_features: bool,
}

const V06: Defaults = Defaults {
    brief_text_trials: false,
    wide_language_survey: false,
    whole_ensembles: false,
    probes_all_targets: false,
    bag_of_words: false,
    photos: PhotoDefaults {
        short_lora: true,
        adjust_logits: true,
        framing_trials: true,
        tuning_margin: true,
        siglip: true,
        probe_init: true,
        fast_decode: true,
        late_fit: true,
        compact_photos: true,
        stateless_lora: false,
        ensemble: false,
        siglip_for_large_sets: false,
        several_probe_fits: false,
        jpeg_photos: false,
        jpeg_features: false,
    },
};

const V07: Defaults = Defaults {
    brief_text_trials: true,
    wide_language_survey: true,
    whole_ensembles: false,
    probes_all_targets: false,
    bag_of_words: false,
    photos: PhotoDefaults {
        tuning_margin: false,
        stateless_lora: true,
        ensemble: true,
        siglip_for_large_sets: true,
        several_probe_fits: true,
        jpeg_photos: true,
        ..V06.photos
    },
};

const V08: Defaults = Defaults {
    whole_ensembles: true,
    probes_all_targets: true,
    bag_of_words: true,
    photos: PhotoDefaults { jpeg_features: true, ..V07.photos },
    ..V07
};

impl DefaultsVersion {
    fn row(self) -> Defaults {
        match self {
            Self::V06 => V06,
            Self::V07 => V07,
            Self::V08 => V08,
        }
    }
}

/// Every run has these settings, and only a command that spells out a run names them all.
const OF_EVERY_RUN: &str = "layers objective optimizer epochs batch-size seed lr head-lr weight-decay \
                            head-weight-decay placement chapter-steps branches delta wire";

impl SpecBuilder {
    /// The row of `--defaults`, without what the other settings rule out.
    pub(crate) fn resolved_defaults(&self) -> Defaults {
        let mut row = self.defaults.unwrap_or_default().row();
        // Typed layers may spell out an earlier run, and federated machines must choose alike.
        if self.layers.is_some() || self.is_federated() {
            row.photos = PhotoDefaults::default();
        }
        // A typed network keeps its pixels, and a typed resolution was meant for DINOv2.
        if self.features.is_some() || self.resolution.is_some() {
            row.photos.siglip = false;
            row.photos.fast_decode = false;
        }
        row.photos.fast_decode &= self.split != Some(SplitRule::Ranked);
        row
    }

    fn spells_out_run(&self) -> bool {
        let typed = self.by_flag();
        OF_EVERY_RUN.split(' ').all(|flag| typed.contains_key(flag))
    }

    /// What augmentation and normalisation have to preserve in these images.
    pub(super) fn cues_of(&self, data: &Data) -> Cues {
        if self.resolved_defaults().probes_all_targets { data.target_cues() } else { data.cues() }
    }

    /// Whether features are computed from JPEG files; `None` if the photos decide.
    pub(crate) fn jpeg_features(&self) -> Option<bool> {
        if self.resolved_defaults().photos.jpeg_features {
            return self.jpeg_photos;
        }
        // Beside typed layers, the flag has concerned only a tuning's photos, so it needs the version, too.
        let is_spelled_out =
            self.defaults.is_some_and(|version| version.row().photos.jpeg_features);
        Some(is_spelled_out && self.jpeg_photos == Some(true) && !self.is_federated())
    }

    /// Commands that leave nothing to the defaults keep their ids: that of the run, or only that of its data.
    pub(crate) fn split_plan(&self, reading: &Reading) -> SplitPlan {
        let spells_out_data = reading.image_size.is_some()
            && reading.test_share.is_some()
            && self.features.is_some()
            && self.layers.is_some()
            && self.recipe == Some(Preset::Digits);

        // Earlier versions refused this share, so there is no id to keep.
        if self.split == Some(SplitRule::Stable) || reading.test_share == Some(0.0) {
            SplitPlan::default()
        } else if self.split.is_some() || self.spells_out_run() {
            SplitPlan::UNRECORDED
        } else if spells_out_data {
            SplitPlan::new(SplitRule::Ranked, None)
        } else {
            SplitPlan::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        data::Data,
        spec::{Features, Spec},
    };

    #[test]
    fn typed_layers_turn_off_only_the_defaults_for_photos() {
        assert_eq!(Spec::builder().resolved_defaults(), V08);
        let earlier = Spec::builder().defaults(DefaultsVersion::V06);
        assert_eq!(earlier.to_flags(), ["--defaults", "0.6"]);
        assert_eq!(earlier.resolved_defaults(), V06);
        let plain = Defaults { photos: PhotoDefaults::default(), ..V06 };
        assert_eq!(earlier.layers([64, 4]).resolved_defaults(), plain);
    }

    #[test]
    fn features_stay_lossless_for_every_command_that_has_to_keep_its_id() {
        let new = Spec::builder;
        assert_eq!(new().jpeg_features(), None);
        assert_eq!(new().jpeg_photos(false).jpeg_features(), Some(false));
        let kept = [
            new().defaults(DefaultsVersion::V06),
            new().defaults(DefaultsVersion::V07),
            new().layers([960, 4]),
        ];
        for settings in kept {
            assert_eq!(settings.jpeg_features(), Some(false));
            assert_eq!(settings.jpeg_photos(true).jpeg_features(), Some(false));
        }
        let spelled_out = new().layers([960, 4]).defaults(DefaultsVersion::V08);
        assert_eq!(spelled_out.jpeg_features(), Some(false));
        assert_eq!(spelled_out.jpeg_photos(true).jpeg_features(), Some(true));
    }

    #[test]
    fn only_commands_that_spell_out_a_run_or_its_data_keep_the_ranked_split() {
        let plan = |settings: &SpecBuilder, test_share| {
            let reading = Reading { image_size: Some(8), test_share, ..Reading::default() };
            settings.split_plan(&reading)
        };
        let all =
            SpecBuilder::of(&Spec::builder().build(&Data::open("digits:200+20").unwrap()).unwrap());
        assert_eq!(plan(&all, None), SplitPlan::UNRECORDED);
        assert_eq!(plan(&all, Some(0.0)), SplitPlan::default());
        assert_eq!(plan(&all.split(SplitRule::Stable), None), SplitPlan::default());
        let plain = Spec::builder().preset(Preset::Digits).features(Features::None).layers([64, 4]);
        assert_eq!(plan(&plain, Some(0.25)), SplitPlan::new(SplitRule::Ranked, None));
        assert_eq!(plan(&plain, None), SplitPlan::default());
    }
}

//! The short list from which `--time` chooses for photos.
//!
//! Rule: what the user has typed stays.

use serde::{Deserialize, Serialize};

use crate::{
    backbone::{Fallback, FeaturesError, MIN_SIGLIP_SIDE, UPSCALED_RESOLUTION, framed, resolve},
    data::{BackboneId, Data},
    ff::{Encoder, Family},
    spec::{
        Features, SIGLIP, encoder_weights, nearest_side, pretrained_of, resolution_of, siglip,
        tuning_effort,
    },
    train::config::RunConfig,
};

const DINOV2_BASE: &str = "facebook/dinov2-base";
const DINOV2_LARGE: &str = "facebook/dinov2-large";

/// A reduced side, as a share of the usual one. It takes about a third of the time.
const REDUCED_PERCENT: usize = 60;
const SHORT_EPOCHS: u64 = 3;
const LONG_FACTOR: u64 = 2;

/// The settings that `--time` adds to the typed ones.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Choice {
    pub(super) features: Option<String>,
    pub(super) resolution: Option<usize>,
    /// Set if the network is tuned.
    pub(super) tuned_side: Option<usize>,
    pub(super) epochs: Option<u64>,
    pub(super) fast_decode: bool,
}

impl Choice {
    /// Its settings that `given` leaves open.
    pub(super) fn beyond(&self, given: &RunConfig) -> RunConfig {
        let typed = &given.settings;
        let mut chosen = RunConfig::default();
        chosen.reading.image_size = self.tuned_side.filter(|_| given.reading.image_size.is_none());
        let settings = &mut chosen.settings;
        settings.features =
            self.features.clone().filter(|_| typed.features.is_none()).map(Features::from);
        settings.resolution = self.resolution.filter(|_| typed.resolution.is_none());
        settings.tune = (self.tuned_side.is_some() && typed.tune.is_none()).then_some(true);
        settings.epochs = self.epochs.filter(|_| typed.epochs.is_none());
        settings.fast_decode = (self.fast_decode && typed.fast_decode.is_none()).then_some(true);
        chosen
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Networks {
    Fastest,
    Pair,
    Base,
    /// The quick model has both, and the small one is tuned.
    BaseAndSmall,
    Large,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Effort {
    ReducedFeatures,
    Features,
    ShortTuning,
    Tuning,
    LongTuning,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Recipe(Networks, Effort);

/// The weakest first.
const RECIPES: [Recipe; 14] = [
    Recipe(Networks::Fastest, Effort::Features),
    Recipe(Networks::Pair, Effort::ReducedFeatures),
    Recipe(Networks::Pair, Effort::Features),
    Recipe(Networks::Pair, Effort::ShortTuning),
    Recipe(Networks::Base, Effort::ReducedFeatures),
    Recipe(Networks::Pair, Effort::Tuning),
    Recipe(Networks::Base, Effort::Features),
    Recipe(Networks::Large, Effort::Features),
    Recipe(Networks::BaseAndSmall, Effort::Tuning),
    Recipe(Networks::Base, Effort::ShortTuning),
    Recipe(Networks::Base, Effort::Tuning),
    Recipe(Networks::Base, Effort::LongTuning),
    Recipe(Networks::Large, Effort::Tuning),
    Recipe(Networks::Large, Effort::LongTuning),
];

/// A recipe for certain photos.
pub(super) struct Candidate {
    pub(super) choice: Choice,
    /// That of the quick model. Its last network is the one that is tuned.
    pub(super) backbone: BackboneId,
}

impl Recipe {
    /// Those that the flags allow, the strongest first. Typed networks take the place of the base-size one.
    pub(super) fn allowed(given: &RunConfig, may_tune: bool) -> impl Iterator<Item = Self> {
        let tune = given.settings.tune.or((!may_tune).then_some(false));
        RECIPES.into_iter().rev().filter(move |recipe| {
            tune.is_none_or(|tune| tune == recipe.tunes())
                && (given.settings.features.is_none() || recipe.0 == Networks::Base)
        })
    }

    fn tunes(self) -> bool {
        self.1 >= Effort::ShortTuning
    }

    pub(super) fn features(self, given: &RunConfig, images: &Data) -> Features {
        let suits_siglip = images.usual_side() >= MIN_SIGLIP_SIDE;
        let base = if suits_siglip { SIGLIP } else { DINOV2_BASE };
        let names = match self.0 {
            Networks::Fastest => "resnet18-i8".to_owned(),
            Networks::Pair => Features::for_photos().to_string(),
            Networks::Base => base.to_owned(),
            Networks::BaseAndSmall => format!("{base}+dinov2"),
            Networks::Large if suits_siglip => format!("{base}+{DINOV2_LARGE}"),
            Networks::Large => DINOV2_LARGE.to_owned(),
        };
        given.settings.features.clone().unwrap_or(names.into())
    }

    /// `None` if its networks cannot have the typed settings.
    pub(super) fn candidate(self, given: &RunConfig, images: &Data) -> Option<Candidate> {
        let features = self.features(given, images);
        let weights = weights_or_sizes(&features).ok()??;
        let last = pretrained_of(&weights.networks().last()?);
        let reduced = |side| nearest_side(last, side * REDUCED_PERCENT / 100);
        let mut settings = given.settings.clone();
        let mut typed_sides = settings.resolution.into_iter().chain(given.reading.image_size);
        if last.encoder().is_some() && typed_sides.any(|side| nearest_side(last, side) != side) {
            return None;
        }
        let usual = resolution_of(&framed(&weights, &settings, images)).map(|side| {
            if last.described().is_some() { side } else { side.max(UPSCALED_RESOLUTION) }
        });
        let resolution = if self.1 == Effort::ReducedFeatures { usual.map(reduced) } else { usual };
        settings.resolution = settings.resolution.or(resolution);
        let mut choice = Choice {
            features: Some(features.to_string()),
            resolution: settings.resolution,
            ..Choice::default()
        };
        if self.tunes() {
            let tuned = last
                .for_tuning()
                .filter(|tuned| !tuned.uses_lora() || settings.rules_out_adapters().is_none())?;
            let (side, epochs) =
                tuning_effort(&settings, tuned, images.usual_side(), images.shape().train);
            let (side, epochs) = match self.1 {
                Effort::ShortTuning => (reduced(side), epochs.min(SHORT_EPOCHS)),
                Effort::LongTuning => (side, LONG_FACTOR * epochs),
                Effort::Tuning | Effort::Features | Effort::ReducedFeatures => (side, epochs),
            };
            choice.tuned_side = given.reading.image_size.or(Some(side));
            choice.epochs = settings.epochs.or(Some(epochs));
        }
        Some(Candidate { choice, backbone: framed(&weights, &settings, images) })
    }
}

/// A network that was never downloaded has no id yet. One of the same size stands in, to estimate its time.
fn weights_or_sizes(features: &Features) -> Result<Option<BackboneId>, FeaturesError> {
    let of_name = |name: &str| {
        let mut encoder = Encoder::new(Family::Dinov2);
        if name == DINOV2_LARGE {
            encoder.width = 1024;
            encoder.mlp_width = 4096;
            encoder.depth = 24;
            encoder.heads = 16;
        } else if name != DINOV2_BASE {
            return resolve(&name.to_owned().into(), Fallback::Refused);
        }
        Ok(Some(encoder_weights(siglip(), encoder, None)))
    };
    resolve(features, Fallback::Refused).or_else(|_| {
        let networks: Result<Vec<_>, _> = features.to_string().split('+').map(of_name).collect();
        Ok(networks?.into_iter().flatten().reduce(BackboneId::beside))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::{Spec, SpecBuilder};

    fn choices(settings: SpecBuilder, may_tune: bool) -> Vec<Choice> {
        let given = RunConfig { settings, ..RunConfig::default() };
        let images = Data::open("digits:800+200").unwrap();
        Recipe::allowed(&given, may_tune)
            .filter_map(|recipe| Some(recipe.candidate(&given, &images)?.choice))
            .collect()
    }

    #[test]
    fn every_recipe_has_its_own_flags() {
        let all = choices(Spec::builder(), true);
        assert_eq!(all.len(), RECIPES.len());
        assert!(all.iter().all(|one| all.iter().filter(|other| *other == one).count() == 1));
    }

    #[test]
    fn photos_that_may_not_leave_are_never_tuned_on() {
        let private = choices(Spec::builder(), false);
        assert!(private.len() > 3 && private.iter().all(|choice| choice.tuned_side.is_none()));
    }

    #[test]
    fn typed_settings_stay() {
        let typed =
            Spec::builder().tune(true).epochs(7).features(Features::from("dinov2".to_owned()));
        let all = choices(typed, false);
        assert_eq!(all.len(), 3);
        for Choice { features, tuned_side, epochs, .. } in all {
            assert_eq!((features.as_deref(), epochs), (Some("dinov2"), Some(7)));
            assert!(tuned_side.is_some());
        }
    }
}

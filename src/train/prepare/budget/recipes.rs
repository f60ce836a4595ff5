//! The short list from which `--time` chooses for photos.
//!
//! Rule: each step is a row of the benchmark in docs/reference/RESULTS.md. What the user has typed stays.

use serde::{Deserialize, Serialize};

use crate::{
    backbone::{Fallback, PhotoStorage, framed, least_resolution, resolve},
    data::{BackboneId, Data, Frame},
    spec::{
        Features, SIGLIP, Spec, SpecBuilder, has_imported_encoder, nearest_side, pretrained_of,
        resolution_of, siglip, tuning_epochs, tuning_side,
    },
    train::{config::RunConfig, prepare::forecast::with_blank_photos},
};

/// A long tuning has this many times the usual epochs.
const LONG_TUNING_FACTOR: u64 = 3;

/// The settings that `--time` adds to the typed ones.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Choice {
    pub(super) features: Option<String>,
    pub(super) resolution: Option<usize>,
    #[serde(default)]
    pub(super) tunes: bool,
    /// Version 0.6 recorded this instead.
    pub(super) tuned_side: Option<usize>,
    pub(super) epochs: Option<u64>,
    pub(super) fast_decode: bool,
    pub(super) branches: Option<u16>,
    /// Only in the records of versions 0.6 and 0.7.
    pub(super) first_chapter_steps: Option<u64>,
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
        let tunes = self.tunes || self.tuned_side.is_some();
        settings.tune = (tunes && typed.tune.is_none()).then_some(true);
        settings.epochs = self.epochs.filter(|_| typed.epochs.is_none());
        settings.fast_decode = (self.fast_decode && typed.fast_decode.is_none()).then_some(true);
        settings.branches = self.branches.filter(|_| typed.branches.is_none());
        settings.first_chapter_steps =
            self.first_chapter_steps.filter(|_| typed.first_chapter_steps.is_none());
        chosen
    }

    /// Those settings as flags, for a message.
    pub(super) fn describe(&self, given: &RunConfig) -> String {
        let flags = self.beyond(given).to_flags().join(" ");
        if flags.is_empty() { "the usual recipe".to_owned() } else { format!("`{flags}`") }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Networks {
    Fastest,
    Pair,
    /// The typed ones, or else those that the photos get without a flag.
    Usual,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Recipe {
    networks: Networks,
    /// As a multiple of the usual epochs; `None` for no tuning.
    tuning: Option<u64>,
    is_wide: bool,
}

/// The strongest first.
const RECIPES: [Recipe; 5] = [
    Recipe { networks: Networks::Usual, tuning: Some(LONG_TUNING_FACTOR), is_wide: false },
    Recipe { networks: Networks::Usual, tuning: Some(1), is_wide: false },
    Recipe { networks: Networks::Usual, tuning: None, is_wide: false },
    Recipe { networks: Networks::Pair, tuning: None, is_wide: false },
    Recipe { networks: Networks::Fastest, tuning: None, is_wide: false },
];

/// A recipe for certain photos.
pub(super) struct Candidate {
    pub(super) choice: Choice,
    /// The networks of the quick model, by name and with their sides.
    pub(super) features: Features,
    pub(super) backbone: BackboneId,
    pub(super) tuning: Option<Tuning>,
}

pub(super) struct Tuning {
    /// With the side at which it is tuned.
    pub(super) network: BackboneId,
    pub(super) epochs: u64,
    pub(super) settings: SpecBuilder,
    pub(super) storage: PhotoStorage,
}

impl Tuning {
    /// Its spec, as far as the photos' number decides it.
    pub(super) fn spec(&self, images: &Data) -> Option<Spec> {
        let frame = Frame::whole(self.network.frame().side());
        self.settings.build(&with_blank_photos(images, frame)).ok()
    }
}

impl Recipe {
    /// Those that the flags allow, the strongest first.
    pub(super) fn allowed(given: &RunConfig, may_tune: bool) -> impl Iterator<Item = Self> {
        let tune = given.settings.tune.or((!may_tune).then_some(false));
        // Only the long tuning leaves doubled branches more steps than those of the next recipe.
        let [long, shorter @ ..] = RECIPES;
        [long, Self { is_wide: true, ..long }].into_iter().chain(shorter).filter(move |recipe| {
            tune.is_none_or(|tune| tune == recipe.tuning.is_some())
                && (given.settings.features.is_none() || recipe.networks == Networks::Usual)
        })
    }

    /// Whether its candidate is to get twice the branches.
    pub(super) fn is_wide(self) -> bool {
        self.is_wide
    }

    fn choice(self, default: DefaultNetwork) -> Choice {
        let features = match self.networks {
            Networks::Fastest => Some("resnet18-i8".to_owned()),
            Networks::Usual if default != DefaultNetwork::Unavailable => None,
            Networks::Usual | Networks::Pair => Some(Features::for_photos().to_string()),
        };
        Choice { features, tunes: self.tuning.is_some(), ..Choice::default() }
    }

    /// `None` if its networks cannot have the typed settings.
    pub(super) fn candidate(
        self,
        given: &RunConfig,
        images: &Data,
        default: DefaultNetwork,
    ) -> Option<Candidate> {
        let mut choice = self.choice(default);
        let mut settings = given.settings.clone().or(choice.beyond(given).settings);
        let mut features = settings.features.clone().unwrap_or_else(Features::for_photos);
        let weights = resolve(&features, Fallback::Refused).ok()??;
        let network = weights.networks().last()?;
        let last = pretrained_of(&network);
        let mut typed_sides = settings.resolution.into_iter().chain(given.reading.image_size);
        if last.encoder().is_some() && typed_sides.any(|side| nearest_side(last, side) != side) {
            return None;
        }
        let photos = images.shape().train;
        if settings.resolution.is_none() && !has_imported_encoder(&weights) {
            let usual = resolution_of(&framed(&weights, &settings, images));
            settings.resolution = usual.and(usual.max(least_resolution(photos)));
        }
        let mut backbone = framed(&weights, &settings, images);
        if settings.features.is_none() && default == DefaultNetwork::Siglip {
            features = SIGLIP.to_owned().into();
            backbone = framed(&siglip(), &given.settings, images);
        }
        let mut tuning = None;
        if let Some(multiple) = self.tuning {
            let tuned = last
                .for_tuning()
                .filter(|tuned| !tuned.uses_lora() || settings.rules_out_adapters().is_none())?;
            let side = given.reading.image_size.unwrap_or_else(|| {
                tuning_side(&settings.for_network(tuned), images.usual_side(), photos)
            });
            let usual = tuning_epochs(&settings, tuned, photos, side);
            if multiple > 1 {
                // Only LoRA is measured.
                if !tuned.uses_lora() || settings.epochs.is_some() {
                    return None;
                }
                choice.epochs = Some(multiple * usual);
            }
            let epochs = settings.epochs.unwrap_or(multiple * usual);
            let settings = settings.for_network(tuned).epochs(epochs);
            let storage = PhotoStorage::choose(&settings, images, side);
            let network = network.weights().with_side(side);
            tuning = Some(Tuning { network, epochs, settings, storage });
        }
        Some(Candidate { choice, features, backbone, tuning })
    }
}

/// What the quick model of some photos gets without a flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DefaultNetwork {
    Pair,
    Siglip,
    /// It would be SigLIP, which cannot be had.
    Unavailable,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn choices(settings: SpecBuilder, may_tune: bool) -> Vec<Choice> {
        let given = RunConfig { settings, ..RunConfig::default() };
        let images = Data::open("digits:800+200").unwrap();
        Recipe::allowed(&given, may_tune)
            .filter(|recipe| !recipe.is_wide())
            .filter_map(|recipe| {
                Some(recipe.candidate(&given, &images, DefaultNetwork::Siglip)?.choice)
            })
            .collect()
    }

    #[test]
    fn every_recipe_has_its_own_flags() {
        let all = choices(Spec::builder(), true);
        assert_eq!(all.len(), RECIPES.len());
        assert!(all.iter().all(|one| all.iter().filter(|other| *other == one).count() == 1));
    }

    #[test]
    fn the_top_step_tunes_three_times_as_long() {
        let images = Data::open("digits:800+200").unwrap();
        let [long, usual, ..] = RECIPES.map(|recipe| {
            recipe.candidate(&RunConfig::default(), &images, DefaultNetwork::Pair).unwrap()
        });
        assert_eq!(long.choice.epochs, Some(3 * usual.tuning.unwrap().epochs));
    }

    #[test]
    fn photos_that_may_not_leave_are_never_tuned_on() {
        let private = choices(Spec::builder(), false);
        assert!(private.len() == 3 && private.iter().all(|choice| !choice.tunes));
    }

    #[test]
    fn typed_settings_stay() {
        let typed =
            Spec::builder().tune(true).epochs(7).features(Features::from("dinov2".to_owned()));
        assert_eq!(choices(typed, false), [Choice { tunes: true, ..Choice::default() }]);
    }

    #[test]
    fn a_choice_of_an_earlier_version_gives_its_flags() {
        let recorded = r#"{"features":"dinov2","resolution":null,"tuned_side":84,"epochs":3,"fast_decode":false}"#;
        let chosen =
            serde_json::from_str::<Choice>(recorded).unwrap().beyond(&RunConfig::default());
        assert_eq!((chosen.settings.tune, chosen.reading.image_size), (Some(true), Some(84)));
    }
}

//! The short list from which `--time` chooses for photos.
//!
//! Rule: each step is a row of the benchmark in docs/reference/RESULTS.md. What the user has typed stays.
//! Branches can cost accuracy, so only the long tuning gets more than its usual ones, if it would be too slow otherwise.

use serde::{Deserialize, Serialize};

use crate::{
    backbone::{PhotoStorage, framed, least_resolution, resolve},
    data::{BackboneId, Data, Frame, counted},
    env::Env,
    spec::{
        Features, MAX_DEFAULT_BRANCHES, SIGLIP, Spec, SpecBuilder, affordable_branches,
        has_imported_encoder, nearest_side, pretrained_of, resolution_of, siglip, tuning_epochs,
        tuning_side,
    },
    text::duration,
    train::{config::RunConfig, prepare::forecast::with_blank_photos, sim::useful_machines},
};

/// A long tuning has this many times the usual epochs.
///
/// Tuning DINOv2-base instead (140 pixels, 3 epochs) gains nothing on the groceries or CIFAR-10.
const LONG_TUNING_FACTOR: u64 = 3;

/// Doubled branches each need this many times the least steps. With just those, 16 lose 4 points against 8.
///
/// Three epochs on 2,200 images of CIFAR-10 at 56 pixels reach 73.9 % with eight branches, and 73.2 with a short first
/// chapter. Sixteen branches with a short first chapter reach 69.2, but 76.3 in nine epochs. The standard error is 1.
const STEP_MARGIN: u64 = 3;

/// A choice and its forecast.
pub(crate) struct Plan {
    pub(crate) choice: Choice,
    pub(crate) seconds: f64,
    pub(crate) helpers: usize,
    /// Seconds until the helpers can go on without this machine.
    pub(super) handover: Option<f64>,
}

impl Plan {
    /// The forecast in words.
    pub(super) fn remark(&self) -> String {
        let machines = counted(self.helpers + 1, "machine");
        let leaving = self.handover.map(|seconds| format!(", or longer if this one leaves. It can do so in about {}, once `ffp2p status` says so", duration(seconds)));
        format!(
            "which takes about {} on {machines}{}",
            duration(self.seconds),
            leaving.unwrap_or_default()
        )
    }
}

/// The settings that `--time` adds to the typed ones.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Choice {
    pub(super) features: Option<String>,
    pub(super) resolution: Option<usize>,
    #[serde(default)]
    pub(super) tunes: bool,
    /// Version 0.6 recorded this instead.
    pub(super) tuned_side: Option<usize>,
    pub(super) epochs: Option<u64>,
    pub(super) branches: Option<u16>,
    /// Only in the records of versions 0.6 and 0.7.
    pub(super) first_chapter_steps: Option<u64>,
}

impl Choice {
    /// The chosen settings that `config` leaves open.
    pub(super) fn beyond(&self, config: &RunConfig) -> RunConfig {
        let typed = &config.settings;
        let mut chosen = RunConfig::default();
        chosen.reading.image_size = unless_typed(self.tuned_side, config.reading.image_size);
        let settings = &mut chosen.settings;
        if typed.features.is_none() {
            settings.features = self.features.clone().map(Features::from);
        }
        settings.resolution = unless_typed(self.resolution, typed.resolution);
        let tunes = self.tunes || self.tuned_side.is_some();
        settings.tune = unless_typed(tunes.then_some(true), typed.tune);
        settings.epochs = unless_typed(self.epochs, typed.epochs);
        settings.branches = unless_typed(self.branches, typed.branches);
        settings.first_chapter_steps =
            unless_typed(self.first_chapter_steps, typed.first_chapter_steps);
        chosen
    }

    /// The chosen settings that `config` leaves open, as flags for a message.
    pub(super) fn describe(&self, config: &RunConfig) -> String {
        let flags = self.beyond(config).to_flags().join(" ");
        if flags.is_empty() { "the usual recipe".to_owned() } else { format!("`{flags}`") }
    }
}

fn unless_typed<T>(chosen: Option<T>, typed: Option<T>) -> Option<T> {
    if typed.is_some() { None } else { chosen }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Networks {
    Fastest,
    Pair,
    /// The typed networks, or else those that the photos get without a flag.
    Usual,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Recipe {
    networks: Networks,
    /// As a multiple of the usual epochs; `None` for no tuning.
    tuning: Option<u64>,
    is_wide: bool,
}

/// All recipes, the strongest first.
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

impl Candidate {
    /// The network that it tunes, with its side.
    pub(super) fn tuned_network(&self) -> Option<&BackboneId> {
        self.tuning.as_ref().map(|tuning| &tuning.network)
    }

    /// Doubles the branches of its tuning. `None` if that would keep no further machine busy, or if the run cannot afford it.
    pub(super) fn with_doubled_branches(mut self, machines: usize, images: &Data) -> Option<Self> {
        let tuning = self.tuning.as_mut().filter(|tuning| tuning.settings.branches.is_none())?;
        let usual = tuning.spec(images)?;
        let doubled = 2 * usual.network.branches;
        let affordable = affordable_branches(usual.network.steps, images.shape().classes);
        // Fewer branches are the default only where more would cost accuracy.
        let may_double = u64::from(usual.network.branches) == MAX_DEFAULT_BRANCHES
            && STEP_MARGIN * u64::from(doubled) <= affordable
            && machines > useful_machines(&usual.run_plan());
        tuning.settings.branches = Some(doubled);
        self.choice.branches = Some(doubled);
        (may_double && tuning.spec(images).is_some()).then_some(self)
    }
}

pub(super) struct Tuning {
    /// With the side at which it is tuned.
    pub(super) network: BackboneId,
    pub(super) epochs: u64,
    pub(super) settings: SpecBuilder,
    pub(super) storage: PhotoStorage,
}

impl Tuning {
    /// The tuning's spec, as far as the photos' number decides it.
    pub(super) fn spec(&self, images: &Data) -> Option<Spec> {
        let frame = Frame::whole(self.network.frame().side());
        self.settings.build(&with_blank_photos(images, frame)).ok()
    }
}

impl Recipe {
    /// The recipes that the flags allow, the strongest first.
    pub(super) fn allowed(config: &RunConfig, may_tune: bool) -> impl Iterator<Item = Self> {
        let tune = config.settings.tune.or((!may_tune).then_some(false));
        // Only the long tuning leaves doubled branches more steps than those of the next recipe.
        let [long, shorter @ ..] = RECIPES;
        [long, Self { is_wide: true, ..long }].into_iter().chain(shorter).filter(move |recipe| {
            tune.is_none_or(|tune| tune == recipe.tuning.is_some())
                && (config.settings.features.is_none() || recipe.networks == Networks::Usual)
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
        env: &Env,
        config: &RunConfig,
        images: &Data,
        default: DefaultNetwork,
    ) -> Option<Candidate> {
        let mut choice = self.choice(default);
        let mut settings = config.settings.clone().or(choice.beyond(config).settings);
        let mut features = settings.features.clone().unwrap_or_else(Features::for_photos);
        let weights = resolve(env, &features).ok()??;
        let network = weights.networks().last()?;
        let last = pretrained_of(&network);
        let mut typed_sides = settings.resolution.into_iter().chain(config.reading.image_size);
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
            backbone = framed(&siglip(), &config.settings, images);
        }

        let mut tuning = None;
        if let Some(multiple) = self.tuning {
            let tuned = last
                .for_tuning()
                .filter(|tuned| !tuned.uses_lora() || settings.rules_out_adapters().is_none())?;
            let side = config.reading.image_size.unwrap_or_else(|| {
                tuning_side(&settings.for_network(tuned), images.usual_side(), photos)
            });
            let usual = tuning_epochs(&settings, tuned, settings.limited_shape(images).train, side);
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
    /// The default would be SigLIP, which cannot be had.
    Unavailable,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ff::Optimizer;

    #[test]
    fn branches_are_doubled_only_for_a_long_run_in_a_room_that_they_leave_idle() {
        let doubled = |settings, data, machines| {
            let images = Data::open(data).unwrap();
            let config = RunConfig { settings, ..RunConfig::default() };
            let recipe = Recipe::allowed(&config, true).find(|recipe| recipe.is_wide()).unwrap();
            let wide = recipe
                .candidate(Env::process(), &config, &images, DefaultNetwork::Pair)?
                .with_doubled_branches(machines, &images);
            wide.map(|wide| wide.choice.branches.unwrap())
        };
        assert_eq!(doubled(Spec::builder(), "digits:4000+20", 40), Some(16));
        assert_eq!(doubled(Spec::builder(), "digits:4000+20", 16), None);
        assert_eq!(doubled(Spec::builder(), "digits:600+20", 40), None);
        assert_eq!(doubled(Spec::builder().epochs(50), "digits:4000+20", 40), None);
        assert_eq!(doubled(Spec::builder().branches(8), "digits:4000+20", 40), None);
        assert_eq!(doubled(Spec::builder().optimizer(Optimizer::Adam), "digits:4000+20", 40), None);
    }

    fn choices(settings: SpecBuilder, may_tune: bool) -> Vec<Choice> {
        let config = RunConfig { settings, ..RunConfig::default() };
        let images = Data::open("digits:800+200").unwrap();
        Recipe::allowed(&config, may_tune)
            .filter(|recipe| !recipe.is_wide())
            .filter_map(|recipe| {
                Some(
                    recipe
                        .candidate(Env::process(), &config, &images, DefaultNetwork::Siglip)?
                        .choice,
                )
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
            recipe
                .candidate(Env::process(), &RunConfig::default(), &images, DefaultNetwork::Pair)
                .unwrap()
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

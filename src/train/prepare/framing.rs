//! Chooses `--resolution` and `--crop`, by a linear probe on a sample of the training photos.
//!
//! The probe's score is the labels' explained variance in cross-validation. Photos of which most are twice as long as
//! wide are squeezed without a probe. Federated runs and projects with contributors have no probe. A resolution is a
//! multiple of 32 for ResNet-18, and of 14 for DINOv2.
//!
//! Rule: the choice follows from the photos alone, so every machine makes the same.

use std::sync::{Arc, OnceLock};

use super::{forecast::sample_count, request::Request};
use crate::{
    backbone::{self, FeaturesError, Team, UPSCALED_RESOLUTION, least_resolution},
    data::{BackboneId, Data, Frame, FrameForecast, Outlook, Remark, Source},
    env::Env,
    events::{Stage, progress::Progress},
    ff::{epoch_order, probe_score},
    spec::{
        Features, SpecBuilder, fit_target, has_imported_encoder, pretrained_of, resolution_of,
        tuning_side,
    },
    train::config::RunConfig,
};

/// Many photos are enlarged only if that raises the probe's score by this share, because it doubles their time.
const WORTH_ENLARGING: f32 = 0.3;
/// The ends of oblong photos are cut off only for this gain, and only on the evidence of this many photos.
///
/// Cropping costs 10 points of balanced accuracy on defects of magnetic tiles, and gains 2 on ants and bees.
const WORTH_CROPPING: f32 = 0.05;
const MIN_PROBED: u32 = 100;
/// A lower score is mostly noise, so gains are measured against this one.
const MIN_SCORE: f32 = 0.1;
const FOLDS: usize = 8;
const PHOTOS_PER_FOLD: usize = 32;
pub(super) const PROBED_PHOTOS: usize = FOLDS * PHOTOS_PER_FOLD;

/// A sample of the training photos, in folds that keep related photos together.
struct Sample {
    photos: Vec<usize>,
    /// Positions in `photos`.
    folds: Vec<Vec<usize>>,
}

impl Sample {
    fn of(images: &Data) -> Self {
        let mut photos = Vec::new();
        let mut folds = Vec::new();
        for fold in images.folds(FOLDS) {
            let first = photos.len();
            let drawn =
                epoch_order(0, 0, fold.held_out.len() as u32).into_iter().take(PHOTOS_PER_FOLD);
            photos.extend(drawn.map(|at| fold.held_out[at as usize] as usize));
            folds.push((first..photos.len()).collect());
        }
        Self { photos, folds }
    }
}

/// Another way to see the photos, and the gain for which it is taken.
#[derive(Clone, Copy)]
enum Trial {
    Crop,
    Enlarge,
}

impl Trial {
    fn apply(self, settings: SpecBuilder) -> SpecBuilder {
        match self {
            Self::Crop => settings.crop(true),
            Self::Enlarge => settings.resolution(UPSCALED_RESOLUTION),
        }
    }

    fn is_worth(self, before: f32, after: f32) -> bool {
        let share = match self {
            Self::Crop => WORTH_CROPPING,
            Self::Enlarge => WORTH_ENLARGING,
        };
        after - before > share * before.max(MIN_SCORE)
    }
}

/// What the settings and the photos' sizes say about the resolution and the crop.
pub(super) enum Framing<'a> {
    Settled(SpecBuilder),
    /// Only the photos' features can tell.
    Open(Probe<'a>),
}

/// Fills in the resolution and the crop for these weights, as far as `typed` leaves them open and no probe is needed.
pub(super) fn plan<'a>(
    source: &'a Source,
    images: &'a Data,
    weights: &'a BackboneId,
    typed: &SpecBuilder,
) -> Framing<'a> {
    let mut settings = typed.clone();
    let usual = resolution_of(&backbone::framed(weights, typed, images));
    let (Source::Folder { .. }, Some(usual)) = (source, usual) else {
        return Framing::Settled(settings);
    };
    let is_default_pair =
        typed.features.as_ref().is_none_or(|features| *features == Features::for_photos());
    let is_described = has_imported_encoder(weights);
    if typed.has_fixed_recipe() || !(is_default_pair || is_described) || images.files().is_empty() {
        return Framing::Settled(settings);
    }

    let photos = images.shape().train;
    let mut trials = Vec::new();
    if typed.crop.is_none()
        && images.has_oblong_files()
        && !images.remarks().contains(&Remark::Narrow)
    {
        settings.crop = Some(false);
        if photos >= MIN_PROBED {
            trials.push(Trial::Crop);
        }
    }
    if typed.resolution.is_none() && !is_described && usual < UPSCALED_RESOLUTION {
        settings.resolution = least_resolution(photos);
        if settings.resolution.is_none() {
            trials.push(Trial::Enlarge);
        }
    }

    let sample = Sample::of(images);
    if trials.is_empty() || sample.folds.len() < 2 {
        return Framing::Settled(settings);
    }
    Framing::Open(Probe { source, images, weights, settings, trials, sample })
}

/// Compares ways to see the photos: one round for the first settings, and one for each trial.
pub(crate) struct Probe<'a> {
    source: &'a Source,
    images: &'a Data,
    weights: &'a BackboneId,
    /// The settings that stand unless a trial beats them.
    pub(super) settings: SpecBuilder,
    trials: Vec<Trial>,
    sample: Sample,
}

impl Probe<'_> {
    pub(super) fn first_backbone(&self) -> BackboneId {
        backbone::framed(self.weights, &self.settings, self.images)
    }

    pub(super) fn photos_per_round(&self) -> usize {
        self.sample.photos.len()
    }

    /// The photos of all rounds.
    pub(super) fn all_photos(&self) -> usize {
        self.photos_per_round() * (1 + self.trials.len())
    }

    /// The photos whose features the probe does not leave in the cache.
    pub(super) fn unprobed_photos(&self) -> f64 {
        sample_count(self.images) - self.photos_per_round() as f64
    }

    /// Returns the best settings.
    pub(super) fn run(
        &self,
        env: &Env,
        progress: &Progress<'_>,
        team: Option<&Team>,
    ) -> Result<SpecBuilder, FeaturesError> {
        let Self { source, images, weights, sample, .. } = self;
        let train = images.train_split();
        let labels: Vec<_> = sample.photos.iter().map(|photo| train.labels()[*photo]).collect();
        let outputs = fit_target(images).encode(&train.values(sample.photos.iter().copied()));
        let score = |round: usize, settings: &SpecBuilder| {
            let before = round * self.photos_per_round();
            let mut watch =
                |done, _| progress.report(Stage::Probe, before + done, self.all_photos());
            let id = backbone::framed(weights, settings, images);
            // A round may show that a helper cannot be trusted.
            let team = team.filter(|team| !team.is_tainted());
            let features =
                backbone::extract_some(env, images, &sample.photos, source, &id, team, &mut watch);
            features.map(|features| probe_score(&features, &labels, &outputs, &sample.folds))
        };

        let mut best = self.settings.clone();
        let mut best_score = score(0, &best)?;
        for (round, trial) in (1..).zip(&self.trials) {
            let other = trial.apply(best.clone());
            let other_score = score(round, &other)?;
            tracing::debug!(best_score, other_score, "a trial of resolution or crop");
            if trial.is_worth(best_score, other_score) {
                best = other;
                best_score = other_score;
            }
        }
        Ok(best)
    }
}

/// The frames that may be chosen, so that the only decoding of a photo serves them all. A miss only costs time.
pub(super) fn frame_forecast(env: &Env, request: &Request<'_>) -> Arc<FrameForecast> {
    let (env, config) = (env.clone(), request.config.clone());
    let networks = OnceLock::new();
    // The stage that needs an unknown network refuses it.
    Arc::new(move |photos| match networks.get_or_init(|| config.networks(&env)) {
        Ok(Some(networks)) => likely_frames(&config, networks, photos),
        Ok(None) | Err(_) => Vec::new(),
    })
}

fn likely_frames(config: &RunConfig, networks: &BackboneId, photos: &Outlook) -> Vec<Frame> {
    let settings = &config.settings;
    let tunes = settings.tune == Some(true);
    let mut squares = Vec::new();
    if !tunes || config.makes_quick_model_first() {
        squares = backbone::likely_frames(networks, settings, photos);
    }
    let tuned =
        networks.networks().filter_map(|network| pretrained_of(&network).for_tuning()).last();
    if tunes && let Some(pretrained) = tuned {
        let usual = settings.for_network(pretrained);
        let may_enlarge = pretrained.uses_lora() && usual.resolution.is_none();
        let enlarged = may_enlarge.then(|| Trial::Enlarge.apply(usual.clone()));
        for settings in [usual].into_iter().chain(enlarged) {
            let side = config.reading.image_size.unwrap_or_else(|| {
                tuning_side(&settings, photos.usual_side, photos.training_photos)
            });
            squares.push(Frame::whole(side));
        }
    }

    let squeezes: &[bool] = match settings.crop {
        Some(crops) => &[!crops],
        None if settings.is_federated() || !photos.are_oblong => &[false],
        None if photos.are_narrow => &[true],
        None => &[false, true],
    };
    let mut frames = Vec::new();
    for square in squares {
        for is_squeezed in squeezes {
            let frame = square.squeezed(*is_squeezed);
            if !frames.contains(&frame) {
                frames.push(frame);
            }
        }
    }
    frames
}

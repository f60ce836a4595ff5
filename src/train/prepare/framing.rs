//! Chooses `--resolution` and `--crop`, by a linear probe on a sample of the training photos.
//!
//! Rule: the choice follows from the photos alone, so every machine makes the same.

use std::sync::{Arc, OnceLock};

use super::{forecast::sample_count, reader::Reader};
use crate::{
    backbone::{self, Fallback, FeaturesError, UPSCALED_RESOLUTION, least_resolution},
    data::{BackboneId, Data, Frame, FrameForecast, Outlook, Remark, Source},
    events::Stage,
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

impl Reader<'_> {
    /// `given`, with a resolution and a crop for these weights where it leaves them open.
    pub(super) fn frame(
        &self,
        source: &Source,
        images: &Data,
        weights: &BackboneId,
        given: &SpecBuilder,
    ) -> Result<SpecBuilder, FeaturesError> {
        let mut best = given.clone();
        let id = |settings: &SpecBuilder| backbone::framed(weights, settings, images);
        let (Source::Folder { .. }, Some(usual)) = (source, resolution_of(&id(given))) else {
            return Ok(best);
        };
        let is_default_pair =
            given.features.as_ref().is_none_or(|features| *features == Features::for_photos());
        let is_described = has_imported_encoder(weights);
        if !given.resolved_defaults().photos.framing_trials
            || !(is_default_pair || is_described)
            || images.files().is_empty()
        {
            return Ok(best);
        }
        let photos = images.shape().train;
        let mut trials = Vec::new();
        if given.crop.is_none()
            && images.has_oblong_files()
            && !images.remarks().contains(&Remark::Narrow)
        {
            best.crop = Some(false);
            trials.extend((photos >= MIN_PROBED).then_some(Trial::Crop));
        }
        if given.resolution.is_none() && !is_described && usual < UPSCALED_RESOLUTION {
            best.resolution = least_resolution(photos);
            trials.extend(best.resolution.is_none().then_some(Trial::Enlarge));
        }
        let sample = Sample::of(images);
        if trials.is_empty() || sample.folds.len() < 2 {
            return Ok(best);
        }
        self.load(&id(&best))?;
        let each = self.seconds_per_photo(&id(&best))?;
        let count = sample.photos.len();
        let all = count * (1 + trials.len());
        if self.is_dry() {
            // The features of one round count among those of the run.
            self.progress.forecast(Stage::Probe, each * (all - count) as f64);
            return Ok(best);
        }
        self.progress.forecast(Stage::Probe, each * all as f64);
        self.progress.forecast(Stage::Features, each * (sample_count(images) - count as f64));
        let labels: Vec<_> =
            sample.photos.iter().map(|photo| images.train_split().labels()[*photo]).collect();
        let values = images.train_split().values(sample.photos.iter().copied());
        let outputs = fit_target(images).encode(&values);
        let score = |round: usize, settings: &SpecBuilder| {
            let mut watch = |done, _| self.progress.report(Stage::Probe, round * count + done, all);
            let features = backbone::extract_some(
                images,
                &sample.photos,
                source,
                &id(settings),
                self.help(),
                &mut watch,
            );
            features.map(|features| probe_score(&features, &labels, &outputs, &sample.folds))
        };
        let mut best_score = score(0, &best)?;
        for (round, trial) in (1..).zip(trials) {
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

impl RunConfig {
    /// The frames that may be chosen, so that the only decoding of a photo serves them all. A miss only costs time.
    pub(super) fn frame_forecast(&self, fallback: Fallback) -> Arc<FrameForecast> {
        let config = self.clone();
        let networks = OnceLock::new();
        Arc::new(move |photos| {
            let networks = networks.get_or_init(|| config.networks(fallback).ok().flatten());
            networks
                .as_ref()
                .map_or_else(Vec::new, |networks| config.likely_frames(networks, photos))
        })
    }

    fn likely_frames(&self, networks: &BackboneId, photos: &Outlook) -> Vec<Frame> {
        let settings = &self.settings;
        let tunes = settings.tune == Some(true);
        let mut squares = Vec::new();
        if !tunes || self.makes_quick_model_first() {
            squares = backbone::likely_frames(networks, settings, photos);
        }
        let tuned =
            networks.networks().filter_map(|network| pretrained_of(&network).for_tuning()).last();
        if let Some(pretrained) = tuned.filter(|_| tunes) {
            let usual = settings.for_network(pretrained);
            let enlarged = (pretrained.uses_lora() && usual.resolution.is_none())
                .then(|| Trial::Enlarge.apply(usual.clone()));
            let side = |settings| {
                self.reading.image_size.unwrap_or_else(|| {
                    tuning_side(&settings, photos.usual_side, photos.training_photos)
                })
            };
            squares.extend([usual].into_iter().chain(enlarged).map(side).map(Frame::whole));
        }
        let squeezes: &[bool] = match settings.crop {
            Some(crops) => &[!crops],
            None if settings.is_federated() || !photos.are_oblong => &[false],
            None if photos.are_narrow => &[true],
            None => &[false, true],
        };
        let mut frames = Vec::new();
        for frame in squares
            .iter()
            .flat_map(|square| squeezes.iter().map(|is_squeezed| square.squeezed(*is_squeezed)))
        {
            if !frames.contains(&frame) {
                frames.push(frame);
            }
        }
        frames
    }
}

//! How long the later stages will take: first by rules of thumb, then by timing this machine.

use std::time::Instant;

use crate::{
    backbone::{encoding_seconds, feature_threads},
    data::{BackboneId, Data, Frame, StoredRows},
    env::Env,
    events::{Stage, progress::Progress},
    ff::LinearProbe,
    spec::{Run, feature_count, has_imported_encoder, photo_macs, weights},
    system::pool::Pool,
    train::bench,
};

/// Thread-seconds for a photo, until the network is here to be timed: for its features, and for all epochs of a tuning.
pub(crate) const USUAL_FEATURES: f64 = 0.04;
const USUAL_TUNING: f64 = 0.12;
/// Seconds to load the networks, and to train on features.
pub(super) const USUAL_LOADING: f64 = 1.0;
const USUAL_TRAINING: f64 = 3.0;
/// Seconds for each weight at the end of a chapter. With few photos, that is more than the chapter's steps take.
const USUAL_CHAPTER_END: f64 = 7e-9;
/// Seconds for each weight in a checkpoint, which trials do without.
const USUAL_CHECKPOINT: f64 = 8e-9;

/// The multiply-accumulates of a thread in a second, for a network that is not here to be timed.
const USUAL_MACS: f64 = 6e10;
/// The multiply-accumulates of a second in a linear probe, which uses floats.
const USUAL_PROBE_MACS: f64 = 1.5e10;
/// Wide layers spend less of their time outside the integer products.
const WIDE_LAYER_COST: f64 = 0.7;

/// What follows the reading, as far as the settings tell.
#[derive(Clone, Copy, Debug)]
pub(super) struct JobKind {
    pub(super) has_network: bool,
    /// The stage of the run, if there is one.
    pub(super) run: Option<Stage>,
}

/// Forecasts the later stages from the number of files, and from the time that each takes to decode.
pub(super) fn while_decoding(
    env: &Env,
    progress: &Progress<'_>,
    job: JobKind,
    files: usize,
    seconds_each: f64,
) {
    let per_thread = files as f64 / env.threads() as f64;
    if job.has_network {
        progress.forecast(Stage::Load, USUAL_LOADING);
        progress.forecast(Stage::Features, per_thread * USUAL_FEATURES);
    }
    let Some(run) = job.run else { return };
    let more = if run == Stage::FineTune {
        per_thread * USUAL_TUNING
    } else {
        files as f64 * seconds_each
    };
    progress.forecast(run, USUAL_TRAINING + more);
}

/// The work for a photo's features.
pub(super) fn macs(backbone: &BackboneId) -> f64 {
    backbone
        .networks()
        .map(|network| {
            let cost = if has_imported_encoder(&network) { WIDE_LAYER_COST } else { 1.0 };
            cost * photo_macs(&network) as f64
        })
        .sum()
}

pub(super) fn usual_seconds_per_photo(env: &Env, id: &BackboneId) -> f64 {
    macs(id) / USUAL_MACS / feature_threads(env) as f64
}

/// The time for the features of a table's free text.
pub(super) fn text_seconds(env: &Env, table: &Data, id: &BackboneId) -> f64 {
    table.texts().map_or(0.0, |texts| encoding_seconds(texts, id)) / feature_threads(env) as f64
}

/// A set of the size that these features will give, to check and to time a run without them.
pub(super) fn with_blank_features(images: &Data, id: &BackboneId) -> Data {
    let blank = StoredRows::repeated(vec![1; feature_count(id)], images.sample_count());
    images.clone().with_features(id.clone(), &blank)
}

/// A set of blank photos for a tuning. They are stored small, because the id of a set is a hash of all its bytes.
pub(super) fn with_blank_photos(images: &Data, frame: Frame) -> Data {
    let blank = vec![0; Frame::whole(BackboneId::MIN_SIDE.min(frame.side())).values()];
    images
        .with_photos(frame, &StoredRows::repeated(blank, images.sample_count()))
        .with_cues_of(images)
}

pub(super) fn sample_count(data: &Data) -> f64 {
    f64::from(data.shape().train) + f64::from(data.shape().test)
}

/// Seconds for a run of dense layers on so many threads.
pub(super) fn training_seconds(env: &Env, run: &Run, threads: usize) -> f64 {
    let pool = Pool::new(threads);
    let steps =
        pool.inside(|| bench::whole_run(env, run, threads, &pool)).unwrap_or(USUAL_TRAINING);
    steps + weights_of_all_chapters(run) * USUAL_CHAPTER_END + probe_seconds(run)
}

fn probe_seconds(Run { spec, data, start }: &Run) -> f64 {
    let settings = spec.named_settings();
    if !settings.probe_init || start.is_some() {
        return 0.0;
    }
    let fits = settings.probe_fits.unwrap_or(1) as f64;
    let samples = (f64::from(data.shape().train) / fits).min(LinearProbe::MAX_SAMPLES as f64);
    let gram = samples.powi(2) * data.shape().values() as f64 / 2.0;
    fits * (gram + samples.powi(3) / 3.0) / USUAL_PROBE_MACS
}

pub(super) fn checkpoint_seconds(run: &Run) -> f64 {
    weights_of_all_chapters(run) * USUAL_CHECKPOINT
}

fn weights_of_all_chapters(run: &Run) -> f64 {
    run.spec.run_plan().chapters() as f64 * weights(&run.spec.network) as f64
}

/// The stages that helpers will share. They are expected to gain as much as the features do.
#[derive(Default)]
pub(super) struct SharedStages {
    /// Seconds on this machine alone: for a photo's features, and for each later stage.
    per_photo: f64,
    later: Vec<(Stage, f64)>,
    /// The side at which the last network saw that photo.
    side: Option<usize>,
}

impl SharedStages {
    pub(super) fn set_seconds_per_photo(&mut self, id: &BackboneId, seconds: f64) {
        self.per_photo = seconds;
        self.side = id.networks().last().and_then(|network| network.side());
    }

    /// A photo's features include a forward pass of the tuned network, so their time bounds that of a pass at `side`.
    pub(super) fn max_forward_seconds(&self, side: usize) -> Option<f64> {
        Some(self.per_photo * side.pow(2) as f64 / self.side?.pow(2) as f64)
    }

    pub(super) fn add(&mut self, stage: Stage, seconds: f64) {
        self.later.push((stage, seconds));
    }

    /// The callback for the counts of features. It ignores their first quarter, in which helpers are still arriving.
    pub(super) fn watch(&self, progress: &Progress<'_>) -> impl FnMut(usize, usize) {
        let mut began = Instant::now();
        let mut ignored = 0;
        move |done, of| {
            if 4 * done <= of {
                began = Instant::now();
                ignored = done;
            } else if 2 * done >= of {
                let alone = self.per_photo * done.saturating_sub(ignored) as f64;
                let share = (began.elapsed().as_secs_f64() / alone).min(1.0);
                for (stage, seconds) in &self.later {
                    progress.forecast(*stage, share * seconds);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::{Spec, SpecBuilder, siglip};

    #[test]
    fn a_probe_has_enough_fits_for_all_photos_or_is_left_out() {
        let fits = |photos: u32, settings: SpecBuilder| {
            let images = Data::open(&format!("digits:{photos}+10")).unwrap();
            let features = with_blank_features(&images, &siglip().with_side(224));
            let named = settings.build(&features).unwrap().named_settings();
            named.probe_init.then_some(named.probe_fits.unwrap_or(1))
        };
        let by_default = [3000, 3001, 24_000, 24_001].map(|photos| fits(photos, Spec::builder()));
        assert_eq!(by_default, [Some(1), Some(2), Some(8), None]);
        let typed = Spec::builder().probe_init(true);
        assert_eq!(fits(6000, typed), Some(2));
    }
}

//! What the user is told about `--tune`: its time, where the photos go, and how it compares with the quick model.

use super::{
    baseline::quick_run,
    cost::{feature_seconds, tuning_seconds},
    features_beside,
};
use crate::{
    backbone::{MIN_SIGLIP_SIDE, default_weights},
    cache::seen,
    data::{BackboneId, MAX_PHOTO_SIDE, PHOTO_SIDE},
    env::Env,
    events::{Event, Note, Topic},
    ff::Metrics,
    model::{baseline_answers, baseline_metrics, report::quality::Quality},
    spec::{Features, MANY_PHOTOS, Placement, Run, SIGLIP, Spec, has_imported_encoder, siglip},
    text::duration,
    train::{
        TrainError, TrainOptions,
        config::{RunConfig, SpecArgsError},
        prepare::{
            compute::Compute,
            forecast::sample_count,
            request::{DataRequest, Request},
            work::Work as _,
        },
        sim::{EFFICIENCY, likely_speed_up},
        train_in,
    },
};

/// A quick model with this accuracy leaves no room.
pub(crate) const GOOD_ENOUGH: f64 = 0.98;

/// Below this accuracy, the next step of the benchmark is worth its time, however few the photos are.
const WEAK: f64 = 0.9;

/// The time of a tuned run that takes `seconds` on this machine.
pub(crate) fn duration_note(spec: &Spec, seconds: f64) -> String {
    let photos = &spec.form;
    let epochs = spec.epochs;
    let speedup = likely_speed_up(&spec.run_plan(), &[1.0; 4]);
    let network = spec.network.layers.pretrained().map_or("", |pretrained| pretrained.title);
    format!("tuning {network} for {epochs} epochs at {photos} takes {}", times(seconds, speedup))
}

fn times(seconds: f64, speedup: f64) -> String {
    let alone = duration(seconds);
    let together = duration(seconds / speedup);
    format!("about {alone} on this machine alone, and about {together} with four such machines")
}

/// Says how good the quick model of a tuning is.
pub(crate) fn baseline_note(env: &Env, run: &Run) -> Option<Note> {
    let (quality, samples) = baseline_quality(env, run)?;
    let score =
        (samples > 0).then(|| format!(", with {} on the test photos", quality.main_metric()));
    let score = score.unwrap_or_default();
    let message = format!(
        "the quick model is ready{score}; `ffp2p export --now` gives it while the tuning lasts"
    );
    let state = match samples {
        0 => "ready".to_owned(),
        photos => quality.in_words(photos),
    };
    Some(
        Note::new(message)
            .headline(Topic::QuickModel, format!("{state}; `ffp2p export --now` has it")),
    )
}

/// The accuracy of a tuning's quick model as an event; `None` without test photos, and unless the target is a class.
pub(crate) fn baseline_score(env: &Env, run: &Run) -> Option<Event> {
    let (Quality::Accuracy(accuracy), samples) = baseline_quality(env, run)? else { return None };
    (samples > 0).then_some(Event::QuickModel { samples, accuracy })
}

/// The score of a tuning's quick model, and the number of test photos.
fn baseline_quality(env: &Env, Run { spec, data, .. }: &Run) -> Option<(Quality, u32)> {
    if !spec.target().is_class() {
        let Metrics { metrics, samples, .. } = baseline_metrics(env, spec, data)?;
        return Some((Quality::Metrics(metrics), samples));
    }
    let answers = baseline_answers(env, spec)?;
    let correct = answers
        .iter()
        .zip(data.test_split().labels())
        .filter(|(answer, label)| answer == label)
        .count();
    Some((Quality::Accuracy(correct as f64 / answers.len().max(1) as f64), answers.len() as u32))
}

/// Says who can get the photos; `None` unless a node serves any.
pub(crate) fn exposure_note(spec: &Spec) -> Option<Note> {
    let is_served = spec.form.is_fine_tuning() && spec.placement != Placement::Federated;
    let side = spec.form.height;
    is_served.then(|| leaving_note("photos", &format!(", downscaled to {side} x {side}")))
}

/// Says who can get the samples before other machines help with the features, whose resolution is known only after the reading.
pub(crate) fn sharing_note(config: &RunConfig) -> Note {
    if config.has_table() {
        return leaving_note("texts", " as token ids, which reveal them");
    }
    let may_be_large = matches!(config.settings.features, Some(Features::File(_)));
    let usual = if may_be_large { MAX_PHOTO_SIDE } else { PHOTO_SIDE };
    let side = usual.max(config.settings.resolution.max(config.reading.image_size).unwrap_or(0));
    leaving_note("photos", &format!(", downscaled to at most {side} x {side}"))
}

pub(crate) fn leaving_note(samples: &str, form: &str) -> Note {
    Note::new(format!("the {samples} leave this machine{form}: the machines of this room get them"))
        .headline(
            Topic::Sharing,
            format!("only with the machines of this room, {samples} included"),
        )
}

/// Suggests tuning after a quick model with this accuracy, if that leaves room and there are enough photos.
/// The caller adds the subject of the sentence.
pub(crate) fn offer(
    env: &Env,
    backbone: &BackboneId,
    accuracy: f64,
    photos: u32,
    side_of_files: usize,
    threads: usize,
) -> Option<String> {
    if accuracy >= GOOD_ENOUGH || photos < MANY_PHOTOS {
        return None;
    }
    let seconds =
        tuning_seconds(env, &default_weights(), backbone, photos, side_of_files)? / threads as f64;
    Some(format!(
        "is likely to do better, with {MANY_PHOTOS} photos or more and a score below {:.0} %. It takes {}",
        100.0 * GOOD_ENOUGH,
        times(seconds, 4.0 * EFFICIENCY)
    ))
}

/// A quick model, as the advice after it sees it.
struct QuickRun {
    backbone: BackboneId,
    training_photos: u32,
    all_photos: f64,
    side_of_files: usize,
    threads: usize,
    /// Whether `--features` was typed.
    names_network: bool,
    is_continued: bool,
}

impl QuickRun {
    /// The next step of the benchmark. Nothing is known about a step from any other network.
    fn advice(&self, env: &Env, accuracy: f64) -> Option<String> {
        let Self { ref backbone, training_photos, side_of_files, threads, .. } = *self;
        let is_imported = has_imported_encoder(backbone);
        if is_imported && backbone.weights() != siglip() {
            return None;
        }
        let afresh = if self.is_continued { " without --init" } else { "" };
        let tune = if self.names_network { "--tune in place of --features" } else { "--tune" };
        if accuracy >= WEAK {
            return offer(env, backbone, accuracy, training_photos, side_of_files, threads)
                .map(|offer| format!("{tune}{afresh} {offer}"));
        }
        let (flags, seconds) = if is_imported || side_of_files < MIN_SIGLIP_SIDE {
            (
                tune.to_owned(),
                tuning_seconds(env, &default_weights(), backbone, training_photos, side_of_files)?,
            )
        } else {
            let each = feature_seconds(env, &siglip().with_side(PHOTO_SIDE), backbone)?;
            (format!("--features {SIGLIP}"), self.all_photos * each)
        };
        let time = duration(seconds / threads as f64);
        Some(format!(
            "for a stronger model, try {flags}{afresh}; that takes about {time} on this machine alone"
        ))
    }
}

/// The last words about a run of photos, given its accuracy.
pub(crate) enum Verdict {
    /// Suggests a stronger model. It takes a moment.
    Offer(Box<dyn FnOnce(f64) -> Option<String> + Send>),
    /// Compares a tuning without a baseline with a quick model. It takes as long as the quick model does.
    Comparison(Box<dyn FnOnce(f64) -> String + Send>),
}

impl Verdict {
    /// `None` on a machine without the photos' files, and unless the target is a class.
    pub(crate) fn of(
        env: &Env,
        config: &RunConfig,
        Run { spec, data, .. }: &Run,
        threads: usize,
    ) -> Option<Self> {
        let could_not_win = config.settings.tune == Some(true) && data.backbone().is_some();
        if could_not_win
            || !spec.target().is_class()
            || (data.files().is_empty() && config.data.is_none())
        {
            return None;
        }
        if let Some(backbone) = spec.form.backbone().cloned() {
            let quick = QuickRun {
                backbone,
                training_photos: data.shape().train,
                all_photos: sample_count(data),
                side_of_files: data.usual_side(),
                threads,
                names_network: config.settings.features.is_some(),
                is_continued: config.init.is_some(),
            };
            let env = env.clone();
            return Some(Self::Offer(Box::new(move |accuracy| quick.advice(&env, accuracy))));
        }

        // A federated model has learnt from other photos too, so it has no quick counterpart here.
        let is_comparable = spec.form.is_fine_tuning()
            && spec.baseline().is_none()
            && config.settings.compare != Some(false)
            && spec.placement != Placement::Federated;
        if !is_comparable {
            return None;
        }
        let (env, config, spec) = (env.clone(), config.clone(), spec.clone());
        Some(Self::Comparison(Box::new(move |tuned| {
            match quick_accuracy(&env, &config, &spec, threads) {
                Ok(quick) => comparison(tuned, quick),
                Err(why) => format!("the quick model may be better, but could not be tried: {why}"),
            }
        })))
    }
}

/// Why a tuned model cannot be compared with a quick one.
#[derive(Debug, thiserror::Error)]
enum ComparisonError {
    #[error(transparent)]
    Prepare(#[from] SpecArgsError),
    #[error(transparent)]
    Train(#[from] TrainError),
}

/// The run that a tuned model's photos give without `--tune`.
fn quick_twin(env: &Env, config: &RunConfig, tuned: &Spec) -> Result<Run, SpecArgsError> {
    let mut sink = |_: &Event| ();
    let mut work = Compute::new(env, &Request::new(config)?, &mut sink);
    // The same hints as before find the same entry in the cache.
    let request = DataRequest::from_flags(config, config.init.is_some().then_some(tuned))?;
    let request = request.with_split(seen::with_samples(env, tuned).split_plan());
    let features = features_beside(&mut work, tuned, &request, config.settings.features.as_ref())?;
    quick_run(work.session(), config, features)
}

fn quick_accuracy(
    env: &Env,
    config: &RunConfig,
    tuned: &Spec,
    threads: usize,
) -> Result<f64, ComparisonError> {
    let run = quick_twin(env, config, tuned)?;
    let mut accuracy = 0.0;
    let options = TrainOptions { threads, ..TrainOptions::default() };
    train_in(env, &run, options, &mut |event: &Event| {
        if let Event::Eval { softmax_accuracy, .. } = event {
            accuracy = *softmax_accuracy;
        }
    })?;
    Ok(accuracy)
}

fn comparison(tuned: f64, quick: f64) -> String {
    let figures = format!("tuned {:.1} %, quick {:.1} %", 100.0 * tuned, 100.0 * quick);
    if tuned < quick {
        format!(
            "the quick model is better on these test photos ({figures}): leave --tune out to get it"
        )
    } else {
        format!("on these test photos: {figures}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_worse_tuned_model_is_called_that() {
        assert!(comparison(0.909, 0.954).starts_with("the quick model is better"));
        assert_eq!(comparison(0.845, 0.61), "on these test photos: tuned 84.5 %, quick 61.0 %");
    }

    #[test]
    fn tuning_is_not_offered_without_room_or_with_few_photos() {
        let offered = |accuracy, photos| offer(Env::process(), &siglip(), accuracy, photos, 99, 1);
        assert_eq!([offered(0.99, 5000), offered(0.6, MANY_PHOTOS - 1)], [None, None]);
    }
}

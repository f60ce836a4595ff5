//! Trains the quick model before a tuning, and holds out the photos on which the two are compared.

use std::sync::atomic::{AtomicUsize, Ordering};

use crate::{
    backbone::{FeaturesError, blob_of},
    cache::models::keep_model,
    data::{BackboneId, Baseline, Data, Fold, folds},
    events::{Event, Stage, notes::note},
    model::{Fit, Model, can_be_beaten},
    spec::Run,
    system::pool::Pool,
    train::{
        alone::{TrainOptions, train},
        pipeline::{preparation::Pipeline, run_files::record_seen, selection::TrainingFold},
    },
};

/// One photo in this many is held out, until there are enough.
const FOLDS: usize = 8;
const ENOUGH_PHOTOS: usize = 300;

impl Pipeline<'_> {
    /// The same tuning, which ends with the model of `quick` unless it beats that; `None` if it cannot. A run that is too
    /// small to hold photos out stays as it is.
    pub(in crate::train::pipeline) fn train_quick_model(
        &self,
        mut run: Run,
        quick: &Run,
    ) -> Result<Option<Run>, FeaturesError> {
        let Some(fold) = held_out_fold(&quick.data) else { return Ok(Some(run)) };
        let Some(backbone) = quick.data.backbone().cloned() else { return Ok(Some(run)) };
        let mut network = run.spec.network.clone();
        network
            .layers
            .set_validation_steps(fold.held_out.len().div_ceil(network.batch_size) as u16);
        if fold.learnt.len() < network.batch_size || network.check().is_err() {
            return Ok(Some(run));
        }
        let progress = &self.reader.progress;
        let epochs = quick.spec.epochs as usize;
        let done = AtomicUsize::new(0);
        let after_epoch =
            || progress.report(Stage::QuickModel, done.fetch_add(1, Ordering::Relaxed), 2 * epochs);
        let pool = Pool::new(Pool::default_threads(1));
        let training = TrainingFold::new(&quick.data, &fold);
        let trial = pool.inside(|| training.run(quick, quick.spec.epochs, &pool, &after_epoch));
        let photos = fold.held_out.len();
        if trial.as_ref().is_some_and(|trial| !can_be_beaten(trial.correct(), photos)) {
            let message = format!(
                "the result is the quick model: it gets all {photos} validation photos right, so tuning cannot beat it; --compare false tunes anyway"
            );
            progress.with_sink(|sink| note(sink, message));
            self.forecast_trials(quick, Stage::Train);
            progress.forecast(Stage::Evaluate, 0.0);
            return Ok(None);
        }
        let mut follow = |event: &Event| {
            if let Event::Eval { epoch, .. } = event {
                progress.report(Stage::QuickModel, epochs + *epoch as usize, 2 * epochs);
            }
        };
        let model = train(quick, TrainOptions::default(), &mut follow).ok();
        let Some((trial, model)) = trial.zip(model) else {
            progress.with_sink(|sink| {
                note(sink, "the quick model could not be trained, so the result is the tuned one")
            });
            return Ok(Some(run));
        };
        record_seen(quick);
        let fit = Fit::of(std::slice::from_ref(&trial), quick.spec.is_balanced());
        let baseline = Baseline {
            file: keep(&model, &quick.data)
                .map_err(|error| FeaturesError::QuickModel(error.to_string()))?,
            backbone,
            labels: fold
                .held_out
                .iter()
                .map(|at| quick.data.train_labels()[*at as usize])
                .collect(),
            held_out: fold.held_out,
            errors: trial.errors(fit),
            correct: trial.correct(),
            margin: margin(photos, trial.correct())
                .filter(|_| self.config.settings.may_adapt() && !quick.spec.is_balanced()),
        };
        run.spec.network = network;
        run.spec.form.conventions.edit(|details| details.baseline = Some(Box::new(baseline)));
        Ok(Some(run))
    }
}

/// A standard error of the difference in right answers. Held-out photos often have near copies among the others, which
/// the quick model has learnt by heart and a short tuning has not. On many photos, that alone would decide.
fn margin(photos: usize, correct: usize) -> Option<usize> {
    const MANY_PHOTOS: usize = 200;
    (photos >= MANY_PHOTOS).then(|| (2 * (photos - correct)).isqrt() + 1)
}

/// Photos that belong together stay on one side, unless such groups are too large or too few for that.
fn held_out_fold(data: &Data) -> Option<Fold> {
    let labels = data.train_labels();
    let count = FOLDS.max(labels.len() / ENOUGH_PHOTOS);
    let wanted = labels.len().div_ceil(count);
    let classes = |samples: &[u32]| {
        samples.iter().map(|at| labels[*at as usize]).collect::<std::collections::BTreeSet<u8>>()
    };
    let suits = |fold: &Fold| {
        (wanted / 2..=2 * wanted).contains(&fold.held_out.len())
            && classes(&fold.held_out).is_subset(&classes(&fold.learnt))
    };
    let ungrouped = || folds(labels, &Vec::from_iter(0..labels.len() as u32), count);
    data.folds(count).into_iter().find(suits).or_else(|| ungrouped().into_iter().find(suits))
}

fn keep(model: &Model, data: &Data) -> std::io::Result<BackboneId> {
    let file = model.to_baseline_file(data)?;
    let id = BackboneId::of(&file);
    keep_model(blob_of(&id), &file)?;
    Ok(id)
}

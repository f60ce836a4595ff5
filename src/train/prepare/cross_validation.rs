//! Answers for training photos, each from a quick model that was trained without it.
//!
//! A model agrees with the labels that it was trained on, right or wrong, so it cannot find the wrong ones itself.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use crate::{
    data::{Data, FileHash, Fold, Label, folds, listed_names},
    env::{Cancelled, Env},
    events::{Event, EventSink, Stage, progress::Progress},
    ff::Inline,
    model::Prediction,
    spec::Spec,
    train::{TrainError, TrainOptions, config::SpecArgsError, train_in},
};

pub(super) const FOLDS: usize = 4;

/// A photo, with the answer of a model that has not seen it. Both labels are those of the data set.
pub(crate) struct JudgedPhoto {
    pub(crate) file: FileHash,
    pub(crate) label: usize,
    pub(crate) prediction: Prediction,
}

fn classes_among(data: &Data, samples: &[u32]) -> BTreeSet<Label> {
    samples.iter().map(|sample| data.train_split().labels()[*sample as usize]).collect()
}

/// Trains on one side of a fold, and answers the other as far as it has learnt its classes.
/// `advance` gets the thousandths that were done since its last call.
fn judge_fold<E: From<SpecArgsError> + From<TrainError>>(
    env: &Env,
    data: &Data,
    Fold { learnt, held_out }: &Fold,
    advance: &(dyn Fn(usize) -> Result<(), Cancelled> + Sync),
) -> Result<Vec<JudgedPhoto>, E> {
    let known = classes_among(data, learnt);
    let mut held_out = held_out.clone();
    held_out.retain(|sample| known.contains(&data.train_split().labels()[*sample as usize]));
    if held_out.is_empty() {
        return Ok(Vec::new());
    }

    let run = Spec::builder().check(data.part(learnt, 1)).map_err(SpecArgsError::Spec)?;
    let options = TrainOptions { threads: 1, ..TrainOptions::default() };
    let stop = Arc::clone(&options.stop);
    let model = train_in(env, &run, options, &mut |event: &Event| {
        if matches!(event, Event::Eval { .. }) && advance(1000 / run.spec.epochs as usize).is_err()
        {
            stop.store(true, Ordering::Relaxed);
        }
    });
    env.check().map_err(SpecArgsError::from)?;
    let model = model?;

    let answers = model.probabilities_in(env, data.part(&held_out, 1).train(1), &Inline);
    let samples = held_out.iter().map(|sample| *sample as usize).zip(answers.rows());
    let judged = samples.map(|(sample, row)| JudgedPhoto {
        file: data.files()[sample],
        label: data.train_split().labels()[sample].into(),
        prediction: model.prediction(row.to_vec()),
    });
    Ok(judged.collect())
}

/// The answers of each fold.
pub(crate) fn judge_folds<E: From<SpecArgsError> + From<TrainError> + Send>(
    env: &Env,
    data: &Data,
    folds: &[Fold],
    sink: &mut dyn EventSink,
) -> Vec<Result<Vec<JudgedPhoto>, E>> {
    let progress = Progress::new(env, sink);
    let done = AtomicUsize::new(0);
    let advance = |more| {
        progress.report(Stage::Review, done.fetch_add(more, Ordering::Relaxed), 1000 * folds.len())
    };
    env.pool().map(folds, |fold| judge_fold(env, data, fold, &advance))
}

/// The folds over the training photos of a set, and over its test photos if they were only held out by chance.
pub(crate) struct CrossValidation {
    pub(crate) data: Data,
    pub(crate) folds: Vec<Fold>,
    /// Why its score may be too high.
    pub(crate) warning: Option<String>,
}

impl CrossValidation {
    /// `None` unless the samples are the features of enough photos.
    pub(crate) fn new(data: &Data) -> Option<Self> {
        if data.backbone().is_none()
            || data.files().is_empty()
            || data.train_split().count() < 2 * FOLDS
        {
            return None;
        }
        // The model may have met a held-out photo's series, or the photo itself in an earlier training.
        let data = if data.is_held_out() { data.with_all_for_training() } else { data.clone() };
        let grouped: Vec<_> = data.folds(FOLDS).collect();
        let lonely: BTreeSet<Label> = grouped
            .iter()
            .flat_map(|fold| {
                &classes_among(&data, &fold.held_out) - &classes_among(&data, &fold.learnt)
            })
            .collect();
        let labels = data.train_split().labels();
        if lonely.is_empty() || data.groups().len() < labels.len() {
            return Some(Self { data, folds: grouped, warning: None });
        }
        // A class that lies in one fold would be wrong throughout, so its photos are dealt out one by one.
        let groups = (0..labels.len()).map(|at| {
            if lonely.contains(&labels[at]) { u32::MAX - 1 - at as u32 } else { data.groups()[at] }
        });
        let folds = folds(labels, &Vec::from_iter(groups), FOLDS).collect();
        let names: Vec<String> =
            lonely.iter().map(|label| data.names()[usize::from(*label)].clone()).collect();
        let warning = format!(
            "the photos of {} are of too few groups to hold one out, so they were tested by models that had seen related ones, and the accuracy may be too high",
            listed_names(&names)
        );
        Some(Self { data, folds, warning: Some(warning) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        data::{BackboneId, FeatureRow, Hints, Reading},
        project::ProjectError,
    };

    #[test]
    fn a_class_of_one_patient_is_not_accused() {
        let row = |at: u8| FeatureRow {
            file: [at; 32],
            name: format!("{at}.png"),
            label: at % 3,
            is_test: at >= 24,
            features: (0..960)
                .map(|feature| {
                    (feature * u32::from(at) % 37) as u8
                        + 150 * u8::from(feature % 3 == u32::from(at % 3))
                })
                .collect(),
        };
        let rows = Vec::from_iter((0..27).map(row));
        let names = ["a", "b", "rare"].map(str::to_owned);
        let id = BackboneId::torchvision().with_stages(96);
        let data = Data::from_features(&id, &names, &rows, &Reading::default(), &Hints::default())
            .unwrap();
        let groups = (1..)
            .zip(data.train_split().labels())
            .map(|(at, label)| if *label == 2 { 0 } else { at })
            .collect();
        let found = CrossValidation::new(&data.with_groups(groups)).unwrap();
        assert!(found.warning.unwrap().contains("of rare are"));
        let judged =
            judge_folds::<ProjectError>(Env::process(), &found.data, &found.folds, &mut |_: &_| ());
        let judged = judged.into_iter().flat_map(Result::unwrap);
        assert_eq!(judged.filter(|photo| photo.label == photo.prediction.label).count(), 24);
    }
}

//! Answers for training photos, each from a quick model that was trained without it.
//!
//! A model agrees with the labels that it was trained on, right or wrong, so it cannot find the wrong ones itself.

use super::{TrainError, TrainOptions, config::SpecArgsError, train};
use crate::{
    data::{Data, FileHash, Fold},
    model::Prediction,
    spec::Spec,
    system::pool::Pool,
};

const FOLDS: usize = 4;

/// A photo, with the answer of a model that has not seen it. Both labels are those of the data set.
pub(crate) struct JudgedPhoto {
    pub(crate) file: FileHash,
    pub(crate) label: usize,
    pub(crate) prediction: Prediction,
}

/// Trains on one side of a fold, and answers the other.
pub(crate) fn judge_fold<E: From<SpecArgsError> + From<TrainError>>(
    data: &Data,
    Fold { learnt, held_out }: &Fold,
    pool: &Pool,
) -> Result<Vec<JudgedPhoto>, E> {
    if learnt.is_empty() {
        return Ok(Vec::new());
    }
    let run = Spec::builder().check(data.part(learnt, 1)).map_err(SpecArgsError::Spec)?;
    let model =
        train(&run, TrainOptions { threads: 1, ..TrainOptions::default() }, &mut |_: &_| ())?;
    let answers = model.probabilities(data.part(held_out, 1).train(1), pool);
    let samples = held_out.iter().map(|sample| *sample as usize).zip(answers.rows());
    let judged = samples.map(|(sample, row)| JudgedPhoto {
        file: data.files()[sample],
        label: data.train_labels()[sample].into(),
        prediction: model.prediction(row.to_vec()),
    });
    Ok(judged.collect())
}

/// Judges the training photos of a set, and its test photos if they were only held out by chance. That takes seconds
/// on features. Other sets, and very small ones, get no answers.
pub(crate) fn judge_training_photos<E: From<SpecArgsError> + From<TrainError>>(
    data: &Data,
    pool: &Pool,
) -> Result<Vec<JudgedPhoto>, E> {
    let has_features = data.backbone().is_some() && !data.files().is_empty();
    if !has_features || data.train_labels().len() < 2 * FOLDS {
        return Ok(Vec::new());
    }
    // The model may have met a held-out photo's series, or the photo itself in an earlier training.
    let data = if data.is_held_out() { data.with_all_for_training() } else { data.clone() };
    let mut all = Vec::new();
    for fold in data.folds(FOLDS) {
        all.extend(judge_fold::<E>(&data, &fold, pool)?);
    }
    Ok(all)
}

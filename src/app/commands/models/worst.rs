//! `eval --worst`: the mistakes of a model, the surest first, so that wrong labels come to the top.

use std::collections::BTreeSet;

use crate::{
    app::{cli::EvalArgs, commands::shared::error::CommandError, view::complain},
    data::{Data, Reading, Source, Watch, counted},
    model::{
        Mistake, Model,
        report::mistakes::{NamedMistake, PhotoPaths},
    },
    system::pool::Pool,
    train::{
        config::RunConfig,
        cross_validation::{JudgedPhoto, judge_training_photos},
        reading,
    },
};

/// The mistakes on the test samples of `data`, in their order.
pub(super) fn on_test_samples(
    mistakes: &[Mistake],
    data: &Data,
    names: &[String],
    paths: &PhotoPaths,
) -> Vec<NamedMistake> {
    let named = |mistake: &Mistake| {
        let label = names[usize::from(mistake.label)].clone();
        let file = data.files().get(data.train_labels().len() + mistake.sample as usize);
        let path = file.and_then(|file| paths.find(file, &["test", &label]));
        NamedMistake {
            path: path.unwrap_or_default().to_owned(),
            label,
            answer: names[usize::from(mistake.taken_for)].clone(),
            confidence: mistake.probability,
            split: "test",
            sample: Some(mistake.sample),
        }
    };
    mistakes.iter().map(named).collect()
}

/// The photos of the source that `tested` lacks, as far as a model that has not seen them disputes their labels.
pub(super) fn on_training_photos(
    args: &EvalArgs,
    model: &Model,
    tested: &Data,
    paths: &PhotoPaths,
    pool: &Pool,
    watch: &mut Watch<'_>,
) -> Result<Vec<NamedMistake>, CommandError> {
    let tested: BTreeSet<_> = tested.files().iter().skip(tested.train_labels().len()).collect();
    if paths.are_all_among(&tested) {
        return Ok(Vec::new());
    }
    let source: Source = args.data.parse()?;
    let reading = Reading { test_share: args.test_share, ..Reading::default() };
    let data = if model.spec.form.backbone().is_some() {
        reading::read_for(&model.spec, &source, reading, watch)?
    } else if model.spec.form.conventions.is_fine_tuning() {
        let config = RunConfig { data: Some(args.data.clone()), reading, ..RunConfig::default() };
        config.quick_twin(&model.spec, watch)?.data
    } else {
        return Ok(Vec::new());
    };
    let mut judged = judge_training_photos::<CommandError>(&data, pool)?;
    judged.retain(|photo| !tested.contains(&photo.file));
    let all = judged.len();
    judged.retain(|photo| photo.label != photo.prediction.label);
    if all > 0 {
        complain(&format!(
            "note: the list also has {} of {}, each judged by a quick model that had not seen it",
            judged.len(),
            counted(all, "training photo")
        ));
    }
    let named = |JudgedPhoto { file, label, prediction }: JudgedPhoto| {
        let label: &String = &data.names()[label];
        NamedMistake {
            path: paths.find(&file, &["train", label]).unwrap_or_default().to_owned(),
            label: label.clone(),
            confidence: prediction.confidence(),
            answer: prediction.class,
            split: "train",
            sample: None,
        }
    };
    Ok(judged.into_iter().map(named).collect())
}

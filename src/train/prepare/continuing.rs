//! The stages of a run that starts from a model: `--init`.

use std::path::Path;

use super::{request::Request, unseen::read_to_continue, work::Work};
use crate::{
    backbone::FeaturesError,
    data::{Data, Remark, SampleKind, listed_names, memory},
    events::Stage,
    ff::Target,
    model::{Model, ModelError, begin_with, renew_start},
    spec::{Preset, Run, Spec, SpecBuilder, shape_of},
    text::NameIndex,
    train::config::SpecArgsError,
};

/// A model's tensors, and the network with its optimiser state.
const MODEL_COPIES: u64 = 4;

/// So many new samples calibrate a continued model by themselves. Convolutions hold out an eighth, and an interval needs 19.
const ENOUGH_NEW_SAMPLES: usize = 160;

/// The model that a run starts from, and its file.
pub(super) struct InitialModel<'a> {
    path: &'a Path,
    file: Vec<u8>,
    model: Model,
}

impl InitialModel<'_> {
    pub(super) fn spec(&self) -> &Spec {
        &self.model.spec
    }
}

/// Reads the model. Of an ensemble, it takes the member that `--tune` names.
pub(super) fn open<'a>(
    request: &Request<'_>,
    work: &dyn Work<'_>,
    path: &'a Path,
) -> Result<InitialModel<'a>, ModelError> {
    let unreadable = |source| ModelError::Io { path: path.display().to_string(), source };
    let file = std::fs::read(path).map_err(unreadable)?;
    memory::require(MODEL_COPIES * file.len() as u64).map_err(unreadable)?;

    let model = Model::read(path, &file)?;
    let is_ensemble = model.is_ensemble();
    let model = model.into_start(request.settings().tune);
    if is_ensemble {
        let tunes = model.spec.form.is_fine_tuning();
        let member = if tunes { "tuned" } else { "quick" };
        work.note(format!("--init continues only the {member} model of this ensemble; --tune {} takes the other, and --tune without --init trains both anew", !tunes));
    }
    Ok(InitialModel { path, file, model })
}

/// Reads the files as the initial model did, and tells the user what they hold.
pub(super) fn read(
    request: &Request<'_>,
    work: &mut dyn Work<'_>,
    initial: &Spec,
) -> Result<Data, FeaturesError> {
    let session = work.session_mut();
    session.initial_network = initial.pretrained_weights().cloned();
    session.expect_frame_of(initial);

    let data = read_to_continue(work, request.config, initial)?;
    let lost = lost_classes(&data, initial);
    let data = data.with_remark(lost);
    work.show(&data, false);
    Ok(data)
}

/// The run with the initial model's shape wherever no setting is typed, and the settings of both together.
pub(super) fn inherit(
    request: &Request<'_>,
    initial: &Spec,
    data: Data,
) -> Result<(Run, SpecBuilder), SpecArgsError> {
    let typed = request.settings();
    let mut inherited = shape_of(initial);
    if data.task() != initial.task() {
        inherited.task = None;
        inherited.adjust_logits = None;
    }
    let contrast = initial.network.layers.contrast();
    if typed.loss.is_some_and(|loss| loss != contrast.loss) {
        inherited.threshold = None;
        inherited.goodness_scale = None;
    }
    if typed.negative_data.is_some_and(|kind| kind != contrast.negative_data) {
        inherited.label_embedding = None;
        inherited.label_strength = None;
    }
    if typed.goodness_head.is_some_and(|wanted| wanted != contrast.goodness_head) {
        inherited.head = None;
        inherited.goodness = None;
        inherited.goodness_scale = None;
    }
    if initial.network.layers.is_convolutional()
        && data.sample_kind() != SampleKind::Photos
        && typed.wants_convolutions(&data)
    {
        inherited.recipe = Some(Preset::Images);
    }

    let settings = typed.clone().or(inherited.clone());
    let spec = typed.build_over(inherited, &data).map_err(SpecArgsError::Spec)?;
    Ok((Run { spec, data, start: None }, settings))
}

/// Gives the run the initial model's weights, and what its trials find.
pub(super) fn begin(
    work: &mut dyn Work<'_>,
    InitialModel { path, file, model }: InitialModel<'_>,
    mut run: Run,
    settings: &SpecBuilder,
) -> Result<Run, SpecArgsError> {
    let keeps_heads = run.spec.has_outputs_of(&model.spec);
    if keeps_heads {
        run.spec.set_target(model.spec.target().uncalibrated());
    }

    // A calibration must be fitted to the continued network. Trials of classes start from scratch.
    if run.spec.target().needs_validation() {
        run = calibrate(work, begin_with(run, path, file.into())?, settings, model.spec.target())?;
    } else {
        run = begin_with(work.select(run, settings, Stage::Train)?, path, file.into())?;
    }

    match model.spec.frozen_weights() {
        Some(weights) => work.freeze_weights(run, weights),
        None => Ok(run),
    }
}

/// Calibrates on the samples that are new to the initial model. If those are too few, the result is no surer than it was.
fn calibrate(
    work: &mut dyn Work<'_>,
    mut run: Run,
    settings: &SpecBuilder,
    initial: &Target,
) -> Result<Run, SpecArgsError> {
    if let Some(data) = run.data.with_learnt_samples_kept()
        && data.foldable_count() >= ENOUGH_NEW_SAMPLES
    {
        return Ok(renew_start(work.select(Run { data, ..run }, settings, Stage::Train)?)?);
    }

    if run.spec.network.layers.is_convolutional() {
        run = work.select(run, settings, Stage::Train)?;
        run.spec.limit_calibration(initial);
        return Ok(renew_start(run)?);
    }

    // Trials from the initial weights choose the length. They know their held-out samples, so trials from scratch calibrate.
    let scratch =
        Run { spec: Spec { start: None, ..run.spec.clone() }, data: run.data.clone(), start: None };
    let found = work.select(scratch, settings, Stage::Train)?.spec.target().clone();
    run = work.select(run, settings, Stage::Train)?;
    run.spec.set_target(found.no_surer_than(initial));
    Ok(renew_start(run)?)
}

/// Says which classes of the initial model the samples lack.
fn lost_classes(data: &Data, initial: &Spec) -> Option<Remark> {
    let mut lost = initial.form.names(initial.network.classes);
    let kept = NameIndex::new(data.names());
    lost.retain(|name| kept.position(name).is_none());
    if lost.is_empty() || data.task() != initial.task() || initial.target().as_number().is_some() {
        return None;
    }
    let names = listed_names(&lost);
    Some(Remark::Other(format!(
        "the new model no longer knows {names} (to keep the classes of --init, give their samples too)"
    )))
}

//! From files to a run. Every command, the page and the library take this way.
//!
//! Each kind of job is a sequence of choices, which follow from the [`Request`] and the samples, and of calls to [`Work`].
//! [`Compute`] does that work. For `--dry-run`, `Estimate` only tells what it would take.
//!
//! Rule: a cancellation is an error that no fallback accepts, so a cancelled job never makes a weaker choice.

pub(crate) mod budget;
mod cache_keys;
mod changed_photos;
mod checks;
mod compute;
mod continuing;
pub(crate) mod cross_validation;
#[cfg(feature = "cli")]
pub(crate) mod dry_run;
#[cfg(feature = "cli")]
mod estimate;
mod fallback;
pub(crate) mod fine_tuning;
mod forecast;
mod framing;
mod journals;
mod photos;
mod request;
mod resuming;
mod run_files;
pub(crate) mod selection;
mod session;
mod standalone;
mod tables;
pub(crate) mod trial;
mod unseen;
mod work;

use std::path::Path;

use super::config::SpecArgsError;
use crate::{
    backbone::{Team, resolve_for_text},
    data::Data,
    events::Stage,
    spec::Run,
};
use tables::Rows;

pub(crate) use self::{
    changed_photos::{following_changes, surviving_changes},
    compute::{Compute, Networks},
    fallback::UnlessCancelled,
    forecast::USUAL_FEATURES,
    request::{DataRequest, Request},
    resuming::{read_as_recorded, ready_to_resume},
    run_files::samples_of,
    standalone::read_for,
    unseen::{read_unseen, record_seen},
    work::Work,
};

/// Reads the data, makes every choice that the settings leave open, and returns a run that is ready to train.
pub(crate) fn prepare(request: &Request<'_>, work: &mut Compute<'_>) -> Result<Run, SpecArgsError> {
    let env = work.env();
    checks::check_resolution(env, request)?;
    if let Some(task) = request.settings().typed_task() {
        checks::check_task(request, task)?;
    }

    let source = &request.data.source;
    let mut run = following_changes(work, source, |work| build(request, work))?;
    if let Some(team) = work.team() {
        team.end();
    }
    if work.team().is_some_and(Team::is_tainted) {
        // A helper has sent wrong features. Nobody helps this time, and the cache has what this machine computed itself.
        run = following_changes(work, source, |work| build(request, work))?;
    }

    let mut run = fine_tuning::baseline::hold_out_for_calibration(run)?;
    checks::check_memory(env, &run)?;
    work.session().keep_pixels(&request.data, &run.data);
    run.data = run.data.without_originals();
    work.session().begin_run(&run)?;
    Ok(run)
}

/// The part of [`prepare`] that a dry run shares.
fn build(request: &Request<'_>, work: &mut dyn Work<'_>) -> Result<Run, SpecArgsError> {
    match &request.config.init {
        Some(model) => build_continuation(request, work, model),
        None if request.tunes() => build_tuning(request, work),
        None if request.is_table() => build_on_table(request, work),
        None => build_on_images(request, work),
    }
}

/// A new model of a table's rows, and of the features of its free text.
fn build_on_table(request: &Request<'_>, work: &mut dyn Work<'_>) -> Result<Run, SpecArgsError> {
    let rows = read_table(request, work)?;
    let data = tables::encode(work, rows)?;
    work.select(request.config.build_run(data)?, request.settings(), Stage::Train)
}

/// A new model of images or arrays: of a pretrained network's features, or else of the samples as they are.
fn build_on_images(request: &Request<'_>, work: &mut dyn Work<'_>) -> Result<Run, SpecArgsError> {
    checks::check_features(work.env(), request)?;
    photos::offer_default_weights(request, work);

    let mut data = read_and_show(request, work)?;
    if let Some(backbone) = photos::choose_backbone(request, work, &data)? {
        checks::check_takes_resolution(request, &backbone)?;
        photos::load(request, work, &backbone, &data, request.settings(), Stage::Train)?;
        data = work.features(&request.data.source, data, &backbone)?;
    }

    work.select(request.config.build_run(data)?, request.settings(), Stage::Train)
}

/// `--tune`: a pretrained network learns from the photos. A quick model on their features usually comes first.
fn build_tuning(request: &Request<'_>, work: &mut dyn Work<'_>) -> Result<Run, SpecArgsError> {
    tables::refuse_tuning(request, work)?;
    let network = fine_tuning::choose_network(work.env(), request)?;
    photos::warn_of_feature_only_photos(request, work, None);
    work.offer_weights(&network.quick_networks);

    let images = read_and_show(request, work)?;
    let network = fine_tuning::with_stronger_quick_model(request, work, network, &images)?;
    let settings = fine_tuning::choose_framing(request, work, &network, &images)?;
    let quick_backbone = fine_tuning::load(request, work, &network, &images, &settings)?;
    let tuning = fine_tuning::resize(request, work, &network, &images, &settings)?;
    let Some(backbone) = quick_backbone else {
        return fine_tuning::begin_without_quick_model(request, work, &network, tuning);
    };

    if let Some(team) = work.team() {
        team.offer_photos(&tuning.data);
    }
    let features = work.features(&request.data.source, images, &backbone)?;
    fine_tuning::begin_with_quick_model(request, work, &network, tuning, features)
}

/// `--init`: the run starts from the model in a file, and reads its samples as that model did.
fn build_continuation(
    request: &Request<'_>,
    work: &mut dyn Work<'_>,
    path: &Path,
) -> Result<Run, SpecArgsError> {
    let initial = continuing::open(request, work, path)?;
    photos::warn_of_feature_only_photos(request, work, initial.spec().form.backbone());
    checks::check_inherited(work.env(), request, initial.spec())?;

    let data = continuing::read(request, work, initial.spec())?;
    checks::check_task(request, data.task())?;

    let (run, settings) = continuing::inherit(request, initial.spec(), data)?;
    continuing::begin(work, initial, run, &settings)
}

/// Reads the files as they are before any network has seen them, and tells the user what they hold.
pub(crate) fn read_and_show(
    request: &Request<'_>,
    work: &mut dyn Work<'_>,
) -> Result<Data, SpecArgsError> {
    let data = if request.tunes() {
        tables::refuse_tuning(request, work)?;
        work.read_previews(&request.data)?
    } else if request.is_table() {
        tables::read(request, work)?
    } else {
        photos::read(request, work)?
    };

    work.show(&data, request.needs_photo_network(&data));
    checks::check_task(request, data.task())?;
    Ok(data)
}

/// Reads and shows a table, and fetches the encoder for its free text.
fn read_table(request: &Request<'_>, work: &mut dyn Work<'_>) -> Result<Rows, SpecArgsError> {
    let typed_encoder =
        request.typed_network().map(|asked| resolve_for_text(work.env(), asked)).transpose()?;
    let table = read_and_show(request, work)?;
    tables::fetch_encoder(request, work, table, typed_encoder)
}

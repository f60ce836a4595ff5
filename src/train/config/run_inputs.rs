//! Finds a run's data set and starting model on this machine, and records them for a later resume.

use std::path::Path;

use bytes::Bytes;

use super::{InputError, RunConfig};
use crate::{
    backbone::{attach_frozen, cached_file, initial_weights},
    cache::{
        Cache,
        models::{keep_model, kept_model},
    },
    data::{Data, DataError, PRIVATE, Source},
    env::{Cancelled, Env},
    events::EventSink,
    model::{ModelError, begin_with},
    spec::{Run, Spec, StartName},
    store::{Disk, Origin, StateDir},
    text::shown_path,
    train::prepare::{self, UnlessCancelled as _},
};

/// Records the flags with the run, so that they find it again under other defaults.
pub(super) fn record_flags(disk: Option<&Disk>, config: &RunConfig) {
    if let Some(disk) = disk
        && let Err(error) = Origin::record(disk, &config.portable_flags())
    {
        tracing::debug!(%error, "the flags of the run are not recorded");
    }
}

/// Records the data set's path, so that the run can resume without `--data`.
pub(crate) fn record_data_path(env: &Env, spec: &Spec, data: Option<&str>) {
    let source = data.and_then(|data| data.parse::<Source>().ok()?.anywhere());
    let Some(source) = source else { return };
    let noted = StateDir::of(env).and_then(|state| state.note_data(spec, &source));
    if let Err(error) = noted {
        tracing::debug!(%error, "where the data lie is not noted");
    }
}

/// The path that [`record_data_path`] has recorded, as `--data` takes it.
pub(crate) fn recorded_data_path(env: &Env, spec: &Spec) -> Option<String> {
    StateDir::of(env).ok()?.data_of(spec)
}

/// Caches the starting model, so that the run can resume without `--init`.
pub(crate) fn cache_start_model(env: &Env, run: &Run) {
    let blob = run.spec.start.as_ref().and_then(StartName::blob);
    if let Some((blob, start)) = blob.zip(run.start.as_ref())
        && let Err(error) = keep_model(env, blob, &start.file)
    {
        tracing::debug!(%error, "the model that the run begins with is not kept");
    }
}

/// Takes the starting model from the named file or the cache, and any frozen weights from the cache.
///
/// # Errors
/// If the model is missing or has the wrong hash.
pub(crate) fn with_local_start_model(
    env: &Env,
    run: Run,
    named: Option<&Path>,
) -> Result<Run, InputError> {
    attach_frozen(env, &run.spec).map_err(ModelError::from)?;
    let wrong = |text: String| Err(InputError::Wrong(text));
    let Some(blob) = run.spec.start.as_ref().and_then(StartName::blob) else {
        return match named {
            None => Ok(run),
            Some(_) => wrong("the run begins with no model: leave --init out".to_owned()),
        };
    };

    let (name, file) = match named {
        Some(path) => match std::fs::read(path) {
            Ok(file) => (path, Bytes::from(file)),
            Err(error) => return wrong(format!("--init {}: {error}", shown_path(path))),
        },
        None => {
            match kept_model(env, blob).or_else(|| cached_file(env, &initial_weights(&run.spec)?)) {
                Some(file) => (Path::new("the model that the run begins with"), file),
                None => {
                    let name = blob.hash.short();
                    return wrong(format!(
                        "the run begins with a model ({name}): name its file with --init"
                    ));
                }
            }
        }
    };
    if ffp2p_proto::Hash::of(&file) != blob.hash {
        return wrong(format!("{}: the run begins with another model", shown_path(name)));
    }
    Ok(begin_with(run, name, file)?)
}

/// The run of `spec`, if `--data` names its data set. `fresh` is the run that the flags give.
pub(crate) fn on_given_data(
    env: &Env,
    spec: &Spec,
    fresh: &Run,
    config: &RunConfig,
    sink: &mut dyn EventSink,
) -> Result<Option<Run>, Cancelled> {
    // Any split of private files fits their run, but only one has test samples that it was not trained on.
    let may_fit = !spec.data.starts_with(PRIVATE) || spec.split_plan() == fresh.spec.split_plan();
    if may_fit && let Ok(run) = Run::of(spec.clone(), fresh.data.clone()) {
        return Ok(with_local_start_model(env, run, config.init.as_deref()).ok());
    }
    Ok(read_given_files(env, spec, config, sink)?.and_then(|data| run_on(env, spec, data, config)))
}

/// The files of `--data` as the run `spec` reads them; `None` if there are none, or if it cannot read them.
pub(crate) fn read_given_files(
    env: &Env,
    spec: &Spec,
    config: &RunConfig,
    sink: &mut dyn EventSink,
) -> Result<Option<Data>, Cancelled> {
    let Some(Ok(source)) = config.data.as_deref().map(str::parse) else { return Ok(None) };
    Ok(prepare::read_for(env, spec, &source, config.reading.clone(), sink).unless_cancelled()?.ok())
}

/// The run of `spec`; `None` if these are not its data, or if its starting model is not here.
pub(crate) fn run_on(env: &Env, spec: &Spec, data: Data, config: &RunConfig) -> Option<Run> {
    let run = Run::of(spec.clone(), data).ok()?;
    with_local_start_model(env, run, config.init.as_deref()).ok()
}

/// The data set with this id, if it can be generated or is cached.
pub(crate) fn local_data(env: &Env, id: &str) -> Result<Option<Data>, DataError> {
    match Source::of_id(id) {
        Some(source) => source.open().map(Some),
        None => Ok(Cache::of(env).ok().and_then(|cache| cache.open(id))),
    }
}

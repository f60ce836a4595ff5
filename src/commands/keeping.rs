//! Opens the store that `--store` selects: a named folder, the run's default folder, or none.
//!
//! Rule: a named folder must work. If the default folder fails, training continues in memory with a note.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use bytes::Bytes;

use super::error::CommandError;
use crate::{
    data::{Data, DataError, Source},
    events::{Event, EventSink},
    export::begin_with,
    sharing::{Cache, keep_model, kept_model},
    spec::{Checked, Spec, StartName},
    store::{Disk, Durability, StateDir, StoreUser},
    text::{shown_path, thousands},
};

/// Turns off `--store` or `--dashboard`. A folder of this name is `./none`.
pub(super) const NONE: &str = "none";

#[derive(Debug)]
pub(super) struct OpenStore {
    pub(super) disk: Option<Disk>,
    /// Whether a failed write ends the run.
    pub(super) durability: Durability,
}

/// Opens and locks a run's store.
///
/// # Errors
/// If the folder that the user named cannot be used.
pub(super) fn open_store(
    store: Option<&Path>,
    spec: &Spec,
    user: StoreUser,
    sink: &mut dyn EventSink,
) -> Result<OpenStore, CommandError> {
    let (disk, durability) = match store {
        Some(none) if none == Path::new(NONE) => (None, Durability::None),
        Some(folder) => (Some(Disk::open(folder, spec)?), Durability::Required),
        None => {
            let opened = StateDir::of_user().and_then(|state| state.claim(spec, user));
            let opened = opened.map_err(|error| {
                note(sink, format!("nothing is kept on disk: {error}"));
            });
            (opened.ok(), Durability::BestEffort)
        }
    };
    Ok(OpenStore { disk, durability })
}

/// Records the data set's path, so that the run can resume without `--data`.
pub(super) fn record_data_path(spec: &Spec, data: Option<&str>) {
    let source = data.and_then(|data| data.parse::<Source>().ok()?.anywhere());
    let Some(source) = source else { return };
    let noted = StateDir::of_user().and_then(|state| state.note_data(spec, &source));
    if let Err(error) = noted {
        tracing::debug!(%error, "where the data lie is not noted");
    }
}

/// Caches the starting model, so that the run can resume without `--init`.
pub(super) fn cache_start_model(checked: &Checked) {
    let blob = checked.spec.start.as_ref().and_then(StartName::blob);
    if let Some((blob, start)) = blob.zip(checked.start.as_ref()) {
        keep_model(blob, &start.file);
    }
}

/// Takes the starting model from the named file or the cache.
///
/// # Errors
/// If the model is missing or has the wrong hash.
pub(super) fn with_local_start_model(
    checked: Checked,
    named: Option<&Path>,
) -> Result<Checked, CommandError> {
    let wrong = |text: String| Err(CommandError::Usage(text));
    let Some(blob) = checked.spec.start.as_ref().and_then(StartName::blob) else {
        return match named {
            None => Ok(checked),
            Some(_) => wrong("the run begins with no model: leave --init out".to_owned()),
        };
    };
    let (name, file) = match named {
        Some(path) => match std::fs::read(path) {
            Ok(file) => (path, Bytes::from(file)),
            Err(error) => return wrong(format!("--init {}: {error}", shown_path(path))),
        },
        None => match kept_model(blob) {
            Some(file) => (Path::new("the model that the run begins with"), file),
            None => {
                let name = blob.hash.short();
                return wrong(format!(
                    "the run begins with a model ({name}): name its file with --init"
                ));
            }
        },
    };
    if ffp2p_proto::Hash::of(&file) != blob.hash {
        return wrong(format!("{}: the run begins with another model", shown_path(name)));
    }
    Ok(begin_with(checked, name, file)?)
}

/// The data set with this id, if it can be generated or is cached.
pub(super) fn local_data(id: &str) -> Result<Option<Data>, DataError> {
    match Source::of_id(id) {
        Some(source) => source.open().map(Some),
        None => Ok(Cache::of_user().ok().and_then(|cache| cache.open(id))),
    }
}

pub(super) fn note(sink: &mut dyn EventSink, message: impl Into<String>) {
    sink.on_event(&Event::Note { message: message.into() });
}

pub(super) fn report_data(sink: &mut dyn EventSink, data: &Data) {
    if let Some(message) = data.found() {
        note(sink, message);
    }
}

pub(super) fn file_progress(sink: &mut dyn EventSink) -> impl FnMut(usize, usize) {
    progress_notes(sink, "reading files")
}

/// A progress callback. It reports after a second, then whenever the elapsed time has doubled.
pub(super) fn progress_notes(sink: &mut dyn EventSink, task: &str) -> impl FnMut(usize, usize) {
    let (began, mut next) = (Instant::now(), Duration::from_secs(1));
    move |done, of| {
        let passed = began.elapsed();
        if passed < next || done == 0 {
            return;
        }
        next = passed * 2;
        let left = passed.as_secs_f64() / done as f64 * of.saturating_sub(done) as f64;
        let (done, of) = (thousands(done as u64), thousands(of as u64));
        note(sink, format!("{task}: {done} of {of}, about {left:.0} s left"));
    }
}

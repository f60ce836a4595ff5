//! The store of a command: the folder that the user named, the one that a run has in the user's state
//! directory, or none; and what else is said before training begins.
//!
//! Rule: a folder that was named is used or the command ends; without one training goes on in
//! memory if it has to, and says so.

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

/// Written instead of a folder to keep nothing; a folder of that name is `./none`.
pub(super) const NOTHING: &str = "none";

/// A store, and the weight of its failure.
#[derive(Debug)]
pub(super) struct OpenStore {
    /// The folder, held by this process.
    pub(super) disk: Option<Disk>,
    /// The weight of a failure to keep something in it.
    pub(super) durability: Durability,
}

/// Opens what `--store` says, for a run.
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
        Some(none) if none == Path::new(NOTHING) => (None, Durability::None),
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

/// Notes where the user's own data set lies, so that the run can go on without its being named again.
pub(super) fn note_data(spec: &Spec, data: Option<&str>) {
    let source = data.and_then(|data| data.parse::<Source>().ok()?.anywhere());
    let Some(source) = source else { return };
    let noted = StateDir::of_user().and_then(|state| state.note_data(spec, &source));
    if let Err(error) = noted {
        tracing::debug!(%error, "where the data lie is not noted");
    }
}

/// Keeps the model that the run begins with, for the same reason.
pub(super) fn keep_start(checked: &Checked) {
    let blob = checked.spec.start.as_ref().and_then(StartName::blob);
    if let Some((blob, start)) = blob.zip(checked.start.as_ref()) {
        keep_model(blob, &start.file);
    }
}

/// The run with the model that it begins with: the one in the file `named`, or one that is kept here.
///
/// # Errors
/// If it is not here, or is another one.
pub(super) fn begun_here(checked: Checked, named: Option<&Path>) -> Result<Checked, CommandError> {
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

/// The data set of this id, where this machine can have it without being told where it lies: it is generated,
/// or was fetched before.
pub(super) fn data_at_hand(id: &str) -> Result<Option<Data>, DataError> {
    match Source::of_id(id) {
        Some(source) => source.open().map(Some),
        None => Ok(Cache::of_user().ok().and_then(|cache| cache.open(id))),
    }
}

pub(super) fn note(sink: &mut dyn EventSink, message: impl Into<String>) {
    sink.on_event(&Event::Note { message: message.into() });
}

/// Says what was found in the files of a data set, before anything is trained from it.
pub(super) fn report_found(sink: &mut dyn EventSink, data: &Data) {
    if let Some(message) = data.found() {
        note(sink, message);
    }
}

/// Says how far the reading of a set's files is.
pub(super) fn reading_files(sink: &mut dyn EventSink) -> impl FnMut(usize, usize) {
    how_far(sink, "reading files")
}

/// Says how far something is that takes long, and is `called` this: after a second, and each time that it has taken
/// twice as long.
pub(super) fn how_far(sink: &mut dyn EventSink, called: &str) -> impl FnMut(usize, usize) {
    let (began, mut next) = (Instant::now(), Duration::from_secs(1));
    move |done, of| {
        let passed = began.elapsed();
        if passed < next || done == 0 {
            return;
        }
        next = passed * 2;
        let left = passed.as_secs_f64() / done as f64 * of.saturating_sub(done) as f64;
        let (done, of) = (thousands(done as u64), thousands(of as u64));
        note(sink, format!("{called}: {done} of {of}, about {left:.0} s left"));
    }
}

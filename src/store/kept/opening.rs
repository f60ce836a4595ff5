//! Opens the store that `--store` selects: a named folder, the run's default folder, or none.
//!
//! Rule: a named folder must work. If the default folder fails, training continues in memory with a note.

use std::path::Path;

use crate::{
    env::Env,
    events::{EventSink, notes::note},
    spec::Spec,
    store::{Disk, Durability, StateDir, StoreError, StoreUser},
};

/// Turns off `--store` or `--dashboard`. A folder of this name is `./none`.
pub(crate) const NONE: &str = "none";

#[derive(Debug)]
pub(crate) struct OpenStore {
    pub(crate) disk: Option<Disk>,
    /// Whether a failed write ends the run.
    pub(crate) durability: Durability,
}

/// Opens and locks a run's store.
///
/// # Errors
/// If the folder that the user named cannot be used.
pub(crate) fn open_store(
    env: &Env,
    store: Option<&Path>,
    spec: &Spec,
    user: StoreUser,
    sink: &mut dyn EventSink,
) -> Result<OpenStore, StoreError> {
    let (disk, durability) = match store {
        Some(none) if none == Path::new(NONE) => (None, Durability::None),
        Some(folder) => (Some(Disk::open_in(env, folder, spec)?), Durability::Required),
        None => {
            let opened = StateDir::of(env).and_then(|state| state.claim_in(env, spec, user));
            let opened = opened.map_err(|error| {
                note(sink, format!("nothing is kept on disk: {error}"));
            });
            (opened.ok(), Durability::BestEffort)
        }
    };
    Ok(OpenStore { disk, durability })
}

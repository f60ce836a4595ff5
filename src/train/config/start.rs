//! The start of every run: opens its store, and records what resuming needs.

use std::path::Path;

use super::{
    RunConfig,
    run_inputs::{cache_start_model, record_data_path, record_flags},
};
use crate::{
    env::Env,
    events::EventSink,
    spec::{Run, Spec},
    store::{
        Disk, StoreError, StoreUser,
        kept::opening::{OpenStore, open_store},
    },
    train::prepare::record_seen,
};

/// When a start records something.
#[derive(Clone, Copy, Debug)]
pub(crate) enum When {
    Never,
    /// If the run is kept in its default folder.
    InDefaultStore,
    Always,
}

/// A run that is about to start, and what is recorded of it.
pub(crate) struct Start<'a> {
    pub(crate) spec: &'a Spec,
    /// `None` for a node without data, which records nothing.
    pub(crate) run: Option<&'a Run>,
    pub(crate) config: &'a RunConfig,
    /// As `--store` takes it.
    pub(crate) store: Option<&'a Path>,
    pub(crate) user: StoreUser,
    /// Whether the store gets the flags of `config`.
    pub(crate) records_flags: bool,
    pub(crate) records_data_path: When,
    pub(crate) caches_start_model: When,
}

impl Start<'_> {
    /// Opens the store. `on_opened` sees it before anything is recorded, and may refuse it.
    pub(crate) fn open<E: From<StoreError>>(
        self,
        env: &Env,
        sink: &mut dyn EventSink,
        on_opened: impl FnOnce(Option<&Disk>) -> Result<(), E>,
    ) -> Result<OpenStore, E> {
        let opened = open_store(env, self.store, self.spec, self.user, sink)?;
        let disk = opened.disk.as_ref();
        on_opened(disk)?;

        let Some(run) = self.run else { return Ok(opened) };
        let applies = |when| match when {
            When::Never => false,
            When::InDefaultStore => disk.is_some() && self.store.is_none(),
            When::Always => true,
        };
        // The model does not know its samples, so even a run without a store records them.
        record_seen(env, run);
        if self.records_flags {
            record_flags(disk, self.config);
        }
        if applies(self.records_data_path) {
            record_data_path(env, self.spec, self.config.data.as_deref());
        }
        if applies(self.caches_start_model) {
            cache_start_model(env, run);
        }
        Ok(opened)
    }
}

//! Records that a run was protected, so that it is not resumed unprotected. The secret is not stored.

use std::path::{Path, PathBuf};

use super::{
    disk::Disk,
    error::StoreError,
    files::{RUNS, write_atomic},
    state_dir::{KeptRun, NAME},
};

#[derive(Clone, Copy, Debug)]
pub(crate) enum Guard {
    Secret,
    AllowList,
}

impl Guard {
    fn name(self) -> &'static str {
        match self {
            Self::Secret => "needs-secret",
            Self::AllowList => "needs-allow-list",
        }
    }

    fn file(self, disk: &Disk) -> PathBuf {
        disk.blobs().with_file_name(self.name())
    }

    pub(crate) fn is_recorded_for(self, run: &KeptRun) -> bool {
        let id = run.id().to_string();
        run.stores.iter().any(|store| self.is_recorded_in(&store.join(RUNS).join(&id)))
    }

    /// Whether a run's folder in a store has this guard's marker.
    pub(crate) fn is_recorded_in(self, run: &Path) -> bool {
        run.join(self.name()).exists()
    }

    /// Records the guards that are given, and refuses if one that the run had is missing. `siblings` also
    /// checks the adjacent stores.
    pub(crate) fn enforce(
        disk: &Disk,
        has_secret: bool,
        has_allow_list: bool,
        siblings: bool,
    ) -> Result<(), StoreError> {
        for (guard, is_given, flag) in
            [(Self::Secret, has_secret, "--secret"), (Self::AllowList, has_allow_list, "--allow")]
        {
            if is_given && !guard.file(disk).exists() {
                write_atomic(&guard.file(disk), b"")?;
            } else if !is_given && let Some(file) = guard.recorded(disk, siblings) {
                return Err(StoreError::Locked { flag, file });
            }
        }
        Ok(())
    }

    /// The marker file in this store, or in another store of the run: in a state directory, or with `siblings`.
    pub(crate) fn recorded(self, disk: &Disk, siblings: bool) -> Option<PathBuf> {
        let own = self.file(disk);
        let within = own.strip_prefix(disk.store()).ok()?.to_owned();
        // A state directory names the folder of a run's stores by the beginning of its id.
        let id = own.parent()?.file_name()?.to_str()?;
        let mut files = vec![own.clone()];
        if let Some(folder) = disk.store().parent()
            && (siblings || id.get(..NAME).is_some_and(|name| folder.ends_with(name)))
        {
            files.extend(Disk::stores(folder).iter().map(|store| store.join(&within)));
        }
        // A marker that cannot be examined counts as present.
        files.into_iter().find(|file| file.try_exists().unwrap_or(*file == own))
    }
}

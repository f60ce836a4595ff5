//! Who may get a stored run, so that resuming it never shares it with more machines.
//!
//! Marker files in the run's folder record that. They hold no code.

use std::{fs, io, path::Path};

use ffp2p_files::{atomic_file::replace_private, create_private_folder};

use super::{
    Disk, KeptRun, StoreError,
    state_dir::{NEEDS_ALLOW_LIST, is_marked, run_folders},
};

/// Names the room in which the run was last shared.
const ROOM: &str = "room";

/// The run was shared under a secret that the machine does not remember.
const NEEDS_SECRET: &str = "needs-secret";

/// The room in which a node is about to share a run.
#[derive(Clone, Debug)]
pub(crate) struct Audience {
    /// What a marker of this room may say, the present form first.
    marks: Vec<String>,
    has_secret: bool,
}

impl Audience {
    pub(crate) fn of(network: &ffp2p_net::Config) -> Self {
        let marks = network.room.marks().iter().map(ToString::to_string).collect();
        Self { marks, has_secret: network.room.is_given() }
    }

    /// `None` if the run's folder names no room.
    fn is_room_of(&self, run: &Path) -> Option<bool> {
        fs::read_to_string(run.join(ROOM)).ok().map(|mark| self.marks.contains(&mark))
    }

    /// Refuses a run that was shared more narrowly.
    pub(crate) fn check(&self, run: &Path) -> Result<(), StoreError> {
        let list = run.join(NEEDS_ALLOW_LIST);
        if is_marked(&list) {
            return Err(StoreError::Restricted { file: list });
        }
        let secret = run.join(NEEDS_SECRET);
        if is_marked(&secret) && !self.has_secret && self.is_room_of(run) != Some(true) {
            return Err(StoreError::Locked { file: secret });
        }
        Ok(())
    }

    pub(crate) fn admits(&self, run: &KeptRun) -> bool {
        run.folders().all(|folder| self.check(&folder).is_ok())
    }

    /// Whether the run was last shared in another room. It then comes here only if the user asks for it.
    pub(crate) fn is_foreign(&self, run: &KeptRun) -> bool {
        let rooms = Vec::from_iter(run.folders().filter_map(|folder| self.is_room_of(&folder)));
        !rooms.is_empty() && !rooms.contains(&true)
    }

    /// Records that the run in this folder is shared in this room.
    pub(crate) fn record(&self, run: &Path) -> io::Result<()> {
        create_private_folder(run)?;
        if self.has_secret && !run.join(NEEDS_SECRET).exists() {
            replace_private(&run.join(NEEDS_SECRET), b"")?;
        }
        match self.marks.first() {
            Some(mark) if self.is_room_of(run) != Some(true) => {
                replace_private(&run.join(ROOM), mark.as_bytes())
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Checks all stores of the run, and records this room in `disk`. `siblings` also checks the adjacent stores.
    pub(crate) fn enforce(&self, disk: &Disk, siblings: bool) -> Result<(), StoreError> {
        let folders = run_folders(disk, siblings);
        for folder in &folders {
            self.check(folder)?;
        }
        let own = &folders[0];
        self.record(own).map_err(super::files::io(own))
    }
}

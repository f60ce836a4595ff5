//! The room: the machines that share one code. Every node is in one.
//!
//! All processes of a user follow the room's file, so a code is typed once, and a new one reaches them all.
//!
//! Rule: a process that has met a member never moves to another room, because it may hold that member's data.

pub(crate) mod code;
mod error;
pub(crate) mod files;
pub(crate) mod handover;
pub(crate) mod record;
mod removal;
mod stored;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ffp2p_files::host::home_state;
use ffp2p_proto::Hash;
use parking_lot::Mutex;

use self::code::{Code, as_generated};
pub use self::error::RoomError;
use self::files::{MAX_MACHINES, Machines, RoomFile, point_to, usual_folder};
use self::record::Record;
use self::stored::{load_given, load_remembered, remember_in};
use crate::access::machine::MachineId;

/// The environment variable whose secret takes the place of the remembered code.
pub const SECRET_VARIABLE: &str = "FFP2P_SECRET";

/// Why a process is no longer in its room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// A member has removed this machine.
    Removed,
    /// The user has left the room, or entered another.
    Left,
}

/// A process's place in a room. Clones share it.
///
/// The default is the room of [`SECRET_VARIABLE`], or else the one that this machine remembers, or else a new one.
/// Nothing is read or created before the room is [opened](Self::open), which the first node does.
#[derive(Clone)]
pub struct Room(Arc<Inner>);

struct Inner {
    /// Holds the files. Without it, the room lasts as long as the process.
    folder: Option<PathBuf>,
    /// The code that was given in place of the remembered one.
    given: Option<Code>,
    /// Whether this is the user's own room, which the environment may override.
    is_users: bool,
    /// Held while files are read or written, which the event loop must not wait for.
    on_disk: Mutex<()>,
    state: Mutex<Option<State>>,
}

#[derive(Clone)]
struct State {
    record: Record,
    /// `None` if the record cannot be stored.
    file: Option<RoomFile>,
    /// The file's text when it was last read, so that an unchanged code is not derived again.
    text: Option<String>,
    is_given: bool,
    machines: Machines,
    /// Counts the changes of the key.
    revision: u64,
    /// The revision with which the process came to this room. Older connections belong to another.
    entered_at: u64,
    exit: Option<Exit>,
}

impl State {
    fn has_members(&self) -> bool {
        !self.machines.is_empty() || !self.record.former.is_empty()
    }

    fn set_record(&mut self, record: Record) {
        self.revision += u64::from(record.code != self.record.code);
        if record.removed != self.record.removed {
            self.machines.retain(|machine, _| !record.removed.contains(machine));
        }
        self.record = record;
    }

    fn leave(&mut self, exit: Exit) {
        self.revision += 1;
        self.entered_at = self.revision;
        self.exit = Some(exit);
    }
}

/// What the network knows of its room at one moment.
#[derive(Clone, Debug, Default)]
pub(crate) struct Standing {
    pub(crate) entered_at: u64,
    pub(crate) removed: BTreeSet<MachineId>,
}

impl Default for Room {
    fn default() -> Self {
        Self::at(usual_folder(), None, true)
    }
}

impl fmt::Debug for Room {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Room")
    }
}

impl Room {
    fn at(folder: Option<PathBuf>, given: Option<Code>, is_users: bool) -> Self {
        let (on_disk, state) = Default::default();
        Self(Arc::new(Inner { folder, given, is_users, on_disk, state }))
    }

    /// The room of this code or secret. The machine does not remember it.
    ///
    /// # Errors
    /// If it is too short or too long.
    pub fn with_code(code: &str) -> Result<Self, RoomError> {
        Ok(Self::at(usual_folder(), Some(Code::new(code)?), false))
    }

    /// As [`Room::with_code`], but nothing of the room is ever read from the disk or written to it.
    ///
    /// # Errors
    /// If the code is too short or too long.
    pub fn in_memory(code: &str) -> Result<Self, RoomError> {
        Ok(Self::at(None, Some(Code::new(code)?), false))
    }

    /// The room that is remembered in this folder, instead of the user's.
    #[must_use]
    pub fn in_folder(folder: &Path) -> Self {
        Self::at(Some(folder.to_owned()), None, false)
    }

    /// Whether a text has the form of a generated code, and so must not be repeated in a message.
    #[must_use]
    pub fn looks_like_code(text: &str) -> bool {
        as_generated(text).is_some()
    }

    /// A new code for an invitation. A machine can enter its room, but never remembers it.
    ///
    /// # Errors
    /// If the system gives no random numbers.
    pub fn new_guest_code() -> Result<String, RoomError> {
        Code::generate_for_guests()
    }

    /// Whether this is the room of an [invitation's code](Self::new_guest_code).
    #[must_use]
    pub fn is_for_guests(&self) -> bool {
        self.opened().is_ok_and(|state| state.record.code.is_for_guests())
    }

    /// Reads the room's file. A machine without a room gets a new one.
    ///
    /// # Errors
    /// If the file is damaged, or the environment's secret is too short.
    pub fn open(&self) -> Result<(), RoomError> {
        self.opened().map(drop)
    }

    /// Refuses what [`Room::open`] would refuse, and creates nothing.
    ///
    /// # Errors
    /// As for [`Room::open`].
    pub fn check(&self) -> Result<(), RoomError> {
        if self.given()?.is_none()
            && let Some(folder) = &self.0.folder
        {
            RoomFile::remembered(folder).read()?;
        }
        Ok(())
    }

    fn given(&self) -> Result<Option<Code>, RoomError> {
        match self.secret_in_environment() {
            Some(secret) => Code::new(&secret).map(Some),
            None => Ok(self.0.given.clone()),
        }
    }

    fn secret_in_environment(&self) -> Option<String> {
        std::env::var(SECRET_VARIABLE).ok().filter(|secret| self.0.is_users && !secret.is_empty())
    }

    fn opened(&self) -> Result<State, RoomError> {
        if let Some(state) = self.0.state.lock().clone() {
            return Ok(state);
        }

        let _on_disk = self.0.on_disk.lock();
        let given = self.given()?;
        let is_given = given.is_some();
        let (record, file) = match given {
            Some(code) => match load_given(self.0.folder.as_deref(), code) {
                Err(RoomError::Removed) => return Err(RoomError::RemovedSecret),
                loaded => loaded?,
            },
            None => load_remembered(self.0.folder.as_deref())?,
        };
        if let Some(folder) = self.0.folder.as_deref().filter(|_| self.0.is_users && !is_given) {
            point_to(folder);
        }
        let machines = file.as_ref().map(RoomFile::machines).unwrap_or_default();
        let is_stored = file.as_ref().is_some_and(|file| matches!(file.text(), Ok(Some(_))));
        let text = is_stored.then(|| record.to_text());
        let state = State {
            record,
            file,
            text,
            is_given,
            machines,
            revision: 0,
            entered_at: 0,
            exit: None,
        };
        Ok(self.0.state.lock().get_or_insert(state).clone())
    }

    /// Reads the state of a room that is open.
    fn read<T>(&self, read: impl FnOnce(&State) -> T) -> Option<T> {
        self.0.state.lock().as_ref().map(read)
    }

    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> Option<T> {
        self.0.state.lock().as_mut().map(change)
    }

    /// The code that lets another machine in. Show it only to a person.
    ///
    /// # Errors
    /// As for [`Room::open`].
    pub fn code(&self) -> Result<String, RoomError> {
        Ok(self.opened()?.record.code.text().to_owned())
    }

    /// Whether a flag, the environment or the program has given the code.
    #[must_use]
    pub fn is_given(&self) -> bool {
        self.0.given.is_some() || self.secret_in_environment().is_some()
    }

    /// Whether other processes of this user come to this room without being given its code.
    #[must_use]
    pub fn is_remembered(&self) -> bool {
        self.opened().is_ok_and(|state| state.file.as_ref().is_some_and(RoomFile::is_remembered))
    }

    /// The other machines that were met in this room, with their names.
    #[must_use]
    pub fn machines(&self) -> Vec<(MachineId, String)> {
        self.opened().map(|state| state.machines.into_iter().collect()).unwrap_or_default()
    }

    /// Whether another machine was met in this room. Until then, the code may be mistyped, or the room not the one meant.
    #[must_use]
    pub fn has_members(&self) -> bool {
        self.opened().is_ok_and(|state| state.has_members())
    }

    /// Why this process meets nobody any more.
    #[must_use]
    pub fn exit(&self) -> Option<Exit> {
        self.read(|state| state.exit).flatten()
    }

    /// The key of the code, and those of the codes that it has replaced. They are as secret as the code.
    pub(crate) fn keys(&self) -> Vec<Hash> {
        let Ok(State { record, .. }) = self.opened() else { return Vec::new() };
        [record.code.key()].into_iter().chain(record.former).collect()
    }

    /// What a marker of this room may say: the present form, and then former ones. It reveals no code.
    #[must_use]
    pub fn marks(&self) -> Vec<Hash> {
        self.keys().iter().map(|key| Hash::of(&[b"ffp2p-r1", &key.0[..]].concat())).collect()
    }

    /// Whether both are clones of one.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// Moves to the room of this code, and remembers it unless the present one was given or it is an invitation's.
    ///
    /// # Errors
    /// If the code is too short or too long, or cannot be stored.
    pub fn enter(&self, code: &str) -> Result<(), RoomError> {
        let code = Code::new(code)?;
        let state = self.opened()?;
        match (&self.0.folder, state.is_given) {
            (Some(folder), false) if state.file.is_some() && !code.is_for_guests() => {
                remember_in(folder, code)?;
                self.follow_file();
            }
            (folder, is_given) => {
                let _on_disk = self.0.on_disk.lock();
                let (record, file) = load_given(folder.as_deref().filter(|_| is_given), code)?;
                self.change(|state| {
                    state.set_record(record);
                    state.entered_at = state.revision;
                    (state.file, state.text) = (file, None);
                });
            }
        }
        Ok(())
    }

    /// Makes the room of this code the one that the user's machine remembers.
    ///
    /// # Errors
    /// If the code is too short or too long, or cannot be stored.
    pub fn remember(code: &str) -> Result<(), RoomError> {
        remember_in(&home_state().map_err(|_| RoomError::NoHome)?, Code::new(code)?)
    }

    /// Forgets the room that the user's machine remembers. Returns whether there was one.
    ///
    /// # Errors
    /// If its file cannot be removed.
    pub fn forget() -> Result<bool, RoomError> {
        RoomFile::remembered(&usual_folder().ok_or(RoomError::NoHome)?).remove()
    }

    /// The Noise prologue, and the revision that it belongs to. `None` once the process has left the room.
    pub(crate) fn key(&self) -> Option<(Hash, u64)> {
        self.read(|state| state.exit.is_none().then(|| (state.record.code.key(), state.revision)))?
    }

    pub(crate) fn revision(&self) -> u64 {
        self.read(|state| state.revision).unwrap_or(0)
    }

    pub(crate) fn standing(&self) -> Standing {
        let standing = |state: &State| Standing {
            entered_at: state.entered_at,
            removed: state.record.removed.clone(),
        };
        self.read(standing).unwrap_or_default()
    }

    /// Notes a member. Returns whether [`Room::save_met`] has something to save.
    pub(crate) fn meet(&self, machine: MachineId, name: &str) -> bool {
        let meet = |state: &mut State| {
            let is_new =
                !state.machines.contains_key(&machine) && state.machines.len() < MAX_MACHINES;
            if is_new {
                state.machines.insert(machine, name.to_owned());
            }
            is_new
        };
        self.change(meet).unwrap_or(false)
    }

    /// Adds the machines that this process has met to the list on disk. It blocks.
    pub(crate) fn save_met(&self) {
        let _on_disk = self.0.on_disk.lock();
        self.save_machines();
    }

    fn save_machines(&self) {
        let Some(State { file: Some(file), record, machines, exit: None, .. }) =
            self.read(State::clone)
        else {
            return;
        };
        if !matches!(file.text(), Ok(Some(text)) if text.lines().next() == Some(record.code.text()))
        {
            return;
        }

        let mut all = file.machines();
        all.retain(|machine, _| !record.removed.contains(machine));
        all.extend(machines);
        file.save_machines(&all);
    }
}

//! The files of rooms, beside the machine's identity. Only their user can read them.
//!
//! `room` is the record of the room that the machine remembers, and `room-machines` lists its members. A secret that
//! a command was given is stored nowhere, but the code that has replaced it is, in `room-ID`.
//! `room-removals` has digests of the codes under which the machine was removed.

use std::collections::BTreeMap;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use ffp2p_files::atomic_file::{create_private, folder_of, replace_private};
use ffp2p_files::host::home_state;
use ffp2p_files::{check_own_folder, claim_private_folder, create_private_folder};
use ffp2p_proto::Hash;

use super::RoomError;
use super::record::Record;
use crate::access::machine::MachineId;
use crate::wire::greeting::is_node_name;

const REMEMBERED: &str = "room";
const MACHINES: &str = "room-machines";
const REMOVALS: &str = "room-removals";

/// In the user's runtime folder, this file names the folder of the room that the user's nodes on this host are in.
pub const ROOM_POINTER: &str = "room-folder";

/// The hexadecimal digits in the name of a further record.
const ID_DIGITS: usize = 16;

/// More than the longest record or list of machines.
const MAX_FILE: u64 = 64 * 1024;

/// The records that are searched for a secret.
const MAX_RECORDS: usize = 64;

/// The members that a machine lists. Further ones are members all the same.
pub(super) const MAX_MACHINES: usize = 256;

/// The names of the machines that were met.
pub(super) type Machines = BTreeMap<MachineId, String>;

/// Whether a file of this name, beside the identity, belongs to a room.
#[must_use]
pub fn is_room_file(name: &str) -> bool {
    [MACHINES, REMOVALS].contains(&name) || is_record(name)
}

fn is_record(name: &str) -> bool {
    let is_id = |id: &str| id.len() == ID_DIGITS && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    name == REMEMBERED || name.strip_prefix("room-").is_some_and(is_id)
}

/// The folder with the user's room. A process whose own state folder has none, because its environment names another
/// one, takes the room of the user's other nodes on this host.
pub(super) fn usual_folder() -> Option<PathBuf> {
    let own = home_state().ok();
    if own.as_deref().is_some_and(has_room) {
        return own;
    }
    pointer().and_then(|pointer| pointed_to(&pointer)).or(own)
}

/// Tells the user's other processes where the room is, unless they know one.
pub(super) fn point_to(folder: &Path) {
    let Some((pointer, text)) = pointer().zip(folder.to_str()) else { return };
    if has_room(folder) && pointed_to(&pointer).is_none() {
        // Without the pointer, such processes ask for the code.
        let _ = claim_private_folder(folder_of(&pointer))
            .and_then(|()| replace_private(&pointer, text.as_bytes()));
    }
}

fn has_room(folder: &Path) -> bool {
    folder.join(REMEMBERED).exists()
}

/// A folder that only this user's processes on this host can read, and that is gone after a restart.
#[must_use]
pub fn runtime_folder() -> Option<PathBuf> {
    let runtime = PathBuf::from(std::env::var_os("XDG_RUNTIME_DIR")?);
    check_own_folder(&runtime).ok().filter(|()| runtime.is_absolute())?;
    let folder = runtime.join("ffp2p");
    (!folder.exists() || check_own_folder(&folder).is_ok()).then_some(folder)
}

fn pointer() -> Option<PathBuf> {
    Some(runtime_folder()?.join(ROOM_POINTER))
}

fn pointed_to(pointer: &Path) -> Option<PathBuf> {
    Some(PathBuf::from(read_text(pointer).ok()?)).filter(|folder| has_room(folder))
}

/// Whether a member has removed this machine from the room of this key.
pub(super) fn is_removed(folder: &Path, key: Hash) -> bool {
    let digest = Hash::of(&key.0).to_string();
    read_text(&folder.join(REMOVALS)).is_ok_and(|text| text.lines().any(|line| line == digest))
}

pub(super) fn record_removal(folder: &Path, key: Hash) -> io::Result<()> {
    let path = folder.join(REMOVALS);
    let earlier = read_text(&path).unwrap_or_default();
    let digest = Hash::of(&key.0).to_string();
    let lines =
        Vec::from_iter([digest.as_str()].into_iter().chain(earlier.lines()).take(MAX_RECORDS));
    create_private_folder(folder)?;
    replace_private(&path, lines.join("\n").as_bytes())
}

/// The file of one room's record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RoomFile(PathBuf);

impl RoomFile {
    pub(super) fn remembered(folder: &Path) -> Self {
        Self(folder.join(REMEMBERED))
    }

    /// The file of the room that has or had this key. It exists only if that is the remembered room, or has a new code.
    pub(super) fn of_key(folder: &Path, key: Hash) -> Self {
        let entries = fs::read_dir(folder).into_iter().flatten().flatten();
        let mut names = Vec::from_iter(
            entries
                .filter_map(|entry| entry.file_name().into_string().ok())
                .filter(|it| is_record(it)),
        );
        names.sort();

        for name in names.into_iter().take(MAX_RECORDS) {
            let file = Self(folder.join(name));
            if let Ok(Some(record)) = file.read()
                && record.knows(key)
            {
                return file;
            }
        }
        let id = Hash::of(&key.0).to_string();
        Self(folder.join(format!("room-{}", &id[..ID_DIGITS])))
    }

    pub(super) fn is_remembered(&self) -> bool {
        self.0.ends_with(REMEMBERED)
    }

    /// `None` if there is no such file.
    pub(super) fn text(&self) -> Result<Option<String>, RoomError> {
        match read_text(&self.0) {
            Ok(text) => Ok(Some(text)),
            Err(error) if is_missing(&error) => Ok(None),
            Err(error) => Err(self.error(error)),
        }
    }

    pub(super) fn parse(&self, text: &str) -> Result<Record, RoomError> {
        Record::parse(text).ok_or_else(|| self.error("it holds no code"))
    }

    pub(super) fn read(&self) -> Result<Option<Record>, RoomError> {
        self.text()?.map(|text| self.parse(&text)).transpose()
    }

    /// Fails if the file exists.
    pub(super) fn create(&self, record: &Record) -> io::Result<()> {
        create_private_folder(folder_of(&self.0))?;
        create_private(&self.0, record.to_text().as_bytes())
    }

    pub(super) fn replace(&self, record: &Record) -> Result<(), RoomError> {
        create_private_folder(folder_of(&self.0))
            .and_then(|()| replace_private(&self.0, record.to_text().as_bytes()))
            .map_err(|source| RoomError::NotStored { path: self.0.clone(), source })
    }

    /// Returns whether there was such a file.
    pub(super) fn remove(&self) -> Result<bool, RoomError> {
        self.forget_machines();
        match fs::remove_file(&self.0) {
            Ok(()) => Ok(true),
            Err(error) if is_missing(&error) => Ok(false),
            Err(source) => Err(RoomError::NotStored { path: self.0.clone(), source }),
        }
    }

    fn machines_path(&self) -> Option<PathBuf> {
        self.is_remembered().then(|| self.0.with_file_name(MACHINES))
    }

    /// A damaged line is left out: the machine is listed again when it is met.
    pub(super) fn machines(&self) -> Machines {
        let text = self.machines_path().and_then(|path| read_text(&path).ok()).unwrap_or_default();
        let machines = text.lines().filter_map(|line| {
            let (id, name) = line.split_once(' ').filter(|(_, name)| is_node_name(name))?;
            Some((id.parse().ok()?, name.to_owned()))
        });
        machines.take(MAX_MACHINES).collect()
    }

    pub(super) fn save_machines(&self, machines: &Machines) {
        let Some(path) = self.machines_path() else { return };
        let text = String::from_iter(machines.iter().map(|(id, name)| format!("{id} {name}\n")));
        if let Err(error) = replace_private(&path, text.as_bytes()) {
            tracing::info!("{}: the room's machines are not listed: {error}", path.display());
        }
    }

    pub(super) fn forget_machines(&self) {
        if let Some(path) = self.machines_path() {
            // There is none until a member was met.
            let _ = fs::remove_file(path);
        }
    }

    fn error(&self, why: impl fmt::Display) -> RoomError {
        RoomError::Unreadable { path: self.0.clone(), why: why.to_string() }
    }
}

fn is_missing(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
}

fn read_text(path: &Path) -> io::Result<String> {
    // Opening a pipe would wait for its writer.
    let meta = fs::metadata(path)?;
    if !meta.is_file() {
        return Err(io::Error::other("it is no file"));
    }
    #[cfg(unix)]
    if std::os::unix::fs::MetadataExt::mode(&meta) & 0o077 != 0 {
        return Err(io::Error::other("others can read it, unless you `chmod 600` it"));
    }

    let mut text = String::new();
    fs::File::open(path)?.take(MAX_FILE).read_to_string(&mut text)?;
    Ok(text)
}

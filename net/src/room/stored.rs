//! Loads a room from its file, and follows what other processes write there.

use std::path::Path;

use super::code::Code;
use super::files::{RoomFile, is_removed};
use super::record::Record;
use super::{Exit, Room, RoomError};

impl Room {
    /// Takes up what another process has written to the room's file. It blocks.
    pub(crate) fn follow_file(&self) {
        let _on_disk = self.0.on_disk.lock();
        let Some(Some(file)) =
            self.read(|state| state.file.clone().filter(|_| state.exit.is_none()))
        else {
            return;
        };
        // A file that cannot be read now says nothing about the room.
        let Ok(text) = file.text() else { return };
        if self.read(|state| state.text == text) == Some(true) {
            return;
        }
        let Ok(stored) = text.as_deref().map(|text| file.parse(text)).transpose() else { return };

        self.change(|state| {
            state.text = text;
            match stored {
                Some(stored) if state.record.yields_to(&stored.code, &stored.former) => {
                    state.set_record(stored);
                }
                Some(stored) if stored.code == state.record.code && !stored.former.is_empty() => {
                    state.set_record(stored);
                }
                Some(stored)
                    if state.record.knows(stored.code.key())
                        || state.record.is_rival(&stored.former) => {}
                _ if state.is_given => state.file = None,
                Some(stored) if !state.has_members() => {
                    state.set_record(stored);
                    state.entered_at = state.revision;
                }
                _ => state.leave(Exit::Left),
            }
        });
    }
}

pub(super) fn load_given(
    folder: Option<&Path>,
    code: Code,
) -> Result<(Record, Option<RoomFile>), RoomError> {
    let key = code.key();
    let file = folder.map(|folder| RoomFile::of_key(folder, key));
    let stored = file.as_ref().map(RoomFile::read).transpose()?.flatten();
    let record = stored.unwrap_or_else(|| Record::new(code));
    if folder.is_some_and(|folder| is_removed(folder, record.code.key())) {
        return Err(RoomError::Removed);
    }
    Ok((record, file))
}

pub(super) fn load_remembered(
    folder: Option<&Path>,
) -> Result<(Record, Option<RoomFile>), RoomError> {
    let file = folder.map(RoomFile::remembered);
    if let Some(record) = file.as_ref().map(RoomFile::read).transpose()?.flatten() {
        match folder.filter(|folder| is_removed(folder, record.code.key())) {
            Some(folder) => RoomFile::remembered(folder).remove()?,
            None => return Ok((record, file)),
        };
    }

    let record = Record::new(Code::generate()?);
    let Some(file) = file else { return Ok((record, None)) };
    match file.create(&record) {
        Ok(()) => Ok((record, Some(file))),
        // Another process of this user may have been faster.
        Err(error) => match file.read() {
            Ok(Some(theirs)) => Ok((theirs, Some(file))),
            Ok(None) | Err(_) => {
                tracing::warn!(
                    "the room's code cannot be stored, so it lasts for one command: {error}"
                );
                Ok((record, None))
            }
        },
    }
}

pub(super) fn remember_in(folder: &Path, code: Code) -> Result<(), RoomError> {
    if code.is_for_guests() {
        return Err(RoomError::ForGuests);
    }

    // A damaged file is replaced.
    let file = RoomFile::remembered(folder);
    let (record, _) = load_given(Some(folder), code)?;
    if file.read().unwrap_or_default().is_none_or(|present| present.code != record.code) {
        file.replace(&record)?;
        file.forget_machines();
    }
    Ok(())
}

//! A removal replaces the room's code: on the machine that makes it, on those that stay, and on the removed one.

use super::code::Code;
use super::files::record_removal;
use super::record::{MAX_REMOVED, Record, Renewal};
use super::{Exit, Room, RoomError, State};
use crate::access::machine::MachineId;

impl Room {
    /// Gives the room a new code, which the nodes of this process hand to all their peers but the `removed` ones.
    /// The `present` machines have the old code, so they are members even if they were removed before.
    ///
    /// # Errors
    /// If the new code cannot be stored. The old one then stays.
    pub fn renew(&self, removed: &[MachineId], present: &[MachineId]) -> Result<(), RoomError> {
        self.open()?;
        let code = Code::generate()?;

        // A code that another member hands over meanwhile must not be overwritten by a rival of it.
        let _on_disk = self.0.on_disk.lock();
        let State { record, file, .. } = self.opened()?;
        let earlier = record.removed.iter().filter(|machine| !present.contains(machine));
        let removed = removed.iter().chain(earlier).copied().take(MAX_REMOVED).collect();
        let renewed = record.renewed(code, removed);
        if let Some(file) = &file {
            file.replace(&renewed)?;
        }
        self.change(|state| state.set_record(renewed));
        self.save_machines();
        Ok(())
    }

    pub(crate) fn renewal(&self) -> Option<Renewal> {
        self.read(|state| state.record.renewal())
    }

    /// Whether this is the present code.
    pub(crate) fn has_code(&self, code: &str) -> bool {
        self.read(|state| state.record.code.text() == code).unwrap_or(false)
    }

    /// Whether the code is known to have replaced another.
    pub(crate) fn has_former_codes(&self) -> bool {
        self.read(|state| !state.record.former.is_empty()).unwrap_or(false)
    }

    /// Takes a member's new code, if it replaces the present one. It blocks.
    ///
    /// A machine that had to type the new code learns here which ones it has replaced, and so keeps its runs.
    pub(crate) fn adopt(&self, Renewal { code, former, removed }: Renewal) {
        let Ok(code) = Code::new(&code) else { return };
        let _on_disk = self.0.on_disk.lock();
        let is_new = !self.has_code(code.text());
        let adopted = self.change(|state| {
            let own = &state.record;
            let record = if own.code == code && own.former.is_empty() {
                Record { former, ..own.clone() }
            } else if own.yields_to(&code, &former) {
                Record { code, former, removed: removed.into_iter().map(MachineId).collect() }
            } else {
                return None;
            };
            state.exit.is_none().then(|| state.set_record(record.clone()))?;
            state.file.clone().zip(Some(record))
        });
        let Some((file, record)) = adopted.flatten() else { return };

        let is_wanted = match file.read() {
            Ok(Some(stored)) => {
                stored.code == record.code || stored.yields_to(&record.code, &record.former)
            }
            // The user may have left the room a moment ago. A code that was given is stored nowhere.
            Ok(None) | Err(_) => !file.is_remembered() && is_new,
        };
        if is_wanted && let Err(error) = file.replace(&record) {
            tracing::warn!("the room's new code lasts only as long as this process: {error}");
        }
        self.save_machines();
    }

    /// Learns that a member has removed this machine. It blocks.
    ///
    /// Members that were off still have the old code, so the machine never uses it again. The room's file stays,
    /// because hosts that share it are about to write the new code there.
    pub(crate) fn be_removed(&self) {
        if let Some((folder, (key, _))) = self.0.folder.as_ref().zip(self.key())
            && let Err(error) = record_removal(folder, key)
        {
            tracing::warn!("this machine's removal cannot be recorded: {error}");
        }
        self.change(|state| state.leave(Exit::Removed));
    }
}

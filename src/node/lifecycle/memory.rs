//! Declines a run that does not fit this machine's memory. A failed allocation in mid-run would abort the process.

use crate::{data::memory::room, node::JoinError, spec::Spec, train::memory::needed_by_node};

/// `data_bytes` is the part of the data set that memory has yet to hold.
pub(crate) fn check_memory(spec: &Spec, data_bytes: u64) -> Result<(), JoinError> {
    let needed = needed_by_node(spec).saturating_add(data_bytes);
    match room() {
        Some(room) if room < needed => Err(JoinError::NoMemory { needed, room }),
        Some(_) | None => Ok(()),
    }
}

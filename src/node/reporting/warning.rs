//! The warning that a run is open to strangers.

use crate::{
    events::{Note, NoteKind, Topic},
    node::sharing::manifest,
    spec::Run,
};

const WITH_DATA: &str = "this run is open: anybody on this network can join it, and is given its data set; \
    --secret locks it (--placement federated keeps data where they are)";
const WITHOUT_DATA: &str =
    "this run is open: anybody on this network can join it; --secret locks it";

/// `None` if a secret or an allow list protects the run.
pub(crate) fn warning(run: &Run, is_open: bool) -> Option<Note> {
    is_open.then(|| {
        let (message, included) = if manifest(run).is_some() {
            (WITH_DATA, ", data included")
        } else {
            (WITHOUT_DATA, "")
        };
        Note::new(message).with_kind(NoteKind::Exposure).headline(
            Topic::Sharing,
            format!("with anybody on this network{included} (lock: --secret)"),
        )
    })
}

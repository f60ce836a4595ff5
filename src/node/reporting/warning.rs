//! The warning that a run is open to strangers.

use crate::{node::sharing::manifest, spec::Run};

/// `None` if a secret or an allow list protects the run.
pub(crate) fn warning(run: &Run, is_open: bool) -> Option<&'static str> {
    is_open.then(|| match manifest(run) {
        Some(_) => {
            "this run is open: anybody on this network can join it, and is given its data set; \
             --secret locks it (--placement federated keeps data where they are)"
        }
        None => "this run is open: anybody on this network can join it; --secret locks it",
    })
}

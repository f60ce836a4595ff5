//! The reasons for rejecting a handshake.

use std::error::Error;
use std::io;

use super::machine::MachineId;

/// Why a handshake was rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[non_exhaustive]
pub enum Rejection {
    /// The peer has a secret, and this node has none.
    #[error("it is locked; to meet it, give its secret with --secret")]
    Locked,
    /// The peer does not have this node's secret.
    #[error("it does not have the same secret as this node")]
    OtherSecret,
    /// The peer's machine is not on our allow list.
    #[error("its machine is not in the list of --allow here; to let it in, add {0}")]
    NotAllowed(MachineId),
    /// This machine is not on the peer's allow list.
    #[error("it does not allow this machine; to be let in, have {0} added to its list")]
    NotAllowedThere(MachineId),
    /// The peer uses another handshake version.
    #[error("it is another version of ffp2p; run the same build of the program on both")]
    OtherVersion,
    /// The peer dialed this locked node and aborted, for an unknown reason.
    #[error("it left during the handshake; its own output says why")]
    HungUp,
}

/// Searches an error's source chain for a rejection.
pub(crate) fn rejection_in(error: &io::Error) -> Option<Rejection> {
    let mut error: &(dyn Error + 'static) = error;
    loop {
        if let Some(reason) = error.downcast_ref() {
            return Some(*reason);
        }
        error = error.source()?;
    }
}

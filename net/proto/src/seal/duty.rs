//! A check that is to be done, and why.

use super::receipt::{Comparison, Scope};
use crate::NodeId;

/// Why work is recomputed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reason {
    /// Another check has found a difference.
    Dispute(Comparison),
    /// This peer wants to know: it has seen two results of a cell, or has drawn one of its own federated results.
    Own,
    /// It is the first result of this machine.
    First(NodeId),
    /// It is the latest result of this machine.
    Last(NodeId),
    Sample,
    /// This peer has nothing else to do.
    Idle,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Duty {
    pub(crate) reason: Reason,
    pub(crate) scope: Scope,
}

impl Duty {
    pub(crate) fn is_dispute(&self) -> bool {
        matches!(self.reason, Reason::Dispute(_))
    }

    /// The machine whose account it settles.
    pub(crate) fn maker(&self) -> Option<NodeId> {
        if let Reason::First(id) | Reason::Last(id) = self.reason { Some(id) } else { None }
    }
}

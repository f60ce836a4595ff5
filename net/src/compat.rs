//! Names of earlier versions. Programs that use them still compile; this package does not use them.

use std::time::Duration;

use crate::access::refusal::Rejection;
use crate::access::secret;
use crate::connection::remote_nodes;
use crate::connection::unreachable::UnreachablePeer;
use crate::wire::limits;

/// Time after which a node that has found nobody says so.
#[deprecated(note = "it may change with any version")]
pub const ALONE_AFTER: Duration = remote_nodes::ALONE_AFTER;

/// The largest encoded message to all peers, in bytes.
#[deprecated(note = "it may change with any version")]
pub const MAX_BROADCAST: usize = limits::MAX_BROADCAST;

/// The largest encoded message to one peer, in bytes.
#[deprecated(note = "it may change with any version")]
pub const MAX_MESSAGE: usize = limits::MAX_MESSAGE;

/// The shortest secret, in characters.
#[deprecated(note = "it may change with any version")]
pub const MIN_SECRET: usize = secret::MIN_SECRET;

/// The earlier name of [`Rejection`].
#[deprecated(note = "use `Rejection`")]
pub type KeptOut = Rejection;

/// The earlier name of [`UnreachablePeer`].
#[deprecated(note = "use `UnreachablePeer`")]
pub type Unreached = UnreachablePeer;

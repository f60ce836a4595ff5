//! A node: connects the state machine of `ffp2p-proto` to the network, the trainer and the store.
//!
//! A program begins with [`Lan`]. `driver` is the event loop, and `shell` routes between it and the components, which communicate
//! through bounded queues. Only the state machine assigns work.

mod blobs;
mod completion;
pub(crate) mod description;
mod driver;
mod error;
pub(crate) mod features;
pub(crate) mod invitation;
pub(crate) mod joining;
pub(crate) mod lifecycle;
mod peers;
mod persistence;
mod quick_fit;
mod reporting;
#[cfg(feature = "cli")]
pub(crate) mod room;
mod sharing;
mod shell;
pub(crate) mod sweep;
mod trainer;
mod types;

pub(crate) use blobs::BlobStore;
pub use driver::Node;
pub(crate) use error::MAX_MACHINES;
pub use error::NodeError;
pub use ffp2p_net::{Config as Network, Listen, Room};
pub use joining::{FoundRun, JoinError, Lan};
pub(crate) use peers::{
    announcement::Announcement,
    departure::{Departure, Dismissal, Finished, Fits, Move, OwnState},
};
pub(crate) use reporting::{Names, time_shares};
pub(crate) use sharing::Arrival;
pub(crate) use shell::input_of;
pub use types::{Control, Ending, Settings};
pub(crate) use types::{Fetched, Inputs, Launch};

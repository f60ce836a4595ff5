//! Why a run cannot be found, joined or exported.

use std::io;

use crate::{
    backbone::FeaturesError,
    cache::SharingError,
    data::DataError,
    env::Cancelled,
    model::ModelError,
    node::error::NodeError,
    store::{StoreError, kept::KeptError},
    text::megabytes,
    train::config::{InputError, SpecArgsError},
};

/// Why a run cannot be found, joined or exported. Messages name the flags of the program.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum JoinError {
    /// No run was found, or none of the given name.
    #[error("{0}")]
    NoRun(String),
    /// There are several runs, and none was named.
    #[error("{0}")]
    Several(String),
    /// The only nodes that answer are in another room.
    #[error("{}; {}", other_room(at), advice(*has_secret))]
    #[non_exhaustive]
    Locked {
        /// The addresses of the nodes.
        at: Vec<String>,
        /// Whether a secret was given in place of this machine's code.
        has_secret: bool,
    },
    /// The run's first machine is still reading its data.
    #[error("{0}")]
    Preparing(String),
    /// The run has no complete model yet.
    #[error("{0}")]
    Unfinished(String),
    /// A peer's spec or answer cannot be used.
    #[error("{0}")]
    Peer(String),
    /// A name, a file or a setting does not fit the run.
    #[error("{0}")]
    Input(String),
    /// The pretrained network is neither here, nor can it be had.
    #[error("the pretrained network is not on this machine, and {why}; {advice}")]
    #[non_exhaustive]
    NoBackbone {
        /// Why the network was not fetched.
        why: String,
        /// How to supply the network.
        advice: String,
    },
    /// The settings give no run.
    #[error(transparent)]
    Spec(#[from] SpecArgsError),
    /// The data set cannot be read.
    #[error(transparent)]
    Data(#[from] DataError),
    /// The features of photos cannot be computed.
    #[error(transparent)]
    Features(#[from] FeaturesError),
    /// The data set cannot be fetched.
    #[error(transparent)]
    Sharing(#[from] SharingError),
    /// A store cannot be used.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The node or its network failed.
    #[error(transparent)]
    Node(#[from] NodeError),
    /// The model cannot be assembled.
    #[error(transparent)]
    Model(#[from] ModelError),
    /// The system gave no threads for the network.
    #[error("no async runtime: {0}")]
    Runtime(#[source] io::Error),
    /// The run does not fit the memory that this process may use.
    #[error(
        "the run needs about {} of memory, and this machine has {} for it; raise the limit, or use smaller --layers",
        megabytes(*needed),
        megabytes(*room)
    )]
    #[non_exhaustive]
    NoMemory {
        /// The bytes that the run is estimated to need.
        needed: u64,
        /// The bytes that are left.
        room: u64,
    },
}

/// The addresses that a message names.
const MAX_NAMED: usize = 3;

/// Says that the nodes at these addresses lack this room's code.
pub(crate) fn other_room(at: &[String]) -> String {
    let named = at[..at.len().min(MAX_NAMED)].join(", ");
    match at.len() {
        1 => format!("the machine at {named} is in another room"),
        ..=MAX_NAMED => format!("the machines at {named} are in another room"),
        all => format!("the machines at {named} and {} more are in another room", all - MAX_NAMED),
    }
}

fn advice(has_secret: bool) -> &'static str {
    if has_secret {
        "its secret is not the one that was given"
    } else {
        "to join it, type `ffp2p room join` here, and enter the code or secret that `ffp2p room code` prints there"
    }
}

impl From<ffp2p_net::RoomError> for JoinError {
    fn from(error: ffp2p_net::RoomError) -> Self {
        Self::Input(error.to_string())
    }
}

impl JoinError {
    pub(crate) fn locked(network: &ffp2p_net::Config, at: &[String]) -> Self {
        Self::Locked { at: at.to_vec(), has_secret: network.room.is_given() }
    }

    /// Whether the job was cancelled. No fallback may accept such an error.
    pub(crate) fn is_cancelled(&self) -> bool {
        matches!(self, Self::Node(NodeError::Cancelled))
            || matches!(self, Self::Spec(error) if error.is_cancelled())
            || matches!(self, Self::Features(error) if error.is_cancelled())
            || matches!(self, Self::Data(error) if error.is_cancelled())
    }
}

impl From<KeptError> for JoinError {
    fn from(error: KeptError) -> Self {
        match error {
            KeptError::Invalid(text) => Self::Input(text),
            KeptError::Several(text) => Self::Several(text),
            KeptError::NoRun(text) => Self::NoRun(text),
            KeptError::Unfinished(text) => Self::Unfinished(text),
            KeptError::Store(error) => error.into(),
            KeptError::Model(error) => error.into(),
        }
    }
}

impl From<InputError> for JoinError {
    fn from(error: InputError) -> Self {
        match error {
            InputError::Wrong(text) => Self::Input(text),
            InputError::Model(error) => error.into(),
        }
    }
}

impl From<Cancelled> for JoinError {
    fn from(_: Cancelled) -> Self {
        NodeError::Cancelled.into()
    }
}

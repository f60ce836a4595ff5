//! A node's settings, control requests and outcome.

use std::path::PathBuf;

use ffp2p_proto::Hash;

use crate::{
    env::Env,
    store::{Disk, Durability},
    system::pool::Pool,
};

/// A node's local settings, other than those of the network.
#[derive(Debug)]
pub struct Settings {
    /// Training threads.
    pub threads: usize,
    /// Whether to train at low priority.
    pub nice: bool,
    /// The run's display name.
    pub name: Option<String>,
    /// Timers and limits of the state machine.
    pub config: ffp2p_proto::Config,
    /// File for the trained model.
    pub out: Option<PathBuf>,
    /// The store for saving and resuming; without one, everything stays in memory.
    pub disk: Option<Disk>,
    /// How to handle a store failure.
    pub durability: Durability,
}

impl Default for Settings {
    /// Uses all cores and no store, and exits once every peer has the model.
    fn default() -> Self {
        let config = ffp2p_proto::Config { exit_when_done: true, ..ffp2p_proto::Config::default() };
        Self {
            threads: Env::process().threads(),
            nice: false,
            name: None,
            config,
            out: None,
            disk: None,
            durability: Durability::None,
        }
    }
}

/// A request to a running node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Control {
    /// Leave cleanly. A second `Stop` exits at once.
    Stop,
    /// Leave cleanly, because the parent process has exited.
    Abandon,
    /// Stay connected, but take no work.
    Pause,
    /// Take work again.
    Resume,
}

/// How a node ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The run is complete; this is the model's hash.
    Done(Hash),
    /// The node was stopped before the run was complete.
    Interrupted,
}

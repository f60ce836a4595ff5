//! What a node starts with, the requests that it takes, and how it ends.

use std::{path::PathBuf, sync::Weak};

use bytes::Bytes;
use ffp2p_proto::{Checkpoint, Hash, Page};

use super::sharing::Arrival;
use crate::{
    env::Env,
    spec::{Run, Spec},
    store::{Disk, Durability},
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

/// What a node has of its run.
#[derive(Clone, Debug)]
pub(crate) enum Inputs {
    Whole(Box<Run>),
    /// The run is complete. The node gets, keeps and serves its model, and has no data.
    ModelOnly {
        spec: Box<Spec>,
        /// The numbers of training and test samples, by a peer's word.
        samples: Option<(u32, u32)>,
    },
}

impl Inputs {
    pub(crate) fn spec(&self) -> &Spec {
        match self {
            Self::Whole(run) => &run.spec,
            Self::ModelOnly { spec, .. } => spec,
        }
    }

    pub(crate) fn run(&self) -> Option<&Run> {
        if let Self::Whole(run) = self { Some(run) } else { None }
    }
}

impl From<Run> for Inputs {
    fn from(run: Run) -> Self {
        Self::Whole(Box::new(run))
    }
}

/// Work that a node is given at its start.
#[derive(Debug, Default)]
pub(crate) struct Fetched {
    pub(crate) checkpoints: Vec<(Checkpoint, Bytes)>,
    /// The ledger that covers them, if they have one.
    pub(crate) ledger: Option<Page>,
}

/// What a node starts with.
#[derive(Debug)]
pub(crate) struct Launch {
    pub(crate) inputs: Inputs,
    pub(crate) is_demonstration: bool,
    pub(crate) fetched: Fetched,
    /// The download of the run's photos, if that may still be going on.
    pub(crate) arrival: Weak<Arrival>,
}

impl From<Run> for Launch {
    fn from(run: Run) -> Self {
        Self {
            inputs: run.into(),
            is_demonstration: false,
            fetched: Fetched::default(),
            arrival: Weak::new(),
        }
    }
}

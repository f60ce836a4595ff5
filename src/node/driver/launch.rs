//! What a node starts with.

use std::sync::Weak;

use bytes::Bytes;
use ffp2p_proto::Checkpoint;

use crate::{
    node::sharing::Arrival,
    spec::{Run, Spec},
};

#[derive(Clone, Debug)]
pub(crate) enum Inputs {
    Whole(Box<Run>),
    /// The run is complete. The node gets, keeps and serves its model, and has no data.
    ModelOnly {
        spec: Box<Spec>,
        /// For training and testing, by a peer's word.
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

#[derive(Debug)]
pub(crate) struct Launch {
    pub(crate) inputs: Inputs,
    pub(crate) is_demonstration: bool,
    /// Checkpoints that were fetched from an archive.
    pub(crate) fetched: Vec<(Checkpoint, Bytes)>,
    /// The download of its photos, if that may still be going on.
    pub(crate) arrival: Weak<Arrival>,
}

impl From<Run> for Launch {
    fn from(run: Run) -> Self {
        Self {
            inputs: run.into(),
            is_demonstration: false,
            fetched: Vec::new(),
            arrival: Weak::new(),
        }
    }
}

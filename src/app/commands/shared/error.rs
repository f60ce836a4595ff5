//! Command errors and their exit codes.
//!
//! Rule: every message says what to do, and `docs/reference/CLI.md` lists every code.

use crate::{
    app::{
        dashboard::{DashboardError, home::PageError},
        view::{
            self,
            layout::{self, StatusLine},
        },
    },
    backbone::FeaturesError,
    cache::SharingError,
    data::DataError,
    events::reports::Report,
    model::ModelError,
    node::{JoinError, NodeError},
    project::ProjectError,
    store::{StoreError, kept::KeptError},
    train::{
        TrainError,
        config::{InputError, SpecArgsError},
    },
};

/// The reason why a command failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CommandError {
    /// The spec is wrong.
    #[error(transparent)]
    Spec(#[from] SpecArgsError),
    /// The data set is wrong.
    #[error(transparent)]
    Data(#[from] DataError),
    /// A backbone or the features of photos are unavailable.
    #[error(transparent)]
    Features(#[from] FeaturesError),
    /// A data set cannot be fetched.
    #[error(transparent)]
    Sharing(#[from] SharingError),
    /// The dashboard or the log failed.
    #[error(transparent)]
    Dashboard(#[from] DashboardError),
    /// A project cannot be read or changed.
    #[error(transparent)]
    Project(#[from] ProjectError),
    /// A flag is wrong.
    #[error("{0}")]
    Usage(String),
    /// The store cannot be used.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The node failed.
    #[error(transparent)]
    Node(#[from] NodeError),
    /// Training without a network failed or was stopped.
    #[error(transparent)]
    Train(#[from] TrainError),
    /// The model cannot be read, written or assembled.
    #[error(transparent)]
    Model(#[from] ModelError),
    /// There is nothing to export yet.
    #[error("{0}")]
    NothingYet(String),
    /// Something else failed.
    #[error("{0}")]
    Failed(String),
    /// As `Interrupted`, in a node whose output another process shows.
    #[error("")]
    Abandoned,
    /// The user stopped it before it was done.
    #[error("stopped before the run was complete")]
    Interrupted,
    /// The run's first machine is still reading its data.
    #[error("{0}; try again when its training has begun, or wait with `ffp2p export --wait`")]
    Preparing(String),
    /// The run is beyond this machine's means.
    #[error("{0}")]
    Declined(String),
}

impl CommandError {
    /// Prints it on standard error.
    #[doc(hidden)]
    pub fn report(&self) {
        let text = self.to_string();
        if view::are_messages_events() {
            view::line(&Report::Error { kind: self.kind(), message: text.clone() }.to_json());
            if view::failed_write().is_none() {
                return;
            }
        }

        let mut lines = Vec::new();
        // The run's own view has said where it stopped.
        let is_shown = self.exit_code() == Self::Interrupted.exit_code() && layout::is_terminal();
        if !is_shown {
            lines.push(StatusLine::error(&text));
            lines.extend(self.hint().map(StatusLine::hint));
        }
        if !text.is_empty() {
            view::report(&text, &lines);
        }
    }

    /// The `kind` of the event `error`.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the exit code sorts the others")]
    fn kind(&self) -> &'static str {
        match self {
            Self::Data(_) | Self::Spec(SpecArgsError::Data(_)) => "data",
            Self::Node(NodeError::Network(_)) | Self::Sharing(_) => "network",
            Self::Node(NodeError::Diverged(_)) | Self::Train(TrainError::Diverged(_)) => "diverged",
            _ => match self.exit_code() {
                2 => "usage",
                130 => "interrupted",
                _ => "other",
            },
        }
    }

    /// The command that helps with this kind of error.
    #[expect(clippy::wildcard_enum_match_arm, reason = "other messages say all there is to do")]
    fn hint(&self) -> Option<&'static str> {
        Some(match self {
            Self::Data(error) | Self::Spec(SpecArgsError::Data(error))
                if matches!(error, DataError::Unknown { .. } | DataError::Absent { .. }) =>
            {
                "name a folder of photos or a table; `ffp2p example` makes photos"
            }
            Self::Spec(_) | Self::Data(_) | Self::Usage(_) => {
                "add -h to see this command's flags and an example"
            }
            Self::NothingYet(_) | Self::Model(ModelError::Missing { .. }) => {
                "`ffp2p runs` lists the runs; `ffp2p doctor` checks the network"
            }
            Self::Node(NodeError::Network(_)) => "`ffp2p doctor` checks the network",
            Self::Project(_) => "`ffp2p projects` lists the projects",
            _ => return None,
        })
    }

    /// 2 for wrong usage or input, 3 for nothing to export yet, 130 when interrupted, 1 otherwise.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Project(ProjectError::Io { .. }) => 1,
            Self::Spec(_)
            | Self::Project(_)
            | Self::Data(_)
            | Self::Features(_)
            | Self::Usage(_)
            | Self::Store(_)
            | Self::Dashboard(_) => 2,
            Self::Model(ModelError::Missing { .. }) | Self::NothingYet(_) | Self::Preparing(_) => 3,
            Self::Interrupted | Self::Abandoned | Self::Train(TrainError::Interrupted) => 130,
            Self::Node(NodeError::Network(_)) => 2,
            Self::Sharing(SharingError::Unknown(_)) => 2,
            Self::Node(_)
            | Self::Sharing(_)
            | Self::Train(_)
            | Self::Model(_)
            | Self::Declined(_)
            | Self::Failed(_) => 1,
        }
    }
}

impl From<ffp2p_net::RoomError> for CommandError {
    fn from(error: ffp2p_net::RoomError) -> Self {
        JoinError::from(error).into()
    }
}

impl From<JoinError> for CommandError {
    fn from(error: JoinError) -> Self {
        match error {
            JoinError::NoRun(text) | JoinError::Unfinished(text) => Self::NothingYet(text),
            JoinError::Preparing(text) => Self::Preparing(text),
            JoinError::Several(_) | JoinError::Locked { .. } | JoinError::Input(_) => {
                Self::Usage(error.to_string())
            }
            JoinError::Features(FeaturesError::Shortage(_))
            | JoinError::Spec(SpecArgsError::Features(FeaturesError::Shortage(_)))
            | JoinError::Peer(_)
            | JoinError::NoBackbone { .. }
            | JoinError::Runtime(_) => Self::Failed(error.to_string()),
            JoinError::NoMemory { .. } => Self::Declined(error.to_string()),
            JoinError::Spec(error) => error.into(),
            JoinError::Data(error) => error.into(),
            JoinError::Features(error) => error.into(),
            JoinError::Sharing(error) => error.into(),
            JoinError::Store(error) => error.into(),
            JoinError::Node(error) => error.into(),
            JoinError::Model(error) => error.into(),
        }
    }
}

impl From<KeptError> for CommandError {
    fn from(error: KeptError) -> Self {
        JoinError::from(error).into()
    }
}

impl From<InputError> for CommandError {
    fn from(error: InputError) -> Self {
        JoinError::from(error).into()
    }
}

impl From<PageError> for CommandError {
    fn from(error: PageError) -> Self {
        match error {
            PageError::Usage(text) | PageError::Gone(text) => Self::Usage(text),
            PageError::Failed(text) => Self::Failed(text),
        }
    }
}

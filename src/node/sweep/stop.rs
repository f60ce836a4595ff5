//! How the training of a run ends without a model.

use crate::{node::JoinError, train::diverged::Diverged};

pub(super) enum Stop {
    Yielded,
    Diverged(Diverged),
    /// The checkpoints from which it went on have failed their check.
    WrongStart,
    /// This machine has failed its own check.
    Faulty,
    Failed(JoinError),
}

impl<E: Into<JoinError>> From<E> for Stop {
    fn from(error: E) -> Self {
        Self::Failed(error.into())
    }
}

impl Stop {
    pub(super) fn into_failure(self) -> Result<(), JoinError> {
        match self {
            Self::Failed(error) => Err(error),
            Self::Yielded | Self::Diverged(_) | Self::WrongStart | Self::Faulty => Ok(()),
        }
    }
}

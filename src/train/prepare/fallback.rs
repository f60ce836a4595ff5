//! Keeps a fallback from taking a cancellation for a failure.

use crate::{
    backbone::FeaturesError, data::DataError, env::Cancelled, train::config::SpecArgsError,
};

/// An error that may be a cancellation.
pub(crate) trait MayBeCancelled {
    fn is_cancelled(&self) -> bool;
}

impl MayBeCancelled for DataError {
    fn is_cancelled(&self) -> bool {
        Self::is_cancelled(self)
    }
}

impl MayBeCancelled for FeaturesError {
    fn is_cancelled(&self) -> bool {
        Self::is_cancelled(self)
    }
}

impl MayBeCancelled for SpecArgsError {
    fn is_cancelled(&self) -> bool {
        Self::is_cancelled(self)
    }
}

pub(crate) trait UnlessCancelled: Sized {
    /// For an attempt whose every other error has a fallback: after `?`, the result is no cancellation.
    fn unless_cancelled(self) -> Result<Self, Cancelled>;
}

impl<T, E: MayBeCancelled> UnlessCancelled for Result<T, E> {
    fn unless_cancelled(self) -> Result<Self, Cancelled> {
        match self {
            Err(error) if error.is_cancelled() => Err(Cancelled),
            result => Ok(result),
        }
    }
}

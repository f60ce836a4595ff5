//! Ends long work early.

use std::{io, path::PathBuf};

use crate::error::DataError;

/// The work has ended early, because its job was cancelled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the job was cancelled")]
pub struct Cancelled;

/// A progress callback that can end the work. It gets the items that are done, and their total.
pub type TryWatch<'a> = dyn FnMut(usize, usize) -> Result<(), Cancelled> + 'a;

/// `DataError` is released and exhaustive, so a cancellation travels inside one of its variants.
impl From<Cancelled> for DataError {
    fn from(cancelled: Cancelled) -> Self {
        Self::Unreadable { file: PathBuf::new(), source: io::Error::other(cancelled) }
    }
}

impl DataError {
    /// Whether it was made from [`Cancelled`]. No fallback may accept such an error.
    #[doc(hidden)]
    #[must_use]
    pub fn is_cancelled(&self) -> bool {
        let Self::Unreadable { source, .. } = self else { return false };
        source.get_ref().is_some_and(|inner| inner.is::<Cancelled>())
    }
}

//! The causes of a failed dial that lead to advice. They come from the kind of an error, whose text depends on the
//! system and its language.

use std::error::Error;
use std::io;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum DialFailure {
    #[error("connection refused")]
    Refused,
    #[error("timed out")]
    TimedOut,
    #[error("network is unreachable")]
    NoRoute,
    /// It was not dialed yet, or the dial or the greeting is still under way.
    #[error("no answer yet")]
    Pending,
}

impl DialFailure {
    const ALL: [Self; 4] = [Self::Refused, Self::TimedOut, Self::NoRoute, Self::Pending];

    fn kind(self) -> io::ErrorKind {
        match self {
            Self::Refused => io::ErrorKind::ConnectionRefused,
            Self::TimedOut => io::ErrorKind::TimedOut,
            Self::NoRoute => io::ErrorKind::NetworkUnreachable,
            Self::Pending => io::ErrorKind::WouldBlock,
        }
    }

    pub(crate) fn from_error(error: &(dyn Error + 'static)) -> Option<Self> {
        let kind = error.downcast_ref::<io::Error>()?.kind();
        Self::ALL.into_iter().find(|failure| failure.kind() == kind)
    }

    /// The inverse of `Display`. The released reports keep a failure as a string.
    pub(crate) fn from_report(why: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|failure| failure.to_string() == why)
    }
}

/// libp2p's wrappers hide the type of an error, but pass on its source.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Wrapped(#[source] io::Error);

/// An error whose kind can still be found at the end of its sources, however it is wrapped.
pub(crate) fn as_source(error: io::Error) -> io::Error {
    io::Error::new(error.kind(), Wrapped(error))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::unreached;

    #[test]
    fn the_kind_decides_whatever_the_language() {
        for failure in DialFailure::ALL {
            let localized = io::Error::new(failure.kind(), "Verbindung fehlgeschlagen");
            let why = unreached(&io::Error::other(as_source(localized)));
            assert_eq!(DialFailure::from_report(&why), Some(failure));
        }
        assert_eq!(DialFailure::from_report("its certificate was refused"), None);
    }
}

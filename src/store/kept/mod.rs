//! The runs that stores keep, as a user finds, lists and exports them.

mod error;

pub(crate) use error::KeptError;

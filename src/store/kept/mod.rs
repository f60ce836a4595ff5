//! The runs that stores keep, as a user finds, lists and exports them.

pub(crate) mod assembly;
pub(crate) mod catalogue;
pub(crate) mod choice;
pub(crate) mod helped;
pub(crate) mod listing;
pub(crate) mod opening;
pub(crate) mod requests;
pub(crate) mod summary;

pub(crate) use choice::KeptError;

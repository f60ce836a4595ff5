//! The server of this machine's page, where projects are made, trained and tried. The page is in `page/home`.
//!
//! Rule: the page has no logic of its own. It calls [`crate::project`], and trains in a process of its own.

pub(crate) mod access;
mod actions;
mod answers;
mod error;
mod listing;
pub(crate) mod routes;
pub(crate) mod session;
mod sharing;
pub(crate) mod together;
mod training;
mod uploads;

pub(crate) use error::PageError;
pub(crate) use session::Host;

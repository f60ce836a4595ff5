//! The server of this machine's page, where projects are made, trained and tried. The page is in `page/home`.
//!
//! Rule: the page has no logic of its own. It calls [`crate::project`], and trains in a process of its own.

mod error;
mod host;

pub(crate) use error::PageError;
pub(crate) use host::Host;

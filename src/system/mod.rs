//! What the library asks of the operating system: threads, the user's folders, valid file names and the machine's name.

pub(crate) mod activity;
#[cfg(feature = "net")]
pub(crate) mod clock;
pub(crate) mod control;
#[cfg(feature = "net")]
pub(crate) mod entropy;
pub(crate) mod file_names;
pub(crate) mod folders;
#[cfg(feature = "net")]
pub(crate) mod naming;
pub mod pool;

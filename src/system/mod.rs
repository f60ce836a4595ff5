//! What the library asks of the operating system: threads, the user's folders and the machine's name.

pub(crate) mod folders;
#[cfg(feature = "net")]
pub(crate) mod naming;
pub mod pool;

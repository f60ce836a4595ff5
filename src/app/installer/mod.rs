//! Hands this program to other machines, by lines that their users paste.

mod lines;
pub(crate) mod programs;
pub(crate) mod server;

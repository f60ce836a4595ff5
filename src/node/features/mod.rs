//! Machines that wait for a run compute the features of its photos, if the machine that owns them allows it.
//!
//! They meet at the run's announcement. Each side posts its state and polls the other's, and pulls blobs by hash.

mod bulletins;
mod helper;
mod owner;
mod pieces;
mod speed_test;

pub(crate) use helper::help;
pub(crate) use owner::PhotoOwner;

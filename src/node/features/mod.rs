//! Machines that wait for a run compute the features of its photos, or a model's answers, if the machine that owns them allows it.
//!
//! They meet at the run's announcement. Each side posts its state and polls the other's, and pulls blobs by hash.

mod bulletins;
mod helper;
mod model;
mod owner;
mod pieces;
mod worker;

pub(crate) use helper::help;
pub(crate) use model::ServedModel;
pub(crate) use owner::PhotoOwner;

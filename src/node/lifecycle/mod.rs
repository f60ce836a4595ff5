//! A machine before, between and after runs. `proto::phases` decides, and `follower` carries that out.

pub(crate) mod archive;
pub(crate) mod bookkeeper;
pub(crate) mod exporting;
pub(crate) mod follower;
pub(crate) mod lookout;
pub(crate) mod memory;
pub(crate) mod offers;
pub(crate) mod overview;
mod sightings;
pub(crate) mod stopping;
pub(crate) mod waiting;

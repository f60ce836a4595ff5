//! A machine before, between and after runs. `proto::phases` decides, and `follower` carries that out.

pub(crate) mod archive;
pub(crate) mod follower;
pub(crate) mod lookout;
pub(crate) mod memory;
pub(crate) mod stopping;

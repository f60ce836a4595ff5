//! The network between machines: weather, cables, links, and the bytes that pass.

pub(crate) mod bluffs;
pub(crate) mod byzantine;
pub(crate) mod cables;
pub(crate) mod links;
pub(crate) mod transport;

//! The readers of data sets in files.

pub(crate) mod cifar10;
pub(crate) mod csv;
pub(crate) mod folder;
mod gunzip;
mod idx;
pub(crate) mod mnist;
pub(crate) mod npz;

//! Shares data sets between peers, so that a new machine needs only the program.
//!
//! A set's id is the hash of its manifest, which lists the hashes of its pieces. Both are fetched
//! as ordinary blobs and cached.
//!
//! Rule: private data is never served. A fetched set is used only when it is complete and verified.

mod fetch_log;
mod fetching;
mod model_file;
mod pieces;
mod serving;
mod weights;

pub(crate) use fetch_log::{FetchLog, Fetched};
pub(crate) use fetching::{Wanted, fetch};
pub(crate) use model_file::fetch_model;
pub(crate) use serving::{Demand, Serving, manifest};
pub(crate) use weights::{ServedWeights, fetch_weights};

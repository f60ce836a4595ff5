//! Hands large files from peer to peer, so that a new machine needs only the program.
//!
//! `download` serves data sets, pretrained networks and models alike. They differ only in the index that verifies their
//! pieces: a set's manifest, or BLAKE3's own tree.
//!
//! Rule: private data is never served. No fetched byte is used before it is verified.

mod arrival;
mod download;
mod fetch_log;
mod fetching;
mod incoming;
mod manifest_pages;
mod model_file;
mod progress;
mod queue;
mod serving;
mod spool;
mod visit;
mod weights;

pub(crate) use arrival::Arrival;
pub(crate) use fetch_log::{FetchLog, Fetched};
pub(crate) use fetching::{fetch_set, prefetch_set};
pub(crate) use model_file::{download_model, fetch_model, fetch_to_memory};
pub(crate) use progress::Patience;
pub(crate) use queue::Downloads;
pub(crate) use serving::{Demand, ServedSet, Serving, manifest};
pub(crate) use spool::Spool;
pub(crate) use visit::Visit;
pub(crate) use weights::{ServedWeights, fetch_network, fetch_weights};

//! Traffic between connected peers: requests in both directions, broadcasts and blobs.

pub(crate) mod blob_fetching;
pub(crate) mod blob_serving;
pub(crate) mod broadcasts;
pub(crate) mod inbound;
pub(crate) mod outbound;
pub(crate) mod piece_index;
pub(crate) mod presence_sender;
pub(crate) mod run_requests;

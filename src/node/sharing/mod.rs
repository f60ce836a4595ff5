//! Hands large files from peer to peer, so that a new machine needs only the program.
//!
//! `download` serves data sets, pretrained networks and models alike. They differ only in the index that verifies their
//! pieces: a set's manifest, or BLAKE3's own tree.
//!
//! Rule: private data is never served. No fetched byte is used before it is verified.

mod arrival;
mod download;
mod fetching;
mod incoming;
mod model_file;
mod progress;
mod serving;
mod spool;
mod weights;

use bytes::Bytes;
use ffp2p_net::FetchError;
use ffp2p_proto::{BlobRef, Hash};

use crate::data::manifest::MAX_MANIFEST;

pub(crate) use arrival::Arrival;
pub(crate) use download::Visit;
pub(crate) use fetching::{fetch_set, prefetch_set};
pub(crate) use model_file::{Downloads, download_model, fetch_model, fetch_to_memory};
pub(crate) use progress::Patience;
pub(crate) use serving::{Demand, FetchLog, Fetched, ServedSet, Serving, manifest};
pub(crate) use spool::Spool;
pub(crate) use weights::{ServedWeights, fetch_network, fetch_weights};

const MANIFEST_PAGE: usize = 128 << 10;

/// The manifest of a large set travels in pages. A set's id has no size, so a request names the offset in its place.
fn manifest_page(manifest: &Bytes, asked: BlobRef) -> Bytes {
    let start = asked.size.min(manifest.len() as u64) as usize;
    manifest.slice(start..manifest.len().min(start + MANIFEST_PAGE))
}

/// The pages up to the first short one, unverified.
async fn fetch_manifest_pages<F: Future<Output = Result<Bytes, FetchError>>>(
    hash: Hash,
    ask: impl Fn(BlobRef) -> F,
) -> Result<Bytes, FetchError> {
    let mut manifest = Vec::new();
    while manifest.len() <= MAX_MANIFEST {
        let page = ask(BlobRef { hash, size: manifest.len() as u64 }).await?;
        manifest.extend_from_slice(&page);
        if page.len() < MANIFEST_PAGE {
            return Ok(manifest.into());
        }
    }
    Err(FetchError::WrongBytes)
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    #[tokio::test]
    async fn pages_make_the_whole_unless_it_is_too_long() {
        for len in [1, MANIFEST_PAGE, 2 * MANIFEST_PAGE + 1, MAX_MANIFEST + MANIFEST_PAGE] {
            let whole = Bytes::from(b"seven b".repeat(len.div_ceil(7))).slice(..len);
            let fetched = fetch_manifest_pages(Hash::of(&[]), |asked| {
                ready(Ok(manifest_page(&whole, asked)))
            })
            .await;
            assert!(fetched.ok() == (len <= MAX_MANIFEST).then_some(whole), "{len}");
        }
    }
}

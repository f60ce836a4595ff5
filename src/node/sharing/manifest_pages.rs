//! The manifest of a large set travels in pages. A set's id has no size, so a request names the offset in its place.

use bytes::Bytes;
use ffp2p_net::FetchError;
use ffp2p_proto::{BlobRef, Hash};

use crate::data::manifest::MAX_MANIFEST;

const PAGE: usize = 128 << 10;

pub(super) fn page(manifest: &Bytes, asked: BlobRef) -> Bytes {
    let start = asked.size.min(manifest.len() as u64) as usize;
    manifest.slice(start..manifest.len().min(start + PAGE))
}

/// The pages up to the first short one, unverified.
pub(super) async fn fetch<F: Future<Output = Result<Bytes, FetchError>>>(
    hash: Hash,
    ask: impl Fn(BlobRef) -> F,
) -> Result<Bytes, FetchError> {
    let mut manifest = Vec::new();
    while manifest.len() <= MAX_MANIFEST {
        let page = ask(BlobRef { hash, size: manifest.len() as u64 }).await?;
        manifest.extend_from_slice(&page);
        if page.len() < PAGE {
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
        for len in [1, PAGE, 2 * PAGE + 1, MAX_MANIFEST + PAGE] {
            let whole = Bytes::from(b"seven b".repeat(len.div_ceil(7))).slice(..len);
            let fetched = fetch(Hash::of(&[]), |asked| ready(Ok(page(&whole, asked)))).await;
            assert!(fetched.ok() == (len <= MAX_MANIFEST).then_some(whole), "{len}");
        }
    }
}

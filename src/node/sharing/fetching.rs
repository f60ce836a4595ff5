//! Fetches a data set from the peers of its run. Its manifest is the index of its pieces.

use std::ops::ControlFlow;

use ffp2p_net::{Config, RunInfo};
use ffp2p_proto::{Hash, transfer};

use super::{
    download::Download,
    progress::{Patience, Progress},
    spool::Spool,
    visit::Visit,
};
use crate::{
    cache::{
        SharingError,
        sets::{Cache, Partial, assemble_in_memory, hash_in},
    },
    data::{
        Data, kind_of,
        manifest::{Manifest, PIECE},
    },
    events::EventSink,
};

const _: () = assert!(PIECE as u64 == transfer::PIECE);

/// The set from the cache, or else from peers, for which it waits without limit.
pub(crate) async fn fetch_set(
    id: &str,
    run: RunInfo,
    network: &Config,
    sink: &mut dyn EventSink,
) -> Result<Data, SharingError> {
    let malformed = || SharingError::Malformed(id.to_owned());
    let hash = hash_in(id).ok_or_else(malformed)?;
    let spool = match Spool::open(id, || Cache::of_user().ok()?.open(id), sink).await {
        ControlFlow::Break(data) => return Ok(data),
        ControlFlow::Continue(spool) => spool,
    };
    let visit = Visit::start(network, Some(run)).await?;
    let mut download =
        Download::new(&visit, hash, Progress::new(kind_of(id), Patience::Endless, sink));
    let manifest =
        download.index(0, |bytes| (Hash::of(bytes) == hash).then(|| Manifest::read(bytes)));
    let manifest = manifest.await?.ok_or_else(malformed)?;
    let hashes: Vec<Hash> = manifest.hashes().map(Hash).collect();
    let verifies = |number: usize, piece: &[u8]| hashes.get(number) == Some(&Hash::of(piece));
    let spool = download.pieces(spool, manifest.content_len() as u64, &verifies).await;
    visit.end().await;
    match spool? {
        Spool::Disk { file, path } => Partial::from_download(id, &path, file, manifest).finish(),
        Spool::Memory(content) => {
            let data =
                assemble_in_memory(id, &manifest, &content[..]).map_err(SharingError::NoRoom)?;
            data.filter(|data| data.id() == id).ok_or_else(malformed)
        }
    }
}

//! Fetches a data set from the peers of its run. Its manifest is the index of its pieces.

use std::{ops::ControlFlow, sync::Arc};

use ffp2p_net::{Config, RunInfo};
use ffp2p_proto::{Hash, transfer};

use super::{
    download::{Download, Visit},
    incoming::Incoming,
    progress::{Patience, Progress},
    spool::Spool,
};
use crate::{
    cache::{
        SharingError,
        sets::{Cache, Partial, hash_in, verified},
    },
    data::{
        Data, SampleStore, kind_of,
        manifest::{Manifest, PIECE},
    },
    env::Env,
    events::{Event, EventSink},
};

const _: () = assert!(PIECE as u64 == transfer::PIECE);

/// The set from the cache, or else from peers, for which it waits without limit.
pub(crate) async fn fetch_set(
    env: &Env,
    id: &str,
    run: RunInfo,
    network: &Config,
    sink: &mut dyn EventSink,
) -> Result<Data, SharingError> {
    fetch_set_into(env, Arc::default(), id, run, network, sink).await
}

/// Fetches a set as [`fetch_set`] does, and lets others read the unfinished file from `incoming`.
pub(super) async fn fetch_set_into(
    env: &Env,
    incoming: Arc<Incoming>,
    id: &str,
    run: RunInfo,
    network: &Config,
    sink: &mut dyn EventSink,
) -> Result<Data, SharingError> {
    hash_in(id).ok_or_else(|| malformed(id))?;
    let spool = match open_spool(env, id, sink).await {
        ControlFlow::Break(data) => return Ok(data),
        ControlFlow::Continue(spool) => spool,
    };

    let visit = Visit::start_with(env, network, run, incoming).await?;
    let (spool, manifest) = download_set(visit, id, spool, u64::MAX, sink).await?;

    match spool {
        Spool::Disk { file, path } => {
            // Verifying a large set takes long, and a node may be running already.
            let partial = Partial::from_download(id, &path, file, manifest);
            tokio::task::spawn_blocking(|| partial.finish())
                .await
                .map_err(|_| SharingError::Stopped)?
        }
        Spool::Memory(content) => {
            let data = verified(id, manifest, SampleStore::from_bytes(content))
                .map_err(SharingError::NoRoom)?;
            data.ok_or_else(|| malformed(id))
        }
    }
}

/// Fetches the set of a run that has not begun. It stays an unfinished download, which [`fetch_set`] completes. So the
/// bound on those also removes it if the run never begins. A set of more than `space` bytes is not fetched.
pub(crate) async fn prefetch_set(env: &Env, id: &str, space: u64, run: RunInfo, network: &Config) {
    let sink = &mut |_: &Event| ();
    let ControlFlow::Continue(spool @ Spool::Disk { .. }) = open_spool(env, id, sink).await else {
        return;
    };

    let download = async {
        download_set(Visit::start(env, network, run).await?, id, spool, space, sink).await
    };
    if let Err(error) = download.await {
        tracing::debug!(%error, "a set is not fetched in advance");
    }
}

fn malformed(id: &str) -> SharingError {
    SharingError::Malformed(id.to_owned())
}

async fn open_spool(env: &Env, id: &str, sink: &mut dyn EventSink) -> ControlFlow<Data, Spool> {
    Spool::open(env, id, || Cache::of(env).ok()?.open(id), sink).await
}

async fn download_set(
    visit: Visit,
    id: &str,
    spool: Spool,
    space: u64,
    sink: &mut dyn EventSink,
) -> Result<(Spool, Manifest), SharingError> {
    let hash = hash_in(id).ok_or_else(|| malformed(id))?;
    let mut download =
        Download::new(&visit, hash, Progress::new(kind_of(id), Patience::Endless, sink));
    let manifest =
        download.index(0, |bytes| (Hash::of(bytes) == hash).then(|| Manifest::read(bytes)));
    let manifest = manifest.await?.ok_or_else(|| malformed(id))?;

    let hashes: Vec<Hash> = manifest.hashes().map(Hash).collect();
    let verifies = |number: usize, piece: &[u8]| hashes.get(number) == Some(&Hash::of(piece));
    let len = manifest.content_len();
    if len > space {
        return Err(SharingError::NoRoom(std::io::ErrorKind::QuotaExceeded.into()));
    }

    let spool = download.pieces(spool, len, Some(&manifest), &verifies).await;
    visit.end().await;
    Ok((spool?, manifest))
}

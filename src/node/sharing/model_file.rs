//! Fetches a file that is named by its own hash: a pretrained network, a model or a final checkpoint.

use std::ops::ControlFlow;

use bytes::Bytes;
use ffp2p_net::{Config, PieceIndex, RunInfo};
use ffp2p_proto::BlobRef;

use super::{
    download::Download,
    progress::{Patience, Progress},
    spool::Spool,
    visit::Visit,
};
use crate::{
    cache::{
        SharingError,
        models::{keep_in_memory, keep_model, kept_model},
        sets::MODEL_KIND,
    },
    env::Env,
    events::{EventSink, notes::note},
};

/// The file from the peers of a run. It is cached, in memory if need be.
pub(crate) async fn fetch_model(
    env: &Env,
    run: RunInfo,
    blob: BlobRef,
    network: &Config,
    patience: Patience,
    sink: &mut dyn EventSink,
) -> Result<Bytes, SharingError> {
    if let Some(file) = kept_model(env, blob) {
        return Ok(file);
    }
    let visit = Visit::start(env, network, run).await?;
    let keep = |file: &Bytes, sink: &mut dyn EventSink| {
        if let Err(error) = keep_model(env, blob, file) {
            note(
                sink,
                format!(
                    "the fetched model stays in memory, because the disk cannot take it: {error}"
                ),
            );
            keep_in_memory(env, blob.hash, file.clone());
        }
    };
    let fetched = download(env, &visit, blob, patience, keep, sink).await;
    visit.end().await;
    fetched
}

/// Downloads a file, and leaves nothing in the cache unless it is interrupted.
pub(crate) async fn download_model(
    env: &Env,
    visit: &Visit,
    blob: BlobRef,
    patience: Patience,
    sink: &mut dyn EventSink,
) -> Result<Bytes, SharingError> {
    download(env, visit, blob, patience, |_, _| {}, sink).await
}

/// Fetches a file without writing any part of it to the disk.
pub(crate) async fn fetch_to_memory(
    env: &Env,
    run: RunInfo,
    blob: BlobRef,
    network: &Config,
    sink: &mut dyn EventSink,
) -> Result<Bytes, SharingError> {
    let visit = Visit::start(env, network, run).await?;
    let spool = Spool::Memory(Vec::new());
    let fetched = download_into(spool, &visit, blob, Patience::WhileOffered, |_, _| {}, sink).await;
    visit.end().await;
    fetched
}

/// `keep` gets the file before its pieces are removed, so that neither a restart nor a waiting node fetches it again.
async fn download(
    env: &Env,
    visit: &Visit,
    blob: BlobRef,
    patience: Patience,
    keep: impl FnOnce(&Bytes, &mut dyn EventSink),
    sink: &mut dyn EventSink,
) -> Result<Bytes, SharingError> {
    let id = format!("{MODEL_KIND}:{}", blob.hash);
    match Spool::open(env, &id, || kept_model(env, blob), sink).await {
        ControlFlow::Break(file) => Ok(file),
        ControlFlow::Continue(spool) => {
            download_into(spool, visit, blob, patience, keep, sink).await
        }
    }
}

async fn download_into(
    spool: Spool,
    visit: &Visit,
    blob: BlobRef,
    patience: Patience,
    keep: impl FnOnce(&Bytes, &mut dyn EventSink),
    sink: &mut dyn EventSink,
) -> Result<Bytes, SharingError> {
    let mut download = Download::new(visit, blob.hash, Progress::new(MODEL_KIND, patience, sink));
    let index = download.index(blob.size, |bytes| PieceIndex::from_bytes(blob, bytes)).await?;
    let verifies = |number: usize, piece: &[u8]| index.verifies(number, piece);
    let mut spool = download.pieces(spool, blob.size, None, &verifies).await?;
    let file = spool.read(0, blob.size).map_err(SharingError::NoRoom)?.into();
    keep(&file, sink);
    spool.discard();
    Ok(file)
}

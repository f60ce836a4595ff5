//! Fetches a file that is named by its own hash: a pretrained network, a model or a final checkpoint.

use std::{collections::VecDeque, ops::ControlFlow};

use bytes::Bytes;
use ffp2p_net::{Config, Event as NetEvent, FetchError, PieceIndex, RunInfo};
use ffp2p_proto::{BlobRef, MAX_SHARDS, NodeId};
use tokio::{sync::mpsc, task::JoinSet};

use super::{
    download::{Download, Visit},
    progress::{Patience, Progress},
    spool::Spool,
};
use crate::{
    cache::{
        SharingError,
        models::{keep_in_memory, keep_model, kept_model},
        sets::MODEL_KIND,
    },
    env::Env,
    events::{Event, EventSink, notes::note},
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

const MAX_REPORTS: usize = 16;

/// Downloads the large checkpoints of an observer in the background, one after another.
#[derive(Debug)]
pub(crate) struct Downloads {
    env: Env,
    visit: Visit,
    /// The blobs, each with the peer that the state machine has named. The first is under way.
    queue: VecDeque<(BlobRef, NodeId)>,
    task: JoinSet<Result<Bytes, SharingError>>,
    reporter: mpsc::Sender<Event>,
    reports: mpsc::Receiver<Event>,
}

impl Downloads {
    pub(crate) fn new(env: &Env, visit: Visit) -> Self {
        let (reporter, reports) = mpsc::channel(MAX_REPORTS);
        Self {
            env: env.clone(),
            visit,
            queue: VecDeque::new(),
            task: JoinSet::new(),
            reporter,
            reports,
        }
    }

    pub(crate) fn add(&mut self, blob: BlobRef, from: NodeId) {
        match self.queue.iter().position(|(queued, _)| *queued == blob) {
            Some(at) => self.queue[at] = (blob, from),
            None if self.queue.len() < MAX_SHARDS => self.queue.push_back((blob, from)),
            None => self.visit.net().fetch(blob, from),
        }
    }

    /// The outcome of the next download, as the network reports that of a fetch.
    pub(crate) async fn next(&mut self) -> Option<NetEvent> {
        let (blob, from) = *self.queue.front()?;
        if self.task.is_empty() {
            let visit = self.visit.clone();
            let reporter = self.reporter.clone();
            let mut sink = move |event: &Event| drop(reporter.try_send(event.clone()));
            let env = self.env.clone();
            // A further attempt resumes where this one gives up.
            self.task.spawn(async move {
                download_model(&env, &visit, blob, Patience::Short, &mut sink).await
            });
        }
        let outcome = self.task.join_next().await?;
        self.queue.pop_front();
        Some(match outcome {
            Ok(Ok(bytes)) => NetEvent::Fetched { blob, bytes },
            Ok(Err(_)) | Err(_) => {
                NetEvent::FetchFailed { hash: blob.hash, from, reason: FetchError::NotFound }
            }
        })
    }

    /// Passes on the events so far. Returns whether they show progress.
    pub(crate) fn report(&mut self, sink: &mut dyn EventSink) -> bool {
        let mut has_progress = false;
        while let Ok(event) = self.reports.try_recv() {
            has_progress |= matches!(event, Event::Fetching { .. });
            sink.on_event(&event);
        }
        has_progress
    }
}

//! Downloads the large checkpoints of an observer in the background, one after another.

use std::collections::VecDeque;

use bytes::Bytes;
use ffp2p_net::{Event as NetEvent, FetchError};
use ffp2p_proto::{BlobRef, MAX_SHARDS, NodeId};
use tokio::{sync::mpsc, task::JoinSet};

use super::{model_file::download_model, progress::Patience, visit::Visit};
use crate::{
    cache::SharingError,
    env::Env,
    events::{Event, EventSink},
};

const MAX_REPORTS: usize = 16;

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

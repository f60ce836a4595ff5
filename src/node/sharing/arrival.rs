//! The photos of a tuning, which a helper trains on while they are downloaded. Those of its next task come first,
//! and only a few keepers fetch the rest.
//!
//! Rule: a reader gets only verified bytes. It waits for them until the download fails or is dropped.

use std::{
    ops::Range,
    panic::RefUnwindSafe,
    sync::{Arc, OnceLock, atomic::Ordering::Relaxed},
    thread,
    time::Duration,
};

use bytes::Bytes;
use ffp2p_net::{BlobSource, Config, RunInfo};
use ffp2p_proto::transfer::{PIECE, Schedule};
use parking_lot::Mutex;
use tokio::{
    sync::mpsc,
    task::{JoinSet, spawn_blocking},
    time::Instant,
};

use super::{fetching::fetch_set_into, incoming::Incoming};
use crate::{
    cache::SharingError,
    data::{ArrivingContent, Data, SampleKind, kind_of, manifest::Manifest},
    env::Env,
    events::{Event, EventSink, Note, notes::note},
};

/// A download that ends within this time is simply waited for.
const PATIENCE: Duration = Duration::from_secs(3);
/// Once the run is trained, its holders may leave for good. A reader then waits only this long for one. After a cut
/// network, the download finds its peers by itself, which may take a pause of mDNS, a retry and a request's timeout.
const LATE_PATIENCE: Duration = Duration::from_secs(40);
const POLL: Duration = Duration::from_millis(20);
const MAX_EVENTS: usize = 64;

#[derive(Debug, Default)]
struct Content {
    incoming: Arc<Incoming>,
    /// The whole set, or why there is none.
    outcome: OnceLock<Result<Data, String>>,
    /// When this machine learnt that every chapter is done.
    trained_at: Mutex<Option<Instant>>,
}

// A panic cannot make unverified bytes readable.
impl RefUnwindSafe for Content {}

/// The offset and the length of each part of a range that lies in one piece.
fn by_piece(Range { start, end }: Range<u64>) -> impl Iterator<Item = (u64, u64)> {
    (start / PIECE..end.div_ceil(PIECE)).map(move |piece| {
        let offset = start.max(piece * PIECE);
        (offset, end.min((piece + 1) * PIECE) - offset)
    })
}

impl Content {
    fn try_read(&self, offset: u64, len: u64) -> Result<Option<Vec<u8>>, String> {
        if let Some(outcome) = self.outcome.get() {
            let data = outcome.as_ref()?;
            let bytes =
                data.piece((offset / PIECE) as usize, (offset % PIECE) as usize, len as usize);
            return bytes.map(Some).ok_or_else(|| "their file has changed".to_owned());
        }
        let mut file = self.incoming.file.lock();
        file.as_mut()
            .map_or(Ok(None), |file| file.read_early(offset, len))
            .map_err(|error| error.to_string())
    }

    /// Tests the download's schedule. False before the pieces are fetched, and afterwards.
    fn schedule_is(&self, test: impl FnOnce(&Schedule) -> bool) -> bool {
        self.incoming.file.lock().as_ref().is_some_and(|file| test(&file.schedule))
    }

    fn index(&self) -> Option<Bytes> {
        Some(self.incoming.file.lock().as_ref()?.index.clone())
    }

    /// The set that reads from this download, once its labels are here. `None` unless it is a set of photos.
    fn early_set(self: Arc<Self>, id: &str) -> Option<Data> {
        let manifest = Manifest::read(&self.index()?)
            .filter(|manifest| manifest.sample_kind() == SampleKind::Photos)?;
        Data::from_arriving(kind_of(id), manifest, &(self as Arc<dyn ArrivingContent>))
            .filter(|data| data.id() == id)
    }
}

impl ArrivingContent for Content {
    fn prioritize(&self, range: Range<u64>) {
        if let Some(file) = &mut *self.incoming.file.lock() {
            for (offset, len) in by_piece(range) {
                file.prioritize(offset, len);
            }
        }
        self.incoming.demand.notify_one();
    }

    fn read(&self, range: Range<u64>) -> Result<Vec<u8>, String> {
        let began = Instant::now();
        let mut bytes = Vec::new();
        for (offset, len) in by_piece(range) {
            bytes.extend(loop {
                if let Some(part) = self.try_read(offset, len)? {
                    break part;
                }
                // The wait during a cut does not count, because no holder could be reached then.
                let late_since = self.trained_at.lock().map(|trained_at| trained_at.max(began));
                if late_since.is_some_and(|since| since.elapsed() >= LATE_PATIENCE)
                    && self.schedule_is(|schedule| schedule.whole_holder().is_none())
                {
                    return Err("the machines that have them have left".to_owned());
                }
                self.incoming.demand.notify_one();
                thread::sleep(POLL);
            });
        }
        Ok(bytes)
    }
}

/// A download in the background. Dropping it ends the download, which can be resumed, and fails its readers.
#[derive(Debug)]
pub(crate) struct Arrival {
    content: Arc<Content>,
    task: JoinSet<Result<Data, SharingError>>,
    events: Mutex<mpsc::Receiver<Event>>,
}

impl Drop for Arrival {
    fn drop(&mut self) {
        self.content.outcome.get_or_init(|| Err("their download was given up".to_owned()));
        // Releases the lock on the file.
        self.content.incoming.file.lock().take();
    }
}

impl Arrival {
    pub(crate) fn start(env: &Env, id: &str, run: RunInfo, network: &Config) -> Self {
        let (sender, events) = mpsc::channel(MAX_EVENTS);
        let content = Arc::<Content>::default();
        content.incoming.has_readers.store(true, Relaxed);
        let filled = Arc::clone(&content);
        let id = id.to_owned();
        let network = network.clone();
        let env = env.clone();
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut sink = |event: &Event| drop(sender.try_send(event.clone()));
            let fetched =
                fetch_set_into(&env, Arc::clone(&filled.incoming), &id, run, &network, &mut sink)
                    .await;
            filled.outcome.get_or_init(|| fetched.as_ref().cloned().map_err(ToString::to_string));
            fetched
        });
        Self { content, task, events: Mutex::new(events) }
    }

    /// The set, as soon as training can begin.
    pub(crate) async fn data(
        &mut self,
        id: &str,
        sink: &mut dyn EventSink,
    ) -> Result<Data, SharingError> {
        let content = Arc::clone(&self.content);
        let id = id.to_owned();
        let began = Instant::now();
        let mut early = std::pin::pin!(async move {
            while !content.schedule_is(|it| it.is_on_demand() || began.elapsed() >= PATIENCE) {
                tokio::time::sleep(POLL).await;
            }
            let incoming = Arc::clone(&content.incoming);
            let Ok(Some(data)) = spawn_blocking(move || content.early_set(&id)).await else {
                incoming.has_readers.store(false, Relaxed);
                return std::future::pending().await;
            };
            data
        });
        loop {
            tokio::select! {
                biased;
                Some(event) = self.events.get_mut().recv() => sink.on_event(&event),
                Some(fetched) = self.task.join_next() => return fetched.map_err(|_| SharingError::Stopped)?,
                data = &mut early => {
                    note(sink, Note::detail("starting now: the photos of each task come first, and a few machines fetch all"));
                    return Ok(data);
                }
            }
        }
    }

    /// The verified pieces, as long as some are missing.
    pub(crate) fn unfinished(&self) -> Option<&dyn BlobSource> {
        self.content.outcome.get().is_none().then_some(&*self.content.incoming)
    }

    /// Whether the whole set is being fetched.
    pub(crate) fn is_copying(&self) -> bool {
        self.unfinished().is_some() && !self.content.schedule_is(Schedule::is_on_demand)
    }

    /// Tells whether every chapter is done, so that only audits and scores still read photos.
    pub(crate) fn set_trained(&self, is_trained: bool) {
        let mut trained_at = self.content.trained_at.lock();
        *trained_at = is_trained.then(|| trained_at.unwrap_or_else(Instant::now));
    }

    /// The download's notes since the last call. A running node shows its own progress instead of the download's.
    pub(crate) fn take_notes(&self) -> Vec<String> {
        let events = std::iter::from_fn(|| self.events.lock().try_recv().ok());
        events
            .filter_map(
                |event| if let Event::Note { message } = event { Some(message) } else { None },
            )
            .collect()
    }
}

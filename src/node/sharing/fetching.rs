//! Downloads a data set from all peers that serve it, as a visitor of their run. Downloads are resumable.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use ffp2p_net::{About, Event as NetEvent, Handle, NoBlobs, RunInfo};
use ffp2p_proto::{BlobRef, Hash, NodeId};
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{Instant, timeout_at},
};

use super::pieces::Pieces;
use crate::cache::{
    SharingError,
    sets::{Cache, Opened, Partial, hash_in},
};
use crate::{
    data::{
        Data, kind_of,
        manifest::{MAX_MANIFEST, Manifest},
    },
    events::{Event, EventSink},
    text::megabytes,
};

/// The download fails after this long without a piece.
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);

/// Time between two reports.
const REPORT: Duration = Duration::from_millis(500);

const MAX_ASKED: usize = 64;

/// A data set to fetch, and where to look for it.
#[derive(Debug)]
pub(crate) struct Wanted<'a> {
    /// The run whose peers have it.
    pub(crate) run: RunInfo,
    /// Its id.
    pub(crate) id: &'a str,
    /// How its peers are found.
    pub(crate) network: ffp2p_net::Config,
    /// The destination.
    pub(crate) cache: &'a Cache,
}

/// The set from the cache, or else from peers.
pub(crate) async fn fetch(
    wanted: Wanted<'_>,
    sink: &mut dyn EventSink,
) -> Result<Data, SharingError> {
    let Wanted { run, id, network, cache } = wanted;
    if let Some(data) = cache.open(id) {
        return Ok(data);
    }
    let hash = hash_in(id).ok_or_else(|| SharingError::Malformed(id.to_owned()))?;
    let name = run.id;
    let config = ffp2p_net::Config { run: Some(run), visits: true, ..network };
    let (net, events) = ffp2p_net::spawn(config, Arc::new(NoBlobs)).await?;
    let mut download = Download {
        net: net.clone(),
        events,
        run: name,
        asked: JoinSet::new(),
        count: 0,
        pieces: Pieces::default(),
        manifest_len: 0,
        last: Instant::now(),
    };
    let fetched = download.fetch(id, hash, cache, sink).await;
    download.asked.shutdown().await;
    net.shutdown().await;
    fetched
}

struct Download {
    net: Handle,
    events: mpsc::Receiver<NetEvent>,
    run: Hash,
    /// Pending requests for peers' descriptions.
    asked: JoinSet<(NodeId, Option<About>)>,
    count: usize,
    pieces: Pieces,
    /// The manifest's size, as advertised by a peer.
    manifest_len: u32,
    /// When the last piece arrived.
    last: Instant,
}

impl Download {
    async fn fetch(
        &mut self,
        id: &str,
        hash: Hash,
        cache: &Cache,
        sink: &mut dyn EventSink,
    ) -> Result<Data, SharingError> {
        let manifest = match cache.manifest(id) {
            Some(manifest) => manifest,
            None => self.manifest(id, hash).await?,
        };
        let partial = match cache.begin(id, manifest)? {
            Opened::Complete(data) => return Ok(data),
            Opened::Partial(partial) => partial,
        };
        self.pieces(id, partial, sink).await
    }

    async fn manifest(&mut self, id: &str, hash: Hash) -> Result<Manifest, SharingError> {
        self.pieces.want([hash]);
        loop {
            let len = u64::from(self.manifest_len);
            if len > 0 {
                self.ask(|_| len);
            }
            let Some((arrived, bytes)) = self.next(id, "").await? else { continue };
            if arrived == hash {
                let malformed = || SharingError::Malformed(id.to_owned());
                return Manifest::read(&bytes).ok_or_else(malformed);
            }
        }
    }

    async fn pieces(
        &mut self,
        id: &str,
        mut partial: Partial,
        sink: &mut dyn EventSink,
    ) -> Result<Data, SharingError> {
        let missing = partial.missing();
        let len = partial.len();
        let mut sizes: BTreeMap<Hash, u64> = BTreeMap::new();
        // Equal pieces are fetched once.
        let mut places: BTreeMap<Hash, Vec<usize>> = BTreeMap::new();
        let mut lacking = 0;
        for &(hash, number) in &missing {
            let size = partial.piece_len(number);
            sizes.insert(hash, size as u64);
            places.entry(hash).or_default().push(number);
            lacking += size;
        }
        let mut done = len - lacking;
        let started = Instant::now();
        let before = done;
        let mut reported = started;
        self.pieces.want(missing.iter().map(|(hash, _)| *hash));
        while !self.pieces.is_done() {
            self.ask(|hash| sizes.get(hash).copied().unwrap_or(0));
            let here = megabytes(done as u64);
            let all = megabytes(len as u64);
            let kept = format!(" any more, {here} of {all} are here");
            let Some((hash, bytes)) = self.next(id, &kept).await? else { continue };
            for &number in places.get(&hash).into_iter().flatten() {
                partial.put(number, &bytes)?;
                done += bytes.len();
            }
            if reported.elapsed() >= REPORT || self.pieces.is_done() {
                reported = Instant::now();
                let seconds = started.elapsed().as_secs_f64();
                sink.on_event(&Event::Fetching {
                    data: kind_of(id).to_owned(),
                    bytes: done as u64,
                    of: len as u64,
                    bytes_per_second: ((done - before) as f64 / seconds.max(1e-3)) as u64,
                    peers: self.pieces.holders(),
                });
            }
        }
        partial.finish()
    }

    /// Requests pieces up to each peer's limit.
    fn ask(&mut self, size: impl Fn(&Hash) -> u64) {
        for (hash, peer) in self.pieces.next() {
            self.net.fetch(BlobRef { hash, size: size(&hash) }, peer);
        }
    }

    /// Handles the next event. Returns a blob if one arrived.
    async fn next(&mut self, id: &str, kept: &str) -> Result<Option<(Hash, Bytes)>, SharingError> {
        let until = self.last + IDLE_TIMEOUT;
        let event = tokio::select! {
            event = timeout_at(until, self.events.recv()) => event,
            Some(answer) = self.asked.join_next() => {
                if let Ok((peer, Some(About { data: Some(data), .. }))) = answer
                    && (1..=MAX_MANIFEST as u32).contains(&data.manifest)
                {
                    self.manifest_len = data.manifest;
                    self.pieces.add(peer);
                }
                return Ok(None);
            }
        };
        let nobody = || SharingError::Nobody { id: id.to_owned(), kept: kept.to_owned() };
        let event = event.map_err(|_| nobody())?.ok_or(SharingError::Stopped)?;
        #[expect(clippy::wildcard_enum_match_arm, reason = "other events do not affect a transfer")]
        match event {
            NetEvent::Connected(peer) if self.count < MAX_ASKED => {
                self.count += 1;
                let net = self.net.clone();
                let run = self.run;
                self.asked.spawn(async move {
                    let described = net.fetch_spec(peer, run).await.ok();
                    (peer, described.and_then(|described| described.about))
                });
            }
            NetEvent::Disconnected(peer) => self.pieces.gone(peer),
            NetEvent::Fetched { blob, bytes } if self.pieces.arrived(blob.hash) => {
                self.last = Instant::now();
                return Ok(Some((blob.hash, bytes)));
            }
            NetEvent::FetchFailed { hash, from, reason } => {
                tracing::debug!(%hash, %from, "a piece of a data set did not come: {reason}");
                self.pieces.failed(hash, from);
            }
            _ => {}
        }
        Ok(None)
    }
}

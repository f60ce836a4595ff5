//! The blobs that a node serves: its store, its data set, the initial model and the backbone.
//!
//! A tuned ResNet's weights are the spec's initial model. LoRA's frozen weights are named and served like a backbone,
//! and so is the quick model, unless it is fitted late. The id of private data describes only the shape of a sample.
//!
//! Rule: private data is never served.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
};

use bytes::Bytes;
use ffp2p_net::{BlobSource, block_index_of, cut, index_of};
use ffp2p_proto::{BlobRef, Hash, NodeId, speed_test_len};
use parking_lot::Mutex;

use super::{arrival::Arrival, manifest_page, weights::ServedWeights};
use crate::{
    backbone::blob_of,
    data::{
        Data,
        manifest::{MAX_MANIFEST, PIECE},
    },
    env::Env,
    spec::{Run, Spec},
    system::activity::note_transfer,
};

/// The kinds of blob requested since these flags were last cleared.
#[derive(Debug, Default)]
pub(crate) struct Demand {
    /// The data set or the initial model.
    pub(crate) inputs: AtomicBool,
    pub(crate) checkpoints: AtomicBool,
}

/// The node's blob source.
pub(crate) struct Serving {
    env: Env,
    store: Arc<dyn BlobSource>,
    set: Option<ServedSet>,
    /// The set's download, if the node has started before it ended.
    arrival: Weak<Arrival>,
    /// The initial model.
    start: Option<(Hash, Bytes)>,
    weights: ServedWeights,
    /// The quick model, which is among the `weights`.
    baseline: Option<Hash>,
    demand: Arc<Demand>,
    log: Arc<FetchLog>,
}

/// The manifest of the run's data set, if the set is shared.
pub(crate) fn manifest(run: &Run) -> Option<Bytes> {
    served_set(run).map(|set| set.manifest())
}

fn served_set(run: &Run) -> Option<ServedSet> {
    // With private data the spec identifies only the sample format, so the ids differ.
    if run.spec.data == run.data.id() { ServedSet::new(&run.data) } else { None }
}

fn speed_test(hash: &Hash) -> Option<Bytes> {
    Some(vec![0; speed_test_len(hash)?].into())
}

impl Serving {
    pub(crate) fn new(
        env: &Env,
        store: Arc<dyn BlobSource>,
        spec: &Spec,
        run: Option<&Run>,
        arrival: Weak<Arrival>,
    ) -> Self {
        let set = run.and_then(served_set);
        let start = run
            .and_then(|run| run.start.as_ref())
            .map(|start| (Hash::of(&start.file), start.file.clone()));
        let weights = ServedWeights::of_run(env, spec);
        let baseline = spec.baseline().map(|baseline| blob_of(&baseline.file).hash);
        let demand = Arc::default();
        let log = Arc::default();
        Self { env: env.clone(), store, set, arrival, start, weights, baseline, demand, log }
    }

    /// Asks the set's download, if that is still going on. The set itself would wait for what it lacks.
    fn ask_download<T>(&self, ask: impl FnOnce(&dyn BlobSource) -> T) -> Option<T> {
        self.arrival.upgrade()?.unfinished().map(ask)
    }

    pub(crate) fn log(&self) -> Arc<FetchLog> {
        Arc::clone(&self.log)
    }

    /// The demand, if a newcomer has to fetch something before it can join.
    pub(crate) fn demand(&self) -> Option<Arc<Demand>> {
        (self.set.is_some() || self.start.is_some()).then(|| Arc::clone(&self.demand))
    }

    /// The initial model or a pretrained network.
    fn model(&self, hash: &Hash) -> Option<Bytes> {
        let start = self.start.as_ref().filter(|(name, _)| name == hash);
        start.map(|(_, file)| file.clone()).or_else(|| self.weights.get(hash))
    }

    /// Whether this is the data set, the initial model or a pretrained network.
    pub(crate) fn has_input(&self, hash: &Hash) -> bool {
        let is_start = self.start.as_ref().is_some_and(|(name, _)| name == hash);
        is_start || self.set(hash).is_some() || self.weights.contains(hash)
    }

    fn set(&self, hash: &Hash) -> Option<&ServedSet> {
        self.set.as_ref().filter(|set| set.hash() == *hash)
    }
}

impl BlobSource for Serving {
    fn get(&self, hash: &Hash) -> Option<Bytes> {
        self.model(hash).or_else(|| speed_test(hash)).or_else(|| self.store.get(hash))
    }

    fn part(&self, hash: &Hash, offset: u64, len: u32) -> Option<Bytes> {
        if let Some(set) = self.set(hash) {
            return self
                .ask_download(|download| download.part(hash, offset, len))
                .unwrap_or_else(|| set.part(offset, len));
        }
        match self.model(hash).or_else(|| speed_test(hash)) {
            Some(file) => cut(&file, offset, len),
            None => self.store.part(hash, offset, len),
        }
    }

    fn index(&self, file: BlobRef) -> Option<Bytes> {
        match self.set(&file.hash) {
            Some(set) => Some(set.manifest_page(file)),
            None => index_of(file.size, |offset, len| self.part(&file.hash, offset, len)).or_else(
                || {
                    self.ask_download(|_| None)
                        .unwrap_or_else(|| self.set.as_ref()?.block_index(&file.hash))
                },
            ),
        }
    }

    fn missing_pieces(&self, file: &Hash) -> Option<Bytes> {
        let of_download = self
            .set(file)
            .and_then(|_| self.ask_download(|download| download.missing_pieces(file)));
        of_download.unwrap_or_else(|| self.part(file, 0, 0))
    }

    fn image_width(&self, hash: &Hash) -> Option<usize> {
        self.set(hash)?.image_width()
    }

    fn on_served(&self, hash: &Hash, to: NodeId) {
        if speed_test_len(hash).is_some() {
            return;
        }
        self.store.on_served(hash, to);
        let is_set = self.set(hash).is_some();
        let is_input = is_set || self.model(hash).is_some();
        let demand = if is_input { &self.demand.inputs } else { &self.demand.checkpoints };
        demand.store(true, Ordering::Relaxed);
        // The copies of a paused node are no reason to stay awake.
        if is_input || !self.env.is_paused() {
            note_transfer();
        }
        if is_set {
            self.log.record(to, Fetched::Data);
        } else if !self.weights.contains(hash) || self.baseline == Some(*hash) {
            self.log.record(to, Fetched::Model);
        }
    }
}

/// A data set as a file, whose name is the hash of its manifest.
#[derive(Debug)]
pub(crate) struct ServedSet {
    data: Data,
    hash: Hash,
    manifest: Bytes,
    /// The number of each piece.
    pieces: BTreeMap<Hash, usize>,
}

impl ServedSet {
    /// `None` if the set cannot be shared.
    pub(crate) fn new(data: &Data) -> Option<Self> {
        let manifest = data.manifest()?.to_bytes();
        let pieces = data.manifest()?.hashes().map(Hash).zip(0..).collect();
        if manifest.len() > MAX_MANIFEST {
            return None;
        }
        Some(Self {
            data: data.clone(),
            hash: Hash::of(&manifest),
            manifest: manifest.into(),
            pieces,
        })
    }

    pub(crate) fn hash(&self) -> Hash {
        self.hash
    }

    pub(crate) fn manifest(&self) -> Bytes {
        self.manifest.clone()
    }

    pub(crate) fn manifest_page(&self, asked: BlobRef) -> Bytes {
        manifest_page(&self.manifest, asked)
    }

    /// What verifies the blocks of the piece with this hash.
    fn block_index(&self, piece: &Hash) -> Option<Bytes> {
        let number = *self.pieces.get(piece)?;
        Some(block_index_of(&self.data.piece(
            number,
            0,
            self.data.manifest()?.piece_len(number),
        )?))
    }

    pub(crate) fn image_width(&self) -> Option<usize> {
        self.data.manifest()?.image_width()
    }

    pub(crate) fn part(&self, offset: u64, len: u32) -> Option<Bytes> {
        let number = usize::try_from(offset / PIECE as u64).ok()?;
        if offset >= self.data.manifest()?.content_len() {
            return None;
        }
        self.data.piece(number, (offset % PIECE as u64) as usize, len as usize).map(Bytes::from)
    }
}

/// Fetches that are remembered. After that the oldest is forgotten, and would be reported again.
const MAX_FETCHES: usize = 4096;

/// What a peer has fetched, in whole or in part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fetched {
    Data,
    /// Weights, or what they computed.
    Model,
}

impl Fetched {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Data => "data",
            Self::Model => "model",
        }
    }
}

type Fetch = (NodeId, Fetched);

#[derive(Debug, Default)]
struct Table {
    known: BTreeSet<Fetch>,
    order: VecDeque<Fetch>,
    /// How many at the end of `order` have not been taken.
    new: usize,
}

/// Who has fetched the data or the model from this node.
/// Written by the threads that serve blobs, and read by the node.
#[derive(Debug, Default)]
pub(crate) struct FetchLog(Mutex<Table>);

impl FetchLog {
    pub(super) fn record(&self, peer: NodeId, what: Fetched) {
        let mut table = self.0.lock();
        if !table.known.insert((peer, what)) {
            return;
        }
        table.order.push_back((peer, what));
        table.new = (table.new + 1).min(MAX_FETCHES);
        if table.order.len() > MAX_FETCHES
            && let Some(oldest) = table.order.pop_front()
        {
            table.known.remove(&oldest);
        }
    }

    /// The fetches since the last call.
    pub(crate) fn take_new(&self) -> Vec<Fetch> {
        let mut table = self.0.lock();
        let old = table.order.len() - std::mem::take(&mut table.new);
        table.order.range(old..).copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(number: usize) -> NodeId {
        NodeId(Hash::of(&number.to_le_bytes()).0)
    }

    #[test]
    fn each_fetch_is_reported_once_even_when_the_table_is_full() {
        let log = FetchLog::default();
        for what in [Fetched::Data, Fetched::Data, Fetched::Model] {
            log.record(peer(0), what);
        }
        assert_eq!(log.take_new(), [(peer(0), Fetched::Data), (peer(0), Fetched::Model)]);
        log.record(peer(0), Fetched::Data);
        assert_eq!(log.take_new(), []);
        for number in 1..2 * MAX_FETCHES {
            log.record(peer(number), Fetched::Data);
            assert_eq!(log.take_new(), [(peer(number), Fetched::Data)]);
        }
        assert_eq!(log.0.lock().known.len(), MAX_FETCHES);
    }
}

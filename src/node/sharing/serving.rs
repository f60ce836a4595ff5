//! The blobs that a node serves: its store, its data set, the initial model and the backbone.
//!
//! Rule: private data is never served.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use bytes::Bytes;
use ffp2p_net::{BlobSource, cut};
use ffp2p_proto::{Hash, NodeId};

use super::{
    fetch_log::{FetchLog, Fetched},
    weights::ServedWeights,
};
use crate::{
    backbone::blob_of,
    data::{Data, manifest::MAX_MANIFEST},
    spec::Run,
};

/// A data set as blobs.
struct Set {
    data: Data,
    hash: Hash,
    manifest: Bytes,
    /// The number of each piece.
    pieces: BTreeMap<Hash, usize>,
}

/// The kinds of blob requested since these flags were last cleared.
#[derive(Debug, Default)]
pub(crate) struct Demand {
    /// The data set or the initial model.
    pub(crate) inputs: AtomicBool,
    pub(crate) checkpoints: AtomicBool,
}

/// The node's blob source. Each piece of a data set fits one request.
pub(crate) struct Serving {
    store: Arc<dyn BlobSource>,
    set: Option<Set>,
    /// The initial model.
    start: Option<(Hash, Bytes)>,
    weights: ServedWeights,
    /// The quick model, which is among them.
    baseline: Option<Hash>,
    demand: Arc<Demand>,
    log: Arc<FetchLog>,
}

/// The manifest of the run's data set, if the set is shared.
pub(crate) fn manifest(run: &Run) -> Option<Bytes> {
    // With private data the spec identifies only the sample format, so the ids differ.
    let is_named = run.spec.data == run.data.id();
    let manifest = run.data.manifest().filter(|_| is_named)?.to_bytes();
    (manifest.len() <= MAX_MANIFEST).then(|| manifest.into())
}

impl Serving {
    pub(crate) fn new(store: Arc<dyn BlobSource>, run: &Run) -> Self {
        let set = manifest(run).map(|manifest| Set {
            data: run.data.clone(),
            hash: Hash::of(&manifest),
            manifest,
            pieces: run.data.manifest().map_or_else(BTreeMap::new, |manifest| {
                manifest.hashes().map(Hash).zip(0..).collect()
            }),
        });
        let start = run.start.as_ref().map(|start| (Hash::of(&start.file), start.file.clone()));
        let weights = ServedWeights::of_run(&run.spec);
        let baseline = run.spec.baseline().map(|baseline| blob_of(&baseline.file).hash);
        let demand = Arc::default();
        let log = Arc::default();
        Self { store, set, start, weights, baseline, demand, log }
    }

    pub(crate) fn log(&self) -> Arc<FetchLog> {
        Arc::clone(&self.log)
    }

    /// The demand, if a newcomer has to fetch something before it can join.
    pub(crate) fn demand(&self) -> Option<Arc<Demand>> {
        (self.set.is_some() || self.start.is_some()).then(|| Arc::clone(&self.demand))
    }

    /// Looks up the initial model or the data set, and records the demand.
    fn own(&self, hash: &Hash) -> Option<Bytes> {
        let start = self.start.as_ref().filter(|(name, _)| name == hash);
        let start = start.map(|(_, file)| file.clone());
        let own = start.or_else(|| self.set.as_ref().and_then(|set| set.get(hash)));
        let own = own.or_else(|| self.weights.get(hash));
        let asked = if own.is_some() { &self.demand.inputs } else { &self.demand.checkpoints };
        asked.store(true, Ordering::Relaxed);
        own
    }
}

impl Set {
    /// The manifest or a piece, if that is the hash of one.
    fn get(&self, hash: &Hash) -> Option<Bytes> {
        if *hash == self.hash {
            return Some(self.manifest.clone());
        }
        let number = *self.pieces.get(hash)?;
        let len = self.data.manifest()?.piece_len(number);
        self.data.piece(number, 0, len).map(Bytes::from)
    }
}

impl BlobSource for Serving {
    fn get(&self, hash: &Hash) -> Option<Bytes> {
        self.own(hash).or_else(|| self.store.get(hash))
    }

    fn part(&self, hash: &Hash, offset: u64, len: u32) -> Option<Bytes> {
        match self.own(hash) {
            Some(blob) => cut(&blob, offset, len),
            None => self.store.part(hash, offset, len),
        }
    }

    fn on_served(&self, hash: &Hash, to: NodeId) {
        self.store.on_served(hash, to);
        if self.set.as_ref().is_some_and(|set| set.hash == *hash || set.pieces.contains_key(hash)) {
            self.log.record(to, Fetched::Data);
        } else if !self.weights.contains(hash) || self.baseline == Some(*hash) {
            self.log.record(to, Fetched::Model);
        }
    }
}

//! The models of the runs that a helper has left, so that other machines can still export them.
//!
//! Rule: a catalogue is a peer's word. A model from it is as trustworthy as that peer.

use std::{
    collections::BTreeMap,
    path::Path,
    time::{Duration, Instant},
};

use bytes::Bytes;
use ffp2p_net::{BlobSource, MAX_BLOB, index_of, is_node_name};
use ffp2p_proto::{BlobRef, Hash};
use futures::future::join_all;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::{
    events::EventSink,
    model::Model,
    node::{
        JoinError,
        sharing::{Patience, Spool, Visit, download_model},
    },
    store::kept::summary::Summary,
    system::activity::note_transfer,
};

const MAX_MODELS: usize = 10;

/// Of all models. The latest stays even if it is larger.
const MAX_BYTES: u64 = 256 << 20;

const MAX_CATALOGUE_BYTES: usize = 64 << 10;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// The catalogue is served as the index of this file, which does not exist.
const CATALOGUE: BlobRef = BlobRef { hash: Hash([0; 32]), size: 0 };

/// A line of the catalogue.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub(crate) run: Hash,
    pub(crate) summary: Summary,
    /// Since the run began.
    pub(crate) age_seconds: u64,
    file: BlobRef,
}

impl Entry {
    /// `visit` must have no run.
    pub(crate) async fn fetch(
        &self,
        visit: &Visit,
        sink: &mut dyn EventSink,
    ) -> Result<Model, JoinError> {
        let file = download_model(visit, self.file, Patience::WhileOffered, sink).await?;
        Ok(Model::read(Path::new("the model of a peer"), &file)?)
    }
}

#[derive(Debug)]
struct Archived {
    entry: Entry,
    at: Instant,
    content: Spool,
}

/// The latest first.
#[derive(Debug, Default)]
pub(crate) struct Archive(Mutex<Vec<Archived>>);

impl Archive {
    pub(super) fn add(&self, run: Hash, summary: Summary, age: Duration, file: Vec<u8>) {
        let blob = BlobRef { hash: Hash::of(&file), size: file.len() as u64 };
        let entry = Entry { run, summary, age_seconds: age.as_secs(), file: blob };
        let mut all = self.0.lock();
        let mut bytes = blob.size;
        all.retain(|old| {
            bytes += old.entry.file.size;
            old.entry.run != run && bytes <= MAX_BYTES
        });
        all.insert(0, Archived { entry, at: Instant::now(), content: Spool::temporary(file) });
        all.truncate(MAX_MODELS);
    }
}

impl BlobSource for Archive {
    fn get(&self, _: &Hash) -> Option<Bytes> {
        None
    }

    fn part(&self, hash: &Hash, offset: u64, len: u32) -> Option<Bytes> {
        let mut all = self.0.lock();
        let model = all.iter_mut().find(|model| model.entry.file.hash == *hash)?;
        note_transfer();
        model.content.part(offset, len)
    }

    fn index(&self, file: BlobRef) -> Option<Bytes> {
        if file != CATALOGUE {
            return index_of(file.size, |offset, len| self.part(&file.hash, offset, len));
        }
        let aged = |Archived { entry, at, .. }: &Archived| Entry {
            age_seconds: entry.age_seconds.saturating_add(at.elapsed().as_secs()),
            ..entry.clone()
        };
        serde_json::to_vec(&Vec::from_iter(self.0.lock().iter().map(aged))).ok().map(Bytes::from)
    }
}

/// The usable entries of an untrusted catalogue.
pub(crate) fn read_catalogue(bytes: &[u8]) -> Vec<Entry> {
    let bytes = &bytes[..bytes.len().min(MAX_CATALOGUE_BYTES)];
    let mut entries: Vec<Entry> = serde_json::from_slice(bytes).unwrap_or_default();
    entries.truncate(MAX_MODELS);
    entries.retain(|entry| {
        entry.file.size <= MAX_BLOB && entry.summary.name.as_deref().is_none_or(is_node_name)
    });
    entries
}

/// What the connected peers have archived. Where they differ on a run, the file that most of them have counts.
pub(crate) async fn catalogue(visit: &Visit) -> Vec<Entry> {
    let net = visit.net();
    let ask = |peer| tokio::time::timeout(ANSWER_TIMEOUT, net.fetch_index(peer, CATALOGUE));
    let answers = join_all(net.peers().await.unwrap_or_default().into_keys().map(ask)).await;
    let mut by_run = BTreeMap::<Hash, Vec<Entry>>::new();
    for answer in answers.into_iter().flatten().flatten() {
        let once: BTreeMap<_, _> =
            read_catalogue(&answer).into_iter().map(|entry| (entry.run, entry)).collect();
        once.into_iter().for_each(|(run, entry)| by_run.entry(run).or_default().push(entry));
    }
    let commonest = |entries: &Vec<Entry>| {
        let holders =
            |entry: &Entry| entries.iter().filter(|other| other.file == entry.file).count();
        entries.iter().max_by_key(|entry| (holders(entry), entry.age_seconds)).cloned()
    };
    by_run.values().filter_map(commonest).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_models_are_listed_and_served() {
        let archive = Archive::default();
        for number in 0..=MAX_MODELS as u8 {
            archive.add(Hash([number; 32]), Summary::default(), Duration::ZERO, vec![number; 5]);
        }
        let entries = read_catalogue(&archive.index(CATALOGUE).unwrap());
        assert_eq!((entries.len(), entries[0].run), (MAX_MODELS, Hash([10; 32])));
        assert_eq!(archive.part(&entries[0].file.hash, 3, 2).unwrap()[..], [10, 10]);
        assert_eq!(archive.part(&entries[0].file.hash, 3, 3), None);
        assert_eq!(archive.part(&Hash::of(&[0; 5]), 0, 1), None);
    }
}

//! Serves the models of the runs that a helper has left, also after a restart.
//!
//! File requests that name no run are served from the archive.
//!
//! Rule: a model is offered only while its run is followed, and not once that is stopped or removed.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use ffp2p_net::{ArchiveSource, BlobSource, index_of};
use ffp2p_proto::{BlobRef, Checkpoint, Hash, Span};
use parking_lot::Mutex;

use super::{
    bookkeeper::Bookkeeper,
    content::Content,
    offers::{LISTING, MAX_LISTED, Manifest, PastRun, refusal_of},
};
use crate::{
    cache::models,
    env::Env,
    model::baseline_file,
    node::{Finished, sharing::Spool, trainer::hashed},
    spec::Spec,
    store::{
        Disk, Origin,
        kept::{
            catalogue::{Catalogue, Entry, Storage},
            helped::{MAX_RUNS, is_owed},
            summary::Summary,
        },
        quick_model,
        seal::{SealedModel, StoredSeal},
    },
    system::{activity::note_transfer, now_ms},
};

/// The limit for the models that are in no store. The latest stays even if it is larger, and so does one that is owed.
const MAX_TEMPORARY_BYTES: u64 = 512 << 20;

/// A longer record of who trained what would not fit one answer.
const MAX_SPANS: usize = 4000;

#[derive(Debug)]
struct Archived {
    entry: Entry,
    manifest: Manifest,
    files: BTreeMap<Hash, Content>,
    temporary_bytes: u64,
    /// For how long the run had been going when this machine joined.
    head_start_ms: u64,
}

impl Archived {
    fn new(entry: &Entry, spec: &Spec, checkpoints: Vec<Checkpoint>, mut summary: Summary) -> Self {
        summary.name.clone_from(&entry.name);
        let last = spec.run_plan().chapter_ending(spec.network.steps);
        let provenance = checkpoints
            .iter()
            .map(|end| Span { shard: end.shard, first: last, last, by: end.by })
            .collect();
        let spec = String::from_utf8_lossy_owned(spec.canonical());
        let manifest = Manifest {
            spec,
            network_id: entry.network_id,
            summary,
            checkpoints,
            provenance,
            quick: None,
            seal: None,
        };
        Self {
            entry: entry.clone(),
            manifest,
            files: BTreeMap::new(),
            temporary_bytes: 0,
            head_start_ms: 0,
        }
    }

    fn add_seal(&mut self, seal: &SealedModel) {
        let Ok(bytes) = serde_json::to_vec(seal) else { return };
        let (blob, bytes) = hashed(bytes);
        self.manifest.seal = Some(blob);
        self.files.insert(blob.hash, Content::Temporary(Spool::temporary(bytes.into())));
    }

    /// `None` unless a store has the whole model, with its seal if it needs one.
    fn from_stores(env: &Env, entry: &Entry) -> Option<Self> {
        let state = Catalogue::of(env).state();
        entry.origins(&state).into_iter().find_map(|Origin { spec, store, .. }| {
            let listed = Disk::listed(&store, &spec)
                .unwrap_or_else(|_| Disk::listed_while_in_use(&store, &spec));
            let plan = spec.run_plan();
            let ends: Vec<_> = plan
                .model_shards()
                .map(|shard| {
                    listed.iter().find(|(end, _)| (end.shard, end.step) == (shard, plan.steps))
                })
                .collect::<Option<_>>()?;

            let seal = StoredSeal::of(&spec, &[&store]);
            if !ends.iter().all(|(end, _)| seal.admits_blob(end.blob.hash)) {
                return None;
            }

            let files = ends
                .iter()
                .map(|(end, folder)| (end.blob.hash, folder.join(end.blob.hash.to_string())));
            let path = quick_model::path(&store, &spec);
            let blob =
                spec.baseline().and_then(|_| models::read(&path)).map(hashed).map(|(blob, _)| blob);
            let quick = blob.map(|blob| (blob.hash, path));
            let files =
                files.chain(quick).map(|(hash, path)| (hash, Content::Stored(path))).collect();

            let summary = Summary::stored(&state, &entry.run.to_string()).unwrap_or_default();
            let mut archived =
                Self::new(entry, &spec, ends.iter().map(|(end, _)| *end).collect(), summary);
            archived.manifest.quick = blob;
            archived.files = files;
            if let Some(seal) = seal.model() {
                archived.add_seal(seal);
            }
            (blob.is_some() || spec.late_fit_inputs().is_none()).then_some(archived)
        })
    }
}

#[derive(Debug)]
pub(crate) struct Archive {
    env: Env,
    books: Arc<Bookkeeper>,
    /// The latest first.
    models: Mutex<Vec<Archived>>,
    /// The [room](Bookkeeper::room) for which the stores were last searched.
    searched: Mutex<Vec<Hash>>,
    /// The latest runs that this machine has declined, by their ids on the network, and why.
    refusals: Mutex<Vec<(Hash, String)>>,
    /// The runs that this machine means to return to.
    postponed: Mutex<Vec<Hash>>,
}

impl Archive {
    /// Finds the models of the runs that this machine has helped with.
    pub(crate) fn open(env: &Env, books: Arc<Bookkeeper>) -> Self {
        books.sync();
        for entry in books.helped() {
            // Its model has ended with the last process, so nobody can come for it.
            if entry.scope.storage == Storage::Memory && entry.percent == 100 {
                Catalogue::of(env).amend(&entry, |entry| entry.awaited_until = Some(0));
            }
        }
        let archive = Self {
            env: env.clone(),
            books,
            models: Mutex::default(),
            searched: Mutex::default(),
            refusals: Mutex::default(),
            postponed: Mutex::default(),
        };
        archive.search_stores();
        archive
    }

    /// A machine that had to type a new code learns only from a member that its earlier runs belong to this room.
    fn search_stores(&self) {
        let room = self.books.room();
        if std::mem::replace(&mut *self.searched.lock(), room.clone()) == room {
            return;
        }

        let mut models = self.models.lock();
        for entry in self.books.helped() {
            if !models.iter().any(|model| model.entry.is_same(&entry)) {
                models.extend(Archived::from_stores(&self.env, &entry));
            }
        }
    }

    pub(super) fn add(&self, entry: &Entry, spec: &Spec, finished: Finished, head_start_ms: u64) {
        let Finished { checkpoints, provenance, seal, summary } = finished;
        let ends = checkpoints.iter().map(|(end, _)| *end).collect();
        let files =
            Archived::from_stores(&self.env, entry).map(|stored| stored.files).unwrap_or_default();
        let mut new =
            Archived { files, head_start_ms, ..Archived::new(entry, spec, ends, summary) };
        new.add_seal(&seal);
        if provenance.len() <= MAX_SPANS {
            new.manifest.provenance = provenance;
        }

        let quick = baseline_file(&self.env, spec).map(hashed);
        new.manifest.quick = quick.as_ref().map(|(blob, _)| *blob);
        for (blob, bytes) in
            checkpoints.into_iter().map(|(end, bytes)| (end.blob, bytes)).chain(quick)
        {
            new.files.entry(blob.hash).or_insert_with(|| {
                new.temporary_bytes += bytes.len() as u64;
                Content::Temporary(Spool::temporary(bytes.into()))
            });
        }

        // The followed runs are bounded, and so bound the models.
        let followed = self.books.followed();
        let mut models = self.models.lock();
        let mut bytes = new.temporary_bytes;
        models.retain(|old| {
            bytes += old.temporary_bytes;
            let fits = old.temporary_bytes == 0 || bytes <= MAX_TEMPORARY_BYTES;
            let kept = followed.runs().find(|kept| kept.is_same(&old.entry));
            old.entry.run != entry.run && kept.is_some_and(|kept| fits || is_owed(&self.env, kept))
        });
        models.insert(0, new);
    }

    pub(super) fn set_postponed(&self, runs: Vec<Hash>) {
        *self.postponed.lock() = runs;
    }

    pub(super) fn books(&self) -> &Bookkeeper {
        &self.books
    }

    /// Records why this machine declines a run, or with `None` that it takes part after all.
    pub(super) fn set_refusal(&self, network_id: Hash, why: Option<String>) {
        let mut refusals = self.refusals.lock();
        refusals.retain(|(id, _)| *id != network_id);
        refusals.splice(..0, why.map(|why| (network_id, why)));
        refusals.truncate(MAX_RUNS);
    }

    /// Whether `ffp2p runs rm` has been typed for this run.
    pub(super) fn is_removed(&self, network_id: Hash) -> bool {
        let followed = self.books.followed();
        followed
            .entries
            .iter()
            .find(|entry| entry.network_id == network_id)
            .is_some_and(|entry| entry.is_removed)
    }

    pub(super) fn source(self: Arc<Self>) -> ArchiveSource {
        Arc::new(move |_| Arc::<Self>::clone(&self))
    }

    fn offers(&self, model: &Archived) -> bool {
        self.books
            .followed()
            .runs()
            .any(|entry| entry.is_same(&model.entry) && entry.network_id == model.entry.network_id)
            && !self.env.requests().is_stopped(model.entry.network_id)
    }

    fn refusal(&self, asked: Hash) -> Option<Bytes> {
        let refusals = self.refusals.lock();
        let (_, why) = refusals.iter().find(|(id, _)| refusal_of(*id) == asked)?;
        Some(why.clone().into())
    }

    fn listing(&self) -> Vec<PastRun> {
        let followed = self.books.followed();
        let models = self.models.lock();
        let now = now_ms();

        let mut listing = Vec::new();
        for entry in followed.runs().filter(|entry| entry.has_helped) {
            let model =
                models.iter().find(|model| model.entry.is_same(entry) && self.offers(model));
            let is_stopped = self.env.requests().is_stopped(entry.network_id);
            let is_postponed = !is_stopped && self.postponed.lock().contains(&entry.network_id);
            if model.is_none() && !is_stopped && !is_postponed {
                continue;
            }
            let head_start_ms = model.map_or(0, |model| model.head_start_ms);
            listing.push(PastRun {
                run: entry.run,
                network_id: entry.network_id,
                name: entry.name.clone(),
                age_ms: followed.age_ms(entry.stamp, now).saturating_add(head_start_ms),
                percent: model.map_or(entry.percent, |_| 100),
                has_model: model.is_some(),
                is_postponed,
                holders: Vec::new(),
            });
        }
        listing.truncate(MAX_LISTED);
        listing
    }
}

impl BlobSource for Archive {
    fn get(&self, _: &Hash) -> Option<Bytes> {
        None
    }

    fn part(&self, hash: &Hash, offset: u64, len: u32) -> Option<Bytes> {
        let mut models = self.models.lock();
        let model =
            models.iter_mut().find(|model| model.files.contains_key(hash) && self.offers(model))?;
        note_transfer();
        model.files.get_mut(hash)?.part(offset, len)
    }

    fn index(&self, file: BlobRef) -> Option<Bytes> {
        if file.size > 0 {
            return index_of(file.size, |offset, len| self.part(&file.hash, offset, len));
        }

        self.books.sync();
        self.search_stores();
        if let Some(why) = self.refusal(file.hash) {
            return Some(why);
        }
        if file.hash == LISTING {
            return serde_json::to_vec(&self.listing()).ok().map(Bytes::from);
        }
        let models = self.models.lock();
        let model =
            models.iter().find(|model| model.entry.run == file.hash && self.offers(model))?;
        serde_json::to_vec(&model.manifest).ok().map(Bytes::from)
    }
}

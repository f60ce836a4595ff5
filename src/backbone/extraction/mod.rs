//! Computes the features of a set of images or texts, on all cores.
//!
//! Labels, splits and order come from the set as it was read.

mod auditor;
pub(super) mod extractor;
mod own_cache;
pub(super) mod shared;
pub(super) mod team;
pub(super) mod texts;

use std::{collections::BTreeMap, mem};

use self::{
    extractor::{Extractor, encode_jpeg_input},
    own_cache::OwnCache,
    shared::{HelperCache, SharedWork, keyed_rows},
    team::{Round, Team},
};
use super::{error::FeaturesError, loaded_networks::feature_threads, weights::Backbone};
use crate::{
    cache::{
        features::{Claim, FeatureCache, KEY_START},
        files::{scratch_folder, scratch_store},
    },
    data::{
        BackboneId, Data, FileHash, Source, StoredRows, Tones, TryWatch, Turn, Watch, cache_size,
        disk_room, memory, photo,
    },
    env::{Cancelled, Env},
    ff::Workers as _,
    spec::feature_bytes,
    system::{activity::Working, control::CONTROL_POLL, pool::Pool},
};

/// The memory that keeping track of a photo takes.
const PHOTO_BYTES: u64 = 330;

/// Replaces each image of a set with its features. `source` is where the set was read; without it, or for sets that
/// are not image files, the set's own pixels are enlarged. `watch` receives the images done, and their total.
///
/// # Errors
/// If the backbone is not in the cache, the samples are not images, or their files cannot be read again.
pub fn extract(
    images: Data,
    source: Option<&Source>,
    backbone: &BackboneId,
    watch: &mut Watch<'_>,
) -> Result<Data, FeaturesError> {
    extract_with(Env::process(), images, source, backbone, None, &mut |done, of| {
        watch(done, of);
        Ok(())
    })
}

/// Replaces each image of a set with its features. `turn` says when photos get their Exif orientation.
pub(crate) fn extract_with(
    env: &Env,
    images: Data,
    source: Option<&Source>,
    id: &BackboneId,
    help: Option<&Team>,
    watch: &mut TryWatch<'_>,
) -> Result<Data, FeaturesError> {
    if !images.are_images() {
        return Err(FeaturesError::NotImages);
    }

    let network = Extractor::Photos(Backbone::cached_in(env, id)?);
    let backbone = Loaded { id, network: &network, help };
    let images = if matches!(source, Some(Source::Folder { .. })) {
        images
    } else {
        images.without_originals()
    };

    let samples = Vec::from_iter(0..images.sample_count());
    let features = of_samples(env, &images, &samples, source, backbone, watch)?;
    Ok(images.with_features(id.clone(), &features))
}

/// Passes image files to its argument, until that returns false.
pub(super) type Visit<'a> = dyn FnMut(&mut dyn FnMut(&[u8]) -> bool) + 'a;

/// The features of each of `files`, or `None` if it is no usable image. `visit` is called if the cache lacks any.
pub(super) fn of_image_files(
    env: &Env,
    files: &[FileHash],
    id: &BackboneId,
    visit: &mut Visit<'_>,
    watch: &mut TryWatch<'_>,
) -> Result<Vec<Option<Vec<u8>>>, FeaturesError> {
    if files.is_empty() {
        return Ok(Vec::new());
    }
    let network = Extractor::Photos(Backbone::cached_in(env, id)?);
    let backbone = Loaded { id, network: &network, help: None };
    let key = |file: &FileHash| file_key(file, Tones::default(), Turn::First);
    let prepare = |file: &[u8]| photo(file, Tones::default(), id.frame()).ok();
    let mut work =
        Extraction::new(env, &Vec::from_iter(files.iter().map(key)), backbone, &prepare, watch)?;
    if !work.missing.is_empty() {
        visit(&mut |file| {
            work.offer(key(blake3::hash(file).as_bytes()), file);
            !work.is_cancelled()
        });
        work.flush();
    }
    work.check()?;

    let mut rows = Vec::new();
    for (at, file) in files.iter().enumerate() {
        rows.push(if work.missing.contains_key(&key(file)) { None } else { Some(work.row(at)) });
    }
    Ok(rows)
}

/// The cache key of a file's features. With [`Turn::Last`] it is the key of version 0.2.0.
/// Unusual tones change only its second half, so that the first finds all keys of a file.
fn file_key(file: &FileHash, tones: Tones, turn: Turn) -> FileHash {
    let suffix: &[u8] = if turn == Turn::Last { b"" } else { b"upright" };
    let mut key = *blake3::keyed_hash(file, &[&[tones.bits()], suffix].concat()).as_bytes();
    if let Some(unusual) = tones.unusual() {
        let mixed = blake3::keyed_hash(&key, unusual.as_bytes());
        key[KEY_START..].copy_from_slice(&mixed.as_bytes()[KEY_START..]);
    }
    key
}

/// Removes the features of these image files from the cache, however they were read.
#[cfg(feature = "net")]
pub(crate) fn forget_photos(env: &Env, files: &std::collections::BTreeSet<FileHash>) {
    let ways = (1..=16)
        .flat_map(|bits| [Turn::First, Turn::Last].map(|turn| (Tones::of_bits(bits), turn)));
    let keys =
        ways.flat_map(|(tones, turn)| files.iter().map(move |file| file_key(file, tones, turn)));
    crate::cache::features::erase(
        env,
        &keys.filter_map(|key| key.first_chunk().copied()).collect(),
    );
}

/// The features of some samples of a folder. They are cached, so the whole set does not compute them again.
pub(crate) fn extract_some(
    env: &Env,
    images: &Data,
    samples: &[usize],
    source: &Source,
    id: &BackboneId,
    help: Option<&Team>,
    watch: &mut TryWatch<'_>,
) -> Result<Vec<u8>, FeaturesError> {
    let backbone = Loaded { id, network: &Extractor::Photos(Backbone::cached_in(env, id)?), help };
    let features = of_samples(env, images, samples, Some(source), backbone, watch)?;
    Ok(features.read(0..samples.len()).rows().flatten().copied().collect())
}

/// The features of a set's test samples.
pub(crate) fn extract_test(
    env: &Env,
    images: &Data,
    id: &BackboneId,
    watch: &mut TryWatch<'_>,
) -> Result<StoredRows, FeaturesError> {
    let backbone =
        Loaded { id, network: &Extractor::Photos(Backbone::cached_in(env, id)?), help: None };
    let samples = Vec::from_iter(images.train_split().count()..images.sample_count());
    of_samples(env, images, &samples, None, backbone, watch)
}

fn sample_key(images: &Data, sample: usize, turn: Turn) -> FileHash {
    if images.has_originals() {
        return file_key(&images.files()[sample], images.conventions().tones(), turn);
    }
    let shape = images.shape();
    let salt = blake3::hash(format!("{} {}", shape.channels, shape.height).as_bytes());
    blake3::keyed_hash(salt.as_bytes(), &images.sample(sample)).into()
}

/// The share of a set's photos whose features this machine has yet to compute.
pub(crate) fn uncached_share(env: &Env, images: &Data, id: &BackboneId) -> f64 {
    let keys =
        (0..images.sample_count()).map(|sample| (sample_key(images, sample, Turn::First), ()));
    let keys = BTreeMap::from_iter(keys);
    keys.len().saturating_sub(FeatureCache::count_cached(env, id, &keys)) as f64
        / keys.len().max(1) as f64
}

fn of_samples(
    env: &Env,
    images: &Data,
    samples: &[usize],
    source: Option<&Source>,
    backbone: Loaded<'_>,
    watch: &mut TryWatch<'_>,
) -> Result<StoredRows, FeaturesError> {
    // Without turned files both orders give the same features, and older caches serve as they are.
    let [own, other] = if backbone.id.side().is_some() || images.has_turned_files() {
        [Turn::First, Turn::Last]
    } else {
        [Turn::Last, Turn::First]
    };
    let frame = backbone.id.frame();

    let key = |sample, turn| sample_key(images, sample, turn);
    let keys = Vec::from_iter(samples.iter().map(|sample| key(*sample, own)));
    let mut work = Extraction::new(env, &keys, backbone, &|photo| Some(photo.to_vec()), watch)?;
    if images.has_originals() && backbone.id.side().is_none() && !work.missing.is_empty() {
        let upright = samples.iter().filter(|sample| !images.is_turned(**sample));
        work.adopt_twins(upright.map(|sample| (key(*sample, other), key(*sample, own))).collect());
    }

    work.complete(|work| {
        if work.failure.is_some() {
            return;
        }
        let wanted = Vec::from_iter(work.missing.values().map(|copies| samples[copies[0]]));
        let mut offered = 0;
        let read = images.each_photo(&wanted, frame, env.threads(), &mut |sample, photo| {
            work.offer(key(sample, own), &photo);
            offered += 1;
            work.failure.is_none()
        });
        if offered < wanted.len() {
            work.failure.get_or_insert(match read {
                Ok(()) => FeaturesError::changed(source),
                Err(error) => error.into(),
            });
        }
    })
}

/// The kind of features, the network that computes them, and the machines that help.
#[derive(Clone, Copy)]
struct Loaded<'a> {
    id: &'a BackboneId,
    network: &'a Extractor,
    help: Option<&'a Team>,
}

/// Turns a file or an image into the backbone's input.
type Prepare<'a> = dyn Fn(&[u8]) -> Option<Vec<u8>> + Sync + 'a;

struct Extraction<'a, 'w> {
    env: &'a Env,
    backbone: Loaded<'a>,
    prepare: &'a Prepare<'a>,
    watch: &'a mut TryWatch<'w>,
    pool: Pool,
    cache: Option<OwnCache>,
    /// Set while a team helps.
    shared: Option<SharedWork<'a>>,
    /// The samples of each image that has no features yet; duplicates have several.
    missing: BTreeMap<FileHash, Vec<usize>>,
    /// The number of images that the cache lacked.
    total: usize,
    batch: BTreeMap<FileHash, Vec<u8>>,
    features: StoredRows,
    /// The first error, which ends the work. A cancellation replaces it, and also drops the work that is under way.
    failure: Option<FeaturesError>,
    claim: Option<Claim>,
}

impl<'a, 'w> Extraction<'a, 'w> {
    /// Starts with the features that the cache has for the samples' `keys`.
    fn new(
        env: &'a Env,
        keys: &[FileHash],
        backbone: Loaded<'a>,
        prepare: &'a Prepare<'a>,
        watch: &'a mut TryWatch<'w>,
    ) -> Result<Self, FeaturesError> {
        let width = feature_bytes(backbone.id);
        let room = memory::require(keys.len() as u64 * PHOTO_BYTES);
        let features = room
            .and_then(|()| StoredRows::new(scratch_store(env), keys.len(), width))
            .map_err(FeaturesError::disk)?;
        let mut missing = BTreeMap::<_, Vec<_>>::new();
        for (at, key) in keys.iter().enumerate() {
            missing.entry(*key).or_default().push(at);
        }

        let pool = Pool::new(feature_threads(env));
        let mut work = Self {
            env,
            backbone,
            prepare,
            watch,
            pool,
            cache: None,
            shared: None,
            missing,
            total: 0,
            batch: BTreeMap::new(),
            features,
            failure: None,
            claim: None,
        };

        match OwnCache::open(env, backbone.id) {
            Ok(mut cache) => {
                // Pairs that share one network are different jobs.
                let salt = blake3::hash(backbone.id.key().as_bytes());
                let job = blake3::keyed_hash(salt.as_bytes(), keys.as_flattened());
                work.take_cached(&mut cache, &job)?;
                // The set itself comes first.
                let needed = 2 * work.missing.len() as u64 * width as u64;
                if needed <= disk_room(&scratch_folder(env)).max(cache_size()) {
                    work.cache = Some(cache);
                }
            }
            Err(error) => tracing::debug!(%error, "features are not cached"),
        }
        Ok(Self { total: work.missing.len(), ..work })
    }

    /// If another command is at work on the same photos, this one shows that progress until it ends or stalls.
    fn take_cached(&mut self, cache: &mut OwnCache, job: &blake3::Hash) -> Result<(), Cancelled> {
        let before = cache.records();
        self.put_cached(cache);
        let wanted = self.missing.len();
        if wanted == 0 {
            return Ok(());
        }

        self.claim = cache
            .claim(job, &before, |done| (self.watch)((done as usize).min(wanted - 1), wanted))?;
        if cache.records() != before {
            self.put_cached(cache);
        }
        Ok(())
    }

    fn put_cached(&mut self, cache: &mut OwnCache) {
        for key in cache.look_up(&self.missing) {
            if let Some(features) = cache.get(&key) {
                self.put(&key, &features);
            }
        }
    }

    fn put(&mut self, key: &FileHash, features: &[u8]) {
        if let Some(samples) = self.missing.remove(key)
            && let Err(error) = self.features.put(&samples, features)
        {
            self.failure.get_or_insert(FeaturesError::disk(error));
        }
    }

    fn check(&mut self) -> Result<(), FeaturesError> {
        self.failure.take().map_or(Ok(()), Err)
    }

    fn is_cancelled(&self) -> bool {
        self.failure.as_ref().is_some_and(FeaturesError::is_cancelled)
    }

    fn row(&self, sample: usize) -> Vec<u8> {
        self.features.read(sample..sample + 1).row(0).to_vec()
    }

    /// Takes the features that are cached under other keys. `twins` gives the own key for each.
    fn adopt_twins(&mut self, twins: BTreeMap<FileHash, FileHash>) {
        let Some(mut cache) = self.cache.take() else { return };
        for key in cache.look_up(&twins) {
            if let Some(features) = cache.get(&key) {
                self.put(&twins[&key], &features);
            }
        }
        self.cache = Some(cache);
        self.total = self.missing.len();
    }

    fn put_and_cache(&mut self, key: &FileHash, features: &[u8]) {
        self.put(key, features);
        self.cache.take_if(|cache| cache.add(key, features).is_err());
    }

    fn offer(&mut self, key: FileHash, image: &[u8]) {
        if self.missing.contains_key(&key) {
            self.batch.insert(key, image.to_vec());
        }
        if self.batch.len() >= self.backbone.network.batch() * self.pool.count() {
            self.flush();
        }
    }

    fn report(&mut self) {
        let delivered = self.shared.as_ref().map_or(0, SharedWork::delivered);
        let done = self.total - self.missing.len() + delivered;
        if let Err(cancelled) = (self.watch)(done, self.total) {
            self.failure = Some(cancelled.into());
        }
    }

    fn wait_while_paused(&mut self) {
        while self.env.is_paused() && !self.is_cancelled() {
            self.report();
            if let Err(cancelled) = self.env.sleep(CONTROL_POLL) {
                self.failure = Some(cancelled.into());
            }
        }
    }

    fn flush(&mut self) {
        let _working = Working::new();
        if !self.batch.is_empty() {
            self.wait_while_paused();
        }
        let batch = Vec::from_iter(mem::take(&mut self.batch));
        if self.is_cancelled() {
            return;
        }

        let prepare = self.prepare;
        let id = self.backbone.id;
        let photos = self.pool.map(&batch, |(key, image)| {
            let mut input = prepare(image)?;
            if id.is_jpeg() {
                input = encode_jpeg_input(&input, id.frame().side());
            }
            Some((*key, input))
        });
        self.compute(&Vec::from_iter(photos.into_iter().flatten()));
    }

    /// Computes the features of reduced photos, or hands them to a helper.
    fn compute(&mut self, photos: &[(FileHash, Vec<u8>)]) {
        let Loaded { id, network, .. } = self.backbone;
        let (keys, inputs): (Vec<_>, Vec<_>) =
            photos.iter().map(|(key, photo)| (*key, &photo[..])).unzip();
        let rows = if let Some(shared) = &mut self.shared {
            for (key, photo) in keys.into_iter().zip(inputs) {
                shared.add(key, photo);
            }
            shared.take_own()
        } else if let (Some(cache), Extractor::Photos(backbone)) = (&self.cache, network)
            && let Some(features) = cache.complete(backbone, id, &self.pool, photos)
        {
            keyed_rows(&keys, &features)
        } else {
            keyed_rows(&keys, &network.features_on(&self.pool, id, &inputs))
        };

        for (key, features) in rows {
            self.put_and_cache(&key, &features);
        }
        self.report();
    }

    /// Computes the missing features of the images that `offer_all` offers.
    fn complete(mut self, offer_all: impl Fn(&mut Self)) -> Result<StoredRows, FeaturesError> {
        if let Some(help) = self.backbone.help {
            self.share(help, &offer_all);
        }
        // After a team, only the photos of expelled helpers are left.
        if !self.missing.is_empty() {
            offer_all(&mut self);
        }
        self.flush();
        self.check().map(|()| self.features)
    }

    /// Takes what helpers computed earlier, perhaps without any audit, if it passes the audits of this run.
    fn adopt_if_sound(
        &mut self,
        cache: &mut FeatureCache,
        team: &Team,
        offer_all: impl Fn(&mut Self),
    ) -> bool {
        let found = cache.look_up(&self.missing);
        let records = || found.iter().filter_map(|key| Some((key, cache.get(key)?)));
        let claimed: BTreeMap<_, _> =
            records().map(|(key, features)| (*key, blake3::hash(&features))).collect();
        let keys: Vec<&FileHash> = claimed.keys().collect();
        let audited: BTreeMap<_, _> = team
            .draw_audits(keys.len())
            .into_iter()
            .filter_map(|at| self.missing.remove_entry(keys[at]))
            .collect();

        if !audited.is_empty() {
            let rest = mem::replace(&mut self.missing, audited.clone());
            self.total = audited.len();
            offer_all(self);
            self.flush();
            self.missing.extend(rest);
        }
        if self.failure.is_some() {
            // An unfinished audit says nothing against the cache.
            return true;
        }

        let is_sound = audited
            .iter()
            .all(|(key, samples)| blake3::hash(&self.row(samples[0])) == claimed[key]);
        if !claimed.is_empty() {
            team.on_cache_audited(is_sound);
        }
        if is_sound {
            for (key, features) in records() {
                if claimed.get(key) == Some(&blake3::hash(&features)) {
                    self.put(key, &features);
                }
            }
        }
        is_sound
    }

    /// Works with a team: first takes what helpers have cached, and then deals out the rest.
    fn share(&mut self, team: &'a Team, offer_all: impl Fn(&mut Self)) {
        let Loaded { id, network, .. } = self.backbone;

        let mut cache = FeatureCache::of_helpers(self.env, id).ok();
        if let Some(earlier) = &mut cache
            && !self.adopt_if_sound(earlier, team, &offer_all)
            && earlier.clear().is_err()
        {
            cache = None;
        }
        self.total = self.missing.len();
        if self.missing.is_empty() || self.is_cancelled() {
            return;
        }

        // In the extraction's pool, the next photos would wait for the audits.
        let pool = Pool::new(self.pool.count());
        let (extractor, backbone) = (network.clone(), id.clone());
        let compute =
            Box::new(move |photos: &[&[u8]]| extractor.features_on(&pool, &backbone, photos));
        let cache = cache.map(|cache| Box::new(cache) as Box<dyn HelperCache>);
        let round = Round::for_features(id);
        self.shared = Some(SharedWork::new(
            self.env,
            team,
            &round,
            cache,
            network.batch() * self.pool.count(),
            compute,
        ));
        offer_all(self);
        self.flush();
        self.drain();

        // A cancelled round is never finished, because that would compute all of its open pieces.
        if let Some(mut shared) = self.shared.take()
            && !self.is_cancelled()
        {
            for (key, features) in shared.finish() {
                self.put(&key, &features);
            }
        }
    }

    /// Completes the photos that have been handed out.
    fn drain(&mut self) {
        let _working = Working::new();
        while !self.is_cancelled()
            && let Some(shared) = &mut self.shared
        {
            let has_more = shared.drain_piece();
            for (key, features) in shared.take_own() {
                self.put_and_cache(&key, &features);
            }
            self.report();
            if !has_more {
                return;
            }
            self.wait_while_paused();
        }
    }
}

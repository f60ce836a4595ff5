//! Computes the features of a set of images, on all cores.
//!
//! Labels, splits and order come from the set as it was read. Its files are then read again, at the backbone's size.

pub(super) mod pending_features;
mod shared;
pub(super) mod team;
pub(super) mod with_help;

use std::{collections::BTreeMap, mem, path::Path, rc::Rc};

use self::{
    shared::{SharedWork, keyed_rows},
    with_help::Help,
};
use super::{error::FeaturesError, weights::Backbone};
use crate::{
    cache::features::{KEY_START, PhotoCache},
    data::{
        BackboneId, Data, DecodedPhotos, FileHash, Source, Tones, Turn, Watch, images_below,
        is_turned, photo,
    },
    ff::Workers as _,
    spec::feature_count,
    system::{
        activity::{Working, is_paused},
        pool::Pool,
    },
};

/// Each thread may hold a photo of 64 megapixels.
pub(super) const MAX_THREADS: usize = 8;
/// Files in memory at a time, per thread.
pub(super) const BATCH: usize = 4;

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
    extract_with(images, source, backbone, Turn::First, None, &DecodedPhotos::default(), watch)
}

/// As [`extract`], with a choice of when photos get their Exif orientation, and of a team that helps.
pub(crate) fn extract_with(
    images: Data,
    source: Option<&Source>,
    backbone: &BackboneId,
    turn: Turn,
    help: Option<Help<'_>>,
    decoded: &DecodedPhotos,
    watch: &mut Watch<'_>,
) -> Result<Data, FeaturesError> {
    if !images.are_images() {
        return Err(FeaturesError::NotImages);
    }
    let id = backbone;
    let network = Backbone::cached(id)?;
    let backbone = Loaded { id, network: &network, help };
    let features = match source {
        Some(Source::Folder { path }) if !images.files().is_empty() => {
            of_files(&images, images.files(), path, backbone, turn, decoded, watch)?
        }
        _ => of_pixels(&images, backbone, watch),
    };
    Ok(images.with_features(id.clone(), feature_count(id), features))
}

/// Passes image files to its argument.
pub(super) type Visit<'a> = dyn FnMut(&mut dyn FnMut(&[u8])) + 'a;

/// The features of each of `files`, or `None` if it is no usable image. `visit` is called if the cache lacks any.
pub(super) fn of_image_files(
    files: &[FileHash],
    id: &BackboneId,
    visit: &mut Visit<'_>,
    watch: &mut Watch<'_>,
) -> Result<Vec<Option<Vec<u8>>>, FeaturesError> {
    if files.is_empty() {
        return Ok(Vec::new());
    }
    let network = Backbone::cached(id)?;
    let backbone = Loaded { id, network: &network, help: None };
    let key = |file: &FileHash| file_key(file, Tones::default(), Turn::First);
    let prepare = |file: &[u8]| photo(file, Tones::default(), id.frame()).ok();
    let mut work = Extraction::new(files.iter().map(key), backbone, &prepare, watch);
    if !work.missing.is_empty() {
        visit(&mut |file| work.offer(key(blake3::hash(file).as_bytes()), file));
        work.flush();
    }
    let rows = files.iter().zip(work.features.chunks_exact(feature_count(id)));
    Ok(rows
        .map(|(file, row)| (!work.missing.contains_key(&key(file))).then(|| row.to_vec()))
        .collect())
}

/// The cache key of a file's features. Those of [`Turn::Last`] are the keys of version 0.2.0.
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
pub(crate) fn forget_photos(files: &std::collections::BTreeSet<FileHash>) {
    let ways = (1..=16)
        .flat_map(|bits| [Turn::First, Turn::Last].map(|turn| (Tones::of_bits(bits), turn)));
    let keys =
        ways.flat_map(|(tones, turn)| files.iter().map(move |file| file_key(file, tones, turn)));
    crate::cache::features::erase(&keys.filter_map(|key| key.first_chunk().copied()).collect());
}

/// The features of some samples of a folder. They are cached, so the whole set does not compute them again.
pub(crate) fn extract_some(
    images: &Data,
    samples: &[usize],
    path: &Path,
    id: &BackboneId,
    help: Option<Help<'_>>,
    decoded: &DecodedPhotos,
    watch: &mut Watch<'_>,
) -> Result<Vec<u8>, FeaturesError> {
    let files: Vec<FileHash> = samples.iter().map(|sample| images.files()[*sample]).collect();
    let backbone = Loaded { id, network: &*Backbone::cached(id)?, help };
    of_files(images, &files, path, backbone, Turn::First, decoded, watch)
}

fn of_files(
    images: &Data,
    files: &[FileHash],
    path: &Path,
    backbone: Loaded<'_>,
    turn: Turn,
    decoded: &DecodedPhotos,
    watch: &mut Watch<'_>,
) -> Result<Vec<u8>, FeaturesError> {
    let tones = images.conventions().tones();
    // Without turned files both orders give the same features, and older caches serve as they are.
    let [own, other] =
        match backbone.id.side().is_some() || turn == Turn::First && images.has_turned_files() {
            true => [Turn::First, Turn::Last],
            false => [Turn::Last, Turn::First],
        };
    let key = |file: &FileHash| file_key(file, tones, own);
    let prepare = |file: &[u8]| decoded.photo(file, tones, backbone.id.frame().turned(own)).ok();
    let mut work = Extraction::new(files.iter().map(key), backbone, &prepare, watch);
    if !work.missing.is_empty() {
        work.find_twins(files.iter().map(|file| [key(file), file_key(file, tones, other)]));
    }
    let offer_all = |work: &mut Extraction<'_, '_>| {
        // An unreadable file matters only if it is a sample, which the count reveals.
        let _ = images_below(path, &mut |_, file| {
            file.into_iter().for_each(|file| work.offer(key(blake3::hash(file).as_bytes()), file));
        });
    };
    work.complete(offer_all).ok_or_else(|| FeaturesError::Changed(path.to_owned()))
}

fn of_pixels(images: &Data, backbone: Loaded<'_>, watch: &mut Watch<'_>) -> Vec<u8> {
    let threads = Pool::default_threads(1);
    let (test, _) = images.test(threads);
    let splits = [images.train(threads), test];
    let rows = || splits.into_iter().flat_map(|split| (0..split.count()).map(|at| split.row(at)));
    let shape = images.shape();
    let salt = blake3::hash(format!("{} {}", shape.channels, shape.height).as_bytes());
    let key = |row: &[u8]| *blake3::keyed_hash(salt.as_bytes(), row).as_bytes();
    let prepare = |row: &[u8]| Some(images.as_photo(row, backbone.id.frame()));
    let work = Extraction::new(rows().map(key), backbone, &prepare, watch);
    work.complete(|work| rows().for_each(|row| work.offer(key(row), row))).unwrap_or_default()
}

fn fill_rows(features: &mut [u8], samples: &[usize], row: &[u8]) {
    for sample in samples {
        features[sample * row.len()..][..row.len()].copy_from_slice(row);
    }
}

/// How often a paused extraction looks whether it may go on.
const PAUSE_POLL: std::time::Duration = std::time::Duration::from_millis(250);

/// The kind of features, the network that computes them, and the machines that help.
#[derive(Clone, Copy)]
struct Loaded<'a> {
    id: &'a BackboneId,
    network: &'a Backbone,
    help: Option<Help<'a>>,
}

/// Turns a file or an image into the backbone's input.
type Prepare<'a> = dyn Fn(&[u8]) -> Option<Vec<u8>> + Sync + 'a;

struct Extraction<'a, 'w> {
    backbone: Loaded<'a>,
    prepare: &'a Prepare<'a>,
    watch: &'a mut Watch<'w>,
    pool: Rc<Pool>,
    cache: Option<PhotoCache>,
    /// Set while a team helps.
    shared: Option<SharedWork<'a>>,
    /// The samples of each image that has no features yet; duplicates have several.
    missing: BTreeMap<FileHash, Vec<usize>>,
    /// The number of images that the cache lacked.
    total: usize,
    /// Cached features of missing images, which are right if the image has no Exif orientation.
    twins: BTreeMap<FileHash, Vec<u8>>,
    batch: BTreeMap<FileHash, Vec<u8>>,
    /// Reduced photos that helpers get later, by the number of overlapped steps that can do without them.
    deferred: BTreeMap<usize, BTreeMap<FileHash, Vec<u8>>>,
    features: Vec<u8>,
}

impl<'a, 'w> Extraction<'a, 'w> {
    /// Starts with the features that the cache has for the samples' `keys`.
    fn new(
        keys: impl Iterator<Item = FileHash>,
        backbone: Loaded<'a>,
        prepare: &'a Prepare<'a>,
        watch: &'a mut Watch<'w>,
    ) -> Self {
        let mut missing = BTreeMap::<_, Vec<_>>::new();
        let mut count = 0;
        for key in keys {
            missing.entry(key).or_default().push(count);
            count += 1;
        }
        let pool = Rc::new(Pool::new(Pool::default_threads(1).min(MAX_THREADS)));
        let batch = BTreeMap::new();
        let features = vec![0; count * feature_count(backbone.id)];
        let mut work = Self {
            backbone,
            prepare,
            watch,
            pool,
            cache: None,
            shared: None,
            missing,
            total: 0,
            twins: BTreeMap::new(),
            batch,
            deferred: BTreeMap::new(),
            features,
        };
        let cache = PhotoCache::of_user(backbone.id);
        let cache =
            cache.inspect_err(|error| tracing::debug!(%error, "features are not cached")).ok();
        cache.iter().for_each(|cache| cache.read(|key, features| work.put(key, features)));
        Self { cache, total: work.missing.len(), ..work }
    }

    fn put(&mut self, key: &FileHash, features: &[u8]) {
        fill_rows(&mut self.features, &self.missing.remove(key).unwrap_or_default(), features);
    }

    /// Looks up the missing images by their other keys: `keys` has pairs of an image's own and its other one.
    fn find_twins(&mut self, keys: impl Iterator<Item = [FileHash; 2]>) {
        let wanted = keys.filter(|[own, _]| self.missing.contains_key(own));
        let wanted: BTreeMap<_, _> = wanted.map(|[own, other]| (other, own)).collect();
        let Some(cache) = &self.cache else { return };
        cache.read(|key, features| {
            self.twins.extend(wanted.get(key).map(|own| (*own, features.to_vec())));
        });
    }

    fn put_and_cache(&mut self, key: &FileHash, features: &[u8]) {
        self.put(key, features);
        self.cache.take_if(|cache| cache.add(key, features).is_err());
    }

    fn offer(&mut self, key: FileHash, image: &[u8]) {
        if let Some(features) = self.twins.remove(&key).filter(|_| !is_turned(image)) {
            self.put_and_cache(&key, &features);
        }
        if self.missing.contains_key(&key) {
            self.batch.insert(key, image.to_vec());
        }
        if self.batch.len() >= BATCH * self.pool.count() {
            self.flush();
        }
    }

    fn report(&mut self) {
        let delivered = self.shared.as_ref().map_or(0, SharedWork::delivered);
        (self.watch)(self.total - self.missing.len() + delivered, self.total);
    }

    fn wait_while_paused(&mut self) {
        while is_paused() {
            self.report();
            std::thread::sleep(PAUSE_POLL);
        }
    }

    fn flush(&mut self) {
        let _working = Working::new();
        if !self.batch.is_empty() {
            self.wait_while_paused();
        }
        let prepare = self.prepare;
        let batch: Vec<_> = mem::take(&mut self.batch).into_iter().collect();
        let photos = self.pool.map(&batch, |(key, image)| Some((*key, prepare(image)?)));
        let mut due = Vec::new();
        for (key, photo) in photos.into_iter().flatten() {
            if let Some(steps) = self.deferral(&key) {
                self.deferred.entry(steps).or_default().insert(key, photo);
            } else {
                due.push((key, photo));
            }
        }
        self.compute(&due);
    }

    /// Computes the features of reduced photos, or hands them to a helper.
    fn compute(&mut self, photos: &[(FileHash, Vec<u8>)]) {
        let Loaded { id, network, .. } = self.backbone;
        let (keys, photos): (Vec<_>, Vec<_>) =
            photos.iter().map(|(key, photo)| (*key, &photo[..])).unzip();
        let rows = if let Some(shared) = &mut self.shared {
            keys.into_iter().zip(photos).for_each(|(key, photo)| shared.add(key, photo));
            shared.take_own()
        } else {
            keyed_rows(&keys, &network.features_on(&self.pool, id, &photos))
        };
        rows.iter().for_each(|(key, features)| self.put_and_cache(key, features));
        self.report();
    }

    /// Computes the missing features of the images that `offer_all` offers; `None` if one is never offered.
    fn complete(mut self, offer_all: impl Fn(&mut Self)) -> Option<Vec<u8>> {
        if let Some(help) = self.backbone.help {
            self.share(help, &offer_all);
        }
        // After a team, only the photos of expelled helpers are left.
        if !self.missing.is_empty() {
            offer_all(&mut self);
        }
        self.flush();
        self.missing.is_empty().then_some(self.features)
    }
}

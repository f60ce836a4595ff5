//! Samples of one width, in a store or still being downloaded. Reordering or dividing stored ones copies only their places.
//!
//! Rule: a sample that cannot be read is black, and `check` fails from then on. Callers check before they use a result.

use std::{
    io,
    ops::Range,
    panic::RefUnwindSafe,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
};

use super::records::{IN_MEMORY, Place, SampleStore, cache_size};
use crate::{
    images::Images,
    limits::{memory, set_bytes},
};

/// A sample of a set on disk could not be read.
#[derive(Clone, Debug, thiserror::Error)]
#[error("the samples in the cache cannot be read any more ({0}); run the command again")]
pub struct LostSampleError(String);

impl LostSampleError {
    /// Fails if a failure has been noted.
    pub(super) fn check(failure: &OnceLock<String>) -> Result<(), Self> {
        failure.get().map_or(Ok(()), |reason| Err(Self(reason.clone())))
    }
}

/// The bytes that are read at a time to fill the cache.
const WINDOW: u64 = 1 << 20;

/// The bytes of all samples in the cache.
static CACHED_BYTES: AtomicU64 = AtomicU64::new(0);

#[derive(Debug)]
struct Cached(Images);

impl Drop for Cached {
    fn drop(&mut self) {
        CACHED_BYTES.fetch_sub(self.0.pixels.len() as u64, Ordering::Relaxed);
    }
}

/// Samples by number. They can arrive in any order, and are black until then.
#[derive(Debug)]
pub struct StoredRows {
    store: Arc<SampleStore>,
    /// A record that is shorter than a sample is repeated, which turns grey into RGB.
    places: Vec<Place>,
    width: usize,
    /// Shared with all selections.
    failure: Arc<OnceLock<String>>,
    fits_cache: OnceLock<bool>,
    cached: OnceLock<Cached>,
}

impl Clone for StoredRows {
    fn clone(&self) -> Self {
        self.with_places(self.places.clone())
    }
}

impl StoredRows {
    /// Room for `count` samples. Fails if they exceed a limit or the disk.
    pub fn new(store: SampleStore, count: usize, width: usize) -> io::Result<Self> {
        store.make_room(set_bytes(count, width)?)?;
        let mut places = memory::reserved(count)?;
        places.resize(count, Place::default());
        Ok(Self::from_places(store.into(), places, width))
    }

    /// Consecutive samples that are in memory already.
    pub fn from_bytes(bytes: Vec<u8>, width: usize) -> Self {
        let offsets = (IN_MEMORY..).step_by(width);
        let places = offsets
            .zip(bytes.chunks_exact(width))
            .map(|(offset, row)| Place::of(offset, row))
            .collect();
        Self::from_places(SampleStore::from_bytes(bytes).into(), places, width)
    }

    /// `count` times the same sample.
    pub fn repeated(row: Vec<u8>, count: usize) -> Self {
        let width = row.len();
        Self::from_bytes(row, width).select(std::iter::repeat_n(0, count))
    }

    /// Room for other samples on the same disk.
    pub(crate) fn beside(&self, count: usize, width: usize) -> io::Result<Self> {
        Self::new(self.store.beside(), count, width)
    }

    pub(crate) fn from_places(store: Arc<SampleStore>, places: Vec<Place>, width: usize) -> Self {
        Self {
            store,
            places,
            width,
            failure: Arc::default(),
            fits_cache: OnceLock::new(),
            cached: OnceLock::new(),
        }
    }

    fn with_places(&self, places: Vec<Place>) -> Self {
        Self {
            failure: Arc::clone(&self.failure),
            ..Self::from_places(Arc::clone(&self.store), places, self.width)
        }
    }

    /// Gives all these samples one row. Fails if the disk is full.
    pub fn put(&mut self, samples: &[usize], row: &[u8]) -> io::Result<()> {
        let place = self.store.append(row)?;
        for sample in samples {
            self.places[*sample] = place;
        }
        Ok(())
    }

    /// Stores the consecutive samples from `first` on.
    pub(crate) fn put_many(&mut self, first: usize, rows: &[u8]) -> io::Result<()> {
        self.put_each(first..self.places.len(), rows)
    }

    fn put_each(&mut self, samples: impl Iterator<Item = usize>, rows: &[u8]) -> io::Result<()> {
        let offsets = (self.store.write(rows)?..).step_by(self.width);
        for (sample, (row, offset)) in samples.zip(rows.chunks_exact(self.width).zip(offsets)) {
            self.places[sample] = Place::of(offset, row);
        }
        Ok(())
    }

    /// A temporary copy in sorted runs, as an external merge sort makes them. A pass over it reads each run from front
    /// to back, so the system can read ahead. `None` if the samples are in order already, or the disk is too full.
    pub(crate) fn in_sorted_runs(&self, run_bytes: usize) -> Option<Self> {
        if self.places.is_sorted_by_key(|place| place.offset()) {
            return None;
        }
        let mut copy = Self::new(self.store.beside(), self.places.len(), self.width).ok()?;
        copy.failure = Arc::clone(&self.failure);
        let mut order = memory::reserved(self.places.len()).ok()?;
        order.extend(0..self.places.len());
        order.sort_unstable_by_key(|sample| self.places[*sample].offset());
        for run in order.chunks_mut((run_bytes / (self.width + 2 * size_of::<Place>())).max(1)) {
            run.sort_unstable();
            let rows = self.select(run.iter().copied()).read_in_bulk();
            copy.put_each(run.iter().copied(), &rows.pixels).ok()?;
        }
        Some(copy)
    }

    pub(crate) fn width(&self) -> usize {
        self.width
    }

    pub(crate) fn select(&self, samples: impl Iterator<Item = usize>) -> Self {
        self.with_places(samples.map(|sample| self.places[sample]).collect())
    }

    /// `other` is of the same store.
    pub(crate) fn followed_by(&self, other: &Self) -> Self {
        self.with_places([&self.places[..], &other.places].concat())
    }

    /// These samples, in this order.
    pub fn read(&self, samples: impl ExactSizeIterator<Item = usize>) -> Images {
        let mut pixels = vec![0; samples.len() * self.width];
        for (sample, row) in samples.zip(pixels.chunks_exact_mut(self.width)) {
            let place = self.places[sample];
            let (record, rest) = row.split_at_mut(place.len().min(self.width));
            if record.is_empty() {
                continue;
            }
            self.read_into(place, record);
            for plane in rest.chunks_exact_mut(record.len()) {
                plane.copy_from_slice(record);
            }
        }
        Images { width: self.width, pixels }
    }

    fn read_into(&self, place: Place, record: &mut [u8]) {
        if let Err(error) = self.store.read_into(place, record) {
            self.failure.get_or_init(|| error.to_string());
            record.fill(0);
        }
    }

    /// A sample as it was stored, whatever its length.
    pub(super) fn record(&self, sample: usize) -> Vec<u8> {
        let place = self.places[sample];
        let mut record = vec![0; place.len()];
        self.read_into(place, &mut record);
        record
    }

    pub(super) fn record_lens(&self) -> impl Iterator<Item = usize> {
        self.places.iter().map(|place| place.len())
    }

    /// All samples. They are read in the order of the file, and many at a time.
    fn read_in_bulk(&self) -> Images {
        let mut order =
            Vec::from_iter(self.places.iter().map(|place| place.offset() / WINDOW).zip(0_u32..));
        order.sort_unstable();
        let mut pixels = vec![0; self.places.len() * self.width];
        let mut window = Vec::new();
        for near in order.chunk_by(|(one, _), (other, _)| one == other) {
            let samples = near.iter().map(|(_, sample)| *sample as usize);
            let offsets = samples.clone().map(|sample| self.places[sample].offset());
            let start = offsets.clone().min().unwrap_or(0);
            window
                .resize((offsets.max().unwrap_or(0) - start).min(WINDOW) as usize + self.width, 0);
            // What is missing from the window is read on its own, which also notes a failure.
            let _ = self.store.read_unchecked(start, &mut window);
            for sample in samples {
                let row = &mut pixels[sample * self.width..][..self.width];
                match self.places[sample]
                    .within(&window, start)
                    .filter(|record| record.len() == row.len())
                {
                    Some(record) => row.copy_from_slice(record),
                    None => row.copy_from_slice(&self.read(sample..sample + 1).pixels),
                }
            }
        }
        Images { width: self.width, pixels }
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.places.len() as u64 * self.width as u64
    }

    /// All samples in memory, whether or not they fit the cache.
    pub(crate) fn all(&self) -> &Images {
        let Cached(images) = self.cached.get_or_init(|| {
            CACHED_BYTES.fetch_add(self.bytes(), Ordering::Relaxed);
            Cached(self.read_in_bulk())
        });
        images
    }

    /// All samples in memory, if they fit the cache. A part would gain little, because every epoch has another order.
    pub(crate) fn cached(&self) -> Option<&Images> {
        let fits = self.fits_cache.get_or_init(|| {
            let needed = self.bytes() + size_of_val(&self.places[..]) as u64;
            CACHED_BYTES.load(Ordering::Relaxed) + needed <= cache_size()
        });
        fits.then(|| self.all())
    }

    pub(crate) fn is_cached(&self) -> bool {
        self.cached.get().is_some()
    }

    pub(crate) fn check(&self) -> Result<(), LostSampleError> {
        LostSampleError::check(&self.failure)
    }
}

/// The content of a set that is still being downloaded.
pub trait ArrivingContent: Send + Sync + RefUnwindSafe {
    /// Asks for these bytes before all others.
    fn prioritize(&self, range: Range<u64>);

    /// Waits until these bytes are here and verified. An error says why they never will be.
    fn read(&self, range: Range<u64>) -> Result<Vec<u8>, String>;
}

/// Consecutive samples of such content. As in a store, one that cannot be read is black, and `check` then fails.
pub(crate) struct ArrivingRows {
    content: Arc<dyn ArrivingContent>,
    /// Where each sample begins, and where the last ends.
    bounds: Vec<u64>,
    width: usize,
    failure: OnceLock<String>,
}

impl ArrivingRows {
    pub(crate) fn new(content: Arc<dyn ArrivingContent>, bounds: Vec<u64>, width: usize) -> Self {
        Self { content, bounds, width, failure: OnceLock::new() }
    }

    pub(crate) fn width(&self) -> usize {
        self.width
    }

    fn range(&self, sample: usize) -> Range<u64> {
        self.bounds[sample]..self.bounds[sample + 1]
    }

    pub(crate) fn prioritize(&self, samples: &[usize]) {
        for sample in samples {
            self.content.prioritize(self.range(*sample));
        }
    }

    /// A sample as the content has it, whatever its length.
    pub(super) fn record(&self, sample: usize) -> Vec<u8> {
        let Range { start, end } = self.range(sample);
        self.content.read(start..end).unwrap_or_else(|reason| {
            self.failure.get_or_init(|| reason);
            vec![0; (end - start) as usize]
        })
    }

    pub(super) fn record_lens(&self) -> impl Iterator<Item = usize> {
        self.bounds.array_windows().map(|[start, end]| (end - start) as usize)
    }

    pub(crate) fn read(&self, samples: &[usize]) -> Images {
        self.prioritize(samples);
        let pixels = samples.iter().flat_map(|sample| self.record(*sample)).collect();
        Images { width: self.width, pixels }
    }

    pub(crate) fn check(&self) -> Result<(), LostSampleError> {
        LostSampleError::check(&self.failure)
    }
}

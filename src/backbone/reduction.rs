//! Puts the photos of a set into the sample store, at the size at which they are tuned.

use std::io;

use super::{default_choice::suits_jpeg, error::FeaturesError};
use crate::{
    cache::files::scratch_store,
    data::{Data, Frame, JpegWriter, Source, StoredRows, TryWatch, rescaled},
    env::Env,
    spec::{Spec, SpecBuilder},
};

/// How a tuning keeps and sends its photos.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PhotoStorage {
    Pixels,
    /// As pixels, at the size of their files where that loses nothing.
    Compact,
    Jpeg,
}

impl PhotoStorage {
    /// For a new run that tunes on these images at this side.
    pub(crate) fn choose(settings: &SpecBuilder, images: &Data, side: usize) -> Self {
        if settings.is_federated() {
            Self::Pixels
        } else if settings.jpeg_photos.unwrap_or_else(|| suits_jpeg(images, side)) {
            Self::Jpeg
        } else {
            Self::Compact
        }
    }

    pub(crate) fn of_run(spec: &Spec) -> Self {
        let named = spec.named_settings();
        if named.jpeg_bytes.is_some() {
            Self::Jpeg
        } else if named.compact_photos {
            Self::Compact
        } else {
            Self::Pixels
        }
    }

    /// The bytes of all photos, as far as they can be told before they are stored.
    pub(crate) fn expected_bytes(self, images: &Data, side: usize) -> u64 {
        let photo = match self {
            Self::Pixels => Frame::whole(side).values(),
            Self::Compact => Frame::whole(side.min(images.usual_side())).values(),
            Self::Jpeg => JpegWriter::usual_len(Frame::whole(side)),
        };
        images.sample_count() as u64 * photo as u64
    }

    /// The space that a helper requires for them. A spec does not tell the size of compact photos.
    pub(crate) fn reserved_bytes(self, images: &Data, side: usize) -> u64 {
        let storage = if self == Self::Compact { Self::Pixels } else { self };
        storage.expected_bytes(images, side)
    }
}

/// Sets that are not image files are resized from their own pixels.
pub(crate) fn reduce(
    env: &Env,
    images: &Data,
    source: &Source,
    frame: Frame,
    storage: PhotoStorage,
    watch: &mut TryWatch<'_>,
) -> Result<Data, FeaturesError> {
    let count = images.sample_count();
    if storage == PhotoStorage::Jpeg {
        let mut files =
            JpegWriter::new(scratch_store(env), count, frame).map_err(FeaturesError::disk)?;
        store_each(env, images, source, frame, watch, |sample, photo| files.put(sample, photo))?;
        return Ok(images.with_jpeg_photos(&files));
    }

    let mut rows =
        StoredRows::new(scratch_store(env), count, frame.values()).map_err(FeaturesError::disk)?;
    store_each(env, images, source, frame, watch, |sample, photo| rows.put(&[sample], photo))?;
    let photos = images.with_photos(frame, &rows);
    if storage != PhotoStorage::Compact {
        return Ok(photos);
    }

    let compact = compact(env, images, &photos, frame);
    env.check()?;
    Ok(compact.unwrap_or(photos))
}

fn store_each(
    env: &Env,
    images: &Data,
    source: &Source,
    frame: Frame,
    watch: &mut TryWatch<'_>,
    mut store: impl FnMut(usize, &[u8]) -> io::Result<()>,
) -> Result<(), FeaturesError> {
    let count = images.sample_count();
    let mut done = 0;
    let mut outcome = Ok(());
    images.each_photo(&Vec::from_iter(0..count), frame, env.threads(), &mut |sample, photo| {
        outcome = store(sample, &photo).map_err(FeaturesError::disk);
        done += 1;
        if let Err(cancelled) = watch(done, count) {
            outcome = Err(cancelled.into());
        }
        outcome.is_ok()
    })?;
    outcome?;
    if done < count { Err(FeaturesError::changed(Some(source))) } else { Ok(()) }
}

/// `photos`, stored at the size of their files. `None` unless enlarging gives every pixel back, or after a cancellation.
fn compact(env: &Env, images: &Data, photos: &Data, frame: Frame) -> Option<Data> {
    let small = Frame::whole(images.usual_side());
    if small.side() >= frame.side() || images.has_oblong_files() {
        return None;
    }
    let count = images.sample_count();
    let mut rows = StoredRows::new(scratch_store(env), count, small.values()).ok()?;
    let mut done = 0;
    let mut keep = |sample, photo: Vec<u8>| {
        let is_kept = env.check().is_ok()
            && rescaled(&photo, small, frame) == photos.sample(sample)
            && rows.put(&[sample], &photo).is_ok();
        done += usize::from(is_kept);
        is_kept
    };
    images.each_photo(&Vec::from_iter(0..count), small, env.threads(), &mut keep).ok()?;
    (done == count).then(|| images.with_photos(frame, &rows))
}

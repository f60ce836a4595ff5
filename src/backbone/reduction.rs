//! Puts the photos of a set into the sample store, at the size at which they are tuned.

use super::error::FeaturesError;
use crate::{
    cache::files::scratch_store,
    data::{Data, Frame, Source, StoredRows, Watch, rescaled},
    system::pool::Pool,
};

/// Sets that are not image files are resized from their own pixels.
pub(crate) fn reduce(
    images: &Data,
    source: &Source,
    frame: Frame,
    watch: &mut Watch<'_>,
) -> Result<Data, FeaturesError> {
    let count = images.sample_count();
    let mut photos =
        StoredRows::new(scratch_store(), count, frame.values()).map_err(FeaturesError::disk)?;
    let mut done = 0;
    let mut written = Ok(());
    images.each_photo(
        &Vec::from_iter(0..count),
        frame,
        Pool::default_threads(1),
        &mut |sample, photo| {
            written = photos.put(&[sample], &photo);
            done += 1;
            watch(done, count);
            written.is_ok()
        },
    )?;
    written.map_err(FeaturesError::disk)?;
    if done < count {
        return Err(FeaturesError::changed(Some(source)));
    }
    Ok(images.with_photos(frame, &photos))
}

/// The same set, with its photos stored at the size of their files. `None` unless enlarging those gives every pixel back.
pub(crate) fn compact(images: &Data, photos: &Data, frame: Frame) -> Option<Data> {
    let small = Frame::whole(images.usual_side());
    if small.side() >= frame.side() || images.has_oblong_files() {
        return None;
    }
    let count = images.sample_count();
    let mut rows = StoredRows::new(scratch_store(), count, small.values()).ok()?;
    let mut done = 0;
    let mut keep = |sample, photo: Vec<u8>| {
        let is_kept = rescaled(&photo, small, frame) == photos.sample(sample)
            && rows.put(&[sample], &photo).is_ok();
        done += usize::from(is_kept);
        is_kept
    };
    images
        .each_photo(&Vec::from_iter(0..count), small, Pool::default_threads(1), &mut keep)
        .ok()?;
    (done == count).then(|| images.with_photos(frame, &rows))
}

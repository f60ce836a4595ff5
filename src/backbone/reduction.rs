//! Writes the photos of a set to a file, at the size at which they are tuned.
//!
//! Labels, splits and order come from the set as it was read. Its files are then read again.

use std::{collections::BTreeMap, fs::File, io, mem, path::Path};

use super::{
    error::FeaturesError,
    extraction::{BATCH, MAX_THREADS},
};
use crate::{
    data::{Data, DecodedPhotos, FileHash, Frame, PhotoWriter, Source, Watch, images_below},
    ff::Workers as _,
    system::pool::Pool,
};

/// `file` is empty. Sets that are not image files are resized from their own pixels.
pub(crate) fn reduce(
    images: &Data,
    source: &Source,
    frame: Frame,
    file: File,
    decoded: &DecodedPhotos,
    watch: &mut Watch<'_>,
) -> Result<Data, FeaturesError> {
    let failed = |error: io::Error| FeaturesError::Disk(error.to_string());
    let mut writer = PhotoWriter::new(images, frame, file).map_err(failed)?;
    if let Source::Folder { path } = source
        && !images.files().is_empty()
    {
        if !of_files(images, path, frame, decoded, &mut writer, watch).map_err(failed)? {
            return Err(FeaturesError::Changed(path.clone()));
        }
    } else {
        of_pixels(images, frame, &mut writer, watch).map_err(failed)?;
    }
    writer.finish().map_err(failed)
}

/// Returns whether every photo was found again.
fn of_files(
    images: &Data,
    path: &Path,
    frame: Frame,
    decoded: &DecodedPhotos,
    writer: &mut PhotoWriter<'_>,
    watch: &mut Watch<'_>,
) -> io::Result<bool> {
    // Duplicates have several samples.
    let mut missing = BTreeMap::<FileHash, Vec<usize>>::new();
    images
        .files()
        .iter()
        .zip(0..)
        .for_each(|(file, at)| missing.entry(*file).or_default().push(at));
    let pool = Pool::new(Pool::default_threads(1).min(MAX_THREADS));
    let tones = images.conventions().tones();
    let mut done = 0;
    let mut written = Ok(());
    let mut flush = |batch: Vec<(Vec<usize>, Vec<u8>)>| {
        let photos = pool.map(&batch, |(_, file)| decoded.photo(file, tones, frame).ok());
        for ((samples, _), photo) in batch.iter().zip(photos) {
            let Some(photo) = photo.filter(|_| written.is_ok()) else { continue };
            written = samples.iter().try_for_each(|sample| writer.put(*sample, &photo));
            done += samples.len();
        }
        watch(done, images.files().len());
    };
    let mut batch = Vec::new();
    // An unreadable file matters only if it is a sample, which the count reveals.
    let _ = images_below(path, &mut |_, file| {
        let Ok(file) = file else { return };
        batch.extend(
            missing.remove(blake3::hash(file).as_bytes()).map(|samples| (samples, file.to_vec())),
        );
        if batch.len() >= BATCH * pool.count() {
            flush(mem::take(&mut batch));
        }
    });
    flush(batch);
    written.map(|()| done == images.files().len())
}

fn of_pixels(
    images: &Data,
    frame: Frame,
    writer: &mut PhotoWriter<'_>,
    watch: &mut Watch<'_>,
) -> io::Result<()> {
    let threads = Pool::default_threads(1);
    let (test, _) = images.test(threads);
    let splits = [images.train(threads), test];
    let total = splits.iter().map(|split| split.count()).sum();
    let rows = splits.into_iter().flat_map(|split| (0..split.count()).map(|at| split.row(at)));
    rows.enumerate().try_for_each(|(sample, row)| {
        watch(sample + 1, total);
        writer.put(sample, &images.as_photo(row, frame))
    })
}

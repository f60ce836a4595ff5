//! Decodes image files in parallel. One thread reads, and a short queue bounds the memory.

use std::{
    num::NonZeroUsize,
    sync::{Arc, mpsc},
    thread,
};

use parking_lot::Mutex;

use super::{file_tree::FileTree, pixel_buffer::PixelBuffer};
use crate::{
    error::DataError,
    picture::{decoded::DecodedPhotos, tones::Tones},
    source::reading::Watch,
};

/// Each thread may hold a photo of 64 megapixels.
const MAX_THREADS: usize = 8;

/// An image's row, and the bytes of its file.
type File = (usize, Vec<u8>);

/// What accompanies a reading without changing its result.
pub(in crate::formats) struct Pass<'a, 'w> {
    pub(in crate::formats) kept: &'a DecodedPhotos,
    pub(in crate::formats) watch: &'a mut Watch<'w>,
}

/// Decodes the files, as squares of `side` pixels if that is given. `split` is the size of the larger split.
pub(super) fn decode_all<T: FileTree>(
    tree: &T,
    locations: &[&T::Location],
    split: usize,
    side: Option<usize>,
    tones: Tones,
    Pass { kept, watch }: &mut Pass<'_, '_>,
) -> Result<PixelBuffer, DataError> {
    let buffer = Mutex::new(PixelBuffer::new(locations.len(), split, tree.max_bytes()));
    let threads = thread::available_parallelism().map_or(1, NonZeroUsize::get).min(MAX_THREADS);
    let (sender, receiver) = mpsc::sync_channel::<File>(threads);
    let receiver = Arc::new(Mutex::new(receiver));
    let decode = |receiver: Arc<Mutex<mpsc::Receiver<File>>>| {
        loop {
            // A separate statement, to release the lock before decoding.
            let next = receiver.lock().recv();
            let Ok((row, bytes)) = next else { return };
            let hash = *blake3::hash(&bytes).as_bytes();
            let image = kept.decode(&bytes, hash, side, tones).map(|image| (image, hash));
            buffer.lock().put(row, image, side.is_some());
        }
    };
    thread::scope(|scope| {
        for _ in 0..threads {
            let receiver = Arc::clone(&receiver);
            scope.spawn(|| decode(receiver));
        }
        // If all decoders panic, sending must fail instead of blocking.
        drop(receiver);
        let mut done = 0;
        let read = tree.read(locations, &mut |row, bytes| {
            watch(done, locations.len());
            done += 1;
            let sent = match bytes {
                Ok(bytes) => sender.send((row, bytes.to_vec())).is_ok(),
                Err(flaw) => {
                    buffer.lock().put(row, Err(flaw), side.is_some());
                    true
                }
            };
            sent && buffer.lock().abort.is_none()
        });
        drop(sender);
        read
    })?;
    Ok(buffer.into_inner())
}

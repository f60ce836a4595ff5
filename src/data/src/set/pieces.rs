//! A set's content in verified pieces: the training labels, the test labels, the training samples and the test samples.

use std::{io, ops::Range, sync::Arc};

use super::{
    manifest::{Manifest, PIECE},
    samples::Split,
};
use crate::{
    label,
    limits::{memory, threads},
    store::{
        arriving::{ArrivingContent, ArrivingRows},
        records::{Place, SampleStore},
        rows::StoredRows,
    },
};

/// A disk answers scattered reads sooner if many are waiting.
const MAX_READERS: usize = 16;
const PIECES_PER_READER: usize = 64;

/// The bytes of `range` that lie in a part with `count` items of `width` bytes. Moves `range` on to the next part.
fn read_part(
    range: &mut Range<u64>,
    count: usize,
    width: usize,
    read: impl Fn(Range<usize>) -> Vec<u8>,
    bytes: &mut Vec<u8>,
) {
    let width = width as u64;
    let len = count as u64 * width;
    let Range { start, end } = *range;
    *range = start.saturating_sub(len)..end.saturating_sub(len);
    let end = end.min(len);
    if start < end {
        let items = read((start / width) as usize..end.div_ceil(width) as usize);
        bytes.extend_from_slice(&items[(start % width) as usize..][..(end - start) as usize]);
    }
}

/// A range of the content, as far as there is any.
pub(super) fn read(splits: &[Split; 2], manifest: &Manifest, mut range: Range<u64>) -> Vec<u8> {
    let classes = manifest.shape().classes;
    let mut bytes = Vec::new();
    for split in splits {
        let labels = |samples| label::to_bytes(&split.labels()[samples], classes);
        read_part(&mut range, split.count(), label::width(classes), labels, &mut bytes);
    }
    for split in splits {
        let split = split.as_stored(manifest.stored_side());
        read_part(
            &mut range,
            split.count(),
            split.width(),
            |samples| split.read(samples).pixels,
            &mut bytes,
        );
    }
    bytes
}

/// `manifest`, with the hashes of these samples.
pub(super) fn hashed(manifest: &Manifest, splits: &[Split; 2]) -> Manifest {
    let splits = &splits.each_ref().map(Split::for_pass);
    let count = manifest.piece_count();
    let hash = |number| {
        blake3::hash(&read(splits, manifest, manifest.piece_range(number))).to_hex().to_string()
    };
    let readers = count.div_ceil(PIECES_PER_READER).min(MAX_READERS);
    let readers = if memory::require((5 * PIECE * readers) as u64).is_ok() { readers } else { 1 };
    manifest.clone().with_pieces(threads::map_on(readers, count, hash, &mut |_| {}))
}

/// The samples of a store that holds the content of `manifest`. A sample gets its place once its pieces are verified.
pub(super) fn verified(manifest: &Manifest, store: SampleStore) -> io::Result<Option<[Split; 2]>> {
    let shape = manifest.shape();
    let count = shape.train as usize + shape.test as usize;
    let label_bytes = manifest.labels_len() as usize;
    memory::require((count * 3 * size_of::<Place>()) as u64)?;
    let mut labels = Vec::new();
    let mut places = Vec::with_capacity(count);
    let mut offset = store.start() + label_bytes as u64;
    let mut unplaced = Vec::new();
    for (number, hash) in manifest.hashes().enumerate() {
        let carried = unplaced.len();
        unplaced.resize(carried + manifest.piece_len(number), 0);
        store.read_unchecked(
            store.start() + manifest.piece_range(number).start,
            &mut unplaced[carried..],
        )?;
        if blake3::hash(&unplaced[carried..]) != hash {
            return Ok(None);
        }
        labels.extend(unplaced.drain(..unplaced.len().min(label_bytes - labels.len())));
        for sample in unplaced.chunks_exact(manifest.stored_values()) {
            places.push(Place::of(offset, sample));
            offset += sample.len() as u64;
        }
        unplaced.drain(..unplaced.len() / manifest.stored_values() * manifest.stored_values());
    }
    let labels = label::from_bytes(&labels, shape.classes);
    if places.len() != count || labels.iter().any(|label| usize::from(*label) >= shape.classes) {
        return Ok(None);
    }
    let all = Split::stored(
        StoredRows::from_places(Arc::new(store), places, manifest.stored_values()),
        labels,
    );
    Ok(Some([all.select(0..shape.train as usize), all.select(shape.train as usize..count)]))
}

/// The samples of content that is on its way. Waits for the labels.
pub(super) fn arriving(
    manifest: &Manifest,
    content: &Arc<dyn ArrivingContent>,
) -> Option<[Split; 2]> {
    let shape = manifest.shape();
    let mut train = label::from_bytes(&content.read(0..manifest.labels_len()).ok()?, shape.classes);
    if train.iter().any(|label| usize::from(*label) >= shape.classes) {
        return None;
    }
    let test = train.split_off(shape.train as usize);
    let width = manifest.stored_values();
    Some([(0, train), (u64::from(shape.train), test)].map(|(before, labels)| {
        let start = manifest.labels_len() + before * width as u64;
        Split::arriving(ArrivingRows::new(Arc::clone(content), start, width), labels)
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Data, Images, Label, shape::Dims};

    fn set(classes: usize, labelled: usize, sizes: [usize; 2]) -> (Data, Vec<u8>) {
        let labels =
            sizes.map(|count| Vec::from_iter((0..count).map(|at| (at * 7 % labelled) as Label)));
        let pixels =
            sizes.map(|count| Vec::from_iter((count..7 * count).map(|at| (at % 251) as u8)));
        let content = [label::to_bytes(&labels.concat(), classes), pixels.concat()].concat();
        let splits =
            [0, 1].map(|at| Split::new(Images::new(6, pixels[at].clone()), labels[at].clone()));
        (Data::of_images("npz", Dims::new(2, 1, 3).unwrap(), &[], classes, splits), content)
    }

    fn reopened(data: &Data, content: Vec<u8>) -> Option<Data> {
        let manifest = Manifest::read(&data.manifest().unwrap().to_bytes()).unwrap();
        Data::from_content("npz", manifest, SampleStore::from_bytes(content)).unwrap()
    }

    #[test]
    fn pieces_cover_the_content_and_give_the_same_set() {
        for (classes, sizes) in
            [(2, [1, 0]), (256, [10, 3]), (257, [200_000, 0]), (10_000, [400_000, 150_001])]
        {
            let (data, mut content) = set(classes, classes, sizes);
            let hashes = content.chunks(PIECE).map(|piece| *blake3::hash(piece).as_bytes());
            assert!(data.manifest().unwrap().hashes().eq(hashes));
            let again = reopened(&data, content.clone()).unwrap();
            assert!(
                again.id() == data.id()
                    && again.train_split() == data.train_split()
                    && again.test_split() == data.test_split()
            );
            for (number, piece) in content.chunks(PIECE).enumerate() {
                assert_eq!(
                    again.piece(number, 3, piece.len() - 4).unwrap(),
                    piece[3..piece.len() - 1]
                );
                assert_eq!(again.piece(number, 1, piece.len()), None);
            }
            assert_eq!(data.train_labels().is_empty(), classes > 256);
            *content.last_mut().unwrap() ^= 1;
            assert!(reopened(&data, content).is_none());
        }
    }

    #[test]
    fn a_label_without_a_class_is_refused() {
        for classes in [2, 300] {
            let (data, content) = set(classes, 1000, [100, 1]);
            assert!(reopened(&data, content).is_none());
        }
    }
}

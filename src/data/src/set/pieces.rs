//! A set's content in verified pieces: the training labels, the test labels, the training samples and the test samples.
//!
//! Numbers and sets of labels take the place of the labels. JPEG files differ in length, so their lengths follow
//! the labels.

use std::{io, ops::Range, sync::Arc};

use super::{
    manifest::{LENGTH_BYTES, Manifest, PIECE},
    samples::Split,
};
use crate::{
    label::{
        self, Label,
        targets::{Targets, Task},
    },
    limits::{memory, threads},
    store::{
        jpeg_rows::{JpegRows, bounds},
        records::{Place, SampleStore},
        rows::{ArrivingContent, ArrivingRows, StoredRows},
    },
};

/// A disk answers scattered reads sooner if many are waiting.
const MAX_READERS: usize = 16;
const PIECES_PER_READER: usize = 64;

/// What precedes the samples.
struct Header {
    labels: Vec<Label>,
    targets: Option<Targets>,
    /// Empty unless the samples are JPEG files.
    jpeg_lens: Vec<u32>,
    width: usize,
}

impl Header {
    /// `None` if it contradicts the manifest.
    fn parse(manifest: &Manifest, bytes: &[u8]) -> Option<Self> {
        let classes = manifest.shape().classes;
        let (labels, lens) = bytes.split_at_checked(manifest.labels_len() as usize)?;
        let (labels, targets) = match manifest.task() {
            Task::Classification => (label::from_bytes(labels, classes), None),
            task @ (Task::Multilabel | Task::Regression) => {
                let targets = Targets::parse(task, classes, labels)?;
                (vec![0; manifest.sample_count() as usize], Some(targets))
            }
        };
        let (lens, _) = lens.as_chunks::<LENGTH_BYTES>();
        let jpeg_lens = Vec::from_iter(lens.iter().copied().map(u32::from_le_bytes));
        let total: u64 = jpeg_lens.iter().copied().map(u64::from).sum();
        let is_sound = labels.iter().all(|label| usize::from(*label) < classes)
            && jpeg_lens.iter().all(|len| (1..=manifest.max_jpeg_len()).contains(&(*len as usize)))
            && total == manifest.jpeg_bytes().unwrap_or(0);
        is_sound.then_some(Self { labels, targets, jpeg_lens, width: manifest.stored_values() })
    }

    fn sample_len(&self, sample: usize) -> usize {
        self.jpeg_lens.get(sample).map_or(self.width, |len| *len as usize)
    }
}

/// What lies of `range` in a part of `len` bytes. Moves `range` on to the next part.
fn take_part(range: &mut Range<u64>, len: u64) -> Option<Range<u64>> {
    let Range { start, end } = *range;
    *range = start.saturating_sub(len)..end.saturating_sub(len);
    let part = start..end.min(len);
    (!part.is_empty()).then_some(part)
}

/// Appends what lies of `range` in a part with `count` items of `width` bytes.
fn read_part(
    range: &mut Range<u64>,
    count: usize,
    width: usize,
    read: impl Fn(Range<usize>) -> Vec<u8>,
    bytes: &mut Vec<u8>,
) {
    let width = width as u64;
    if let Some(Range { start, end }) = take_part(range, count as u64 * width) {
        let items = read((start / width) as usize..end.div_ceil(width) as usize);
        bytes.extend_from_slice(&items[(start % width) as usize..][..(end - start) as usize]);
    }
}

/// A range of the content, as far as there is any.
pub(super) fn read(splits: &[Split; 2], manifest: &Manifest, mut range: Range<u64>) -> Vec<u8> {
    let classes = manifest.shape().classes;
    let mut bytes = Vec::new();
    for split in splits {
        read_part(
            &mut range,
            split.count(),
            manifest.label_width(),
            |samples| split.label_bytes_of(samples, classes),
            &mut bytes,
        );
    }

    if let [Some(train), Some(test)] = splits.each_ref().map(Split::as_jpeg) {
        for (split, files) in splits.iter().zip([train, test]) {
            let lens = |samples: Range<usize>| {
                samples.flat_map(|sample| (files.file_len(sample) as u32).to_le_bytes()).collect()
            };
            read_part(&mut range, split.count(), LENGTH_BYTES, lens, &mut bytes);
        }
        for files in [train, test] {
            if let Some(part) = take_part(&mut range, files.bytes()) {
                bytes.append(&mut files.content(part));
            }
        }
        return bytes;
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
    let readers = count.div_ceil(PIECES_PER_READER).min(MAX_READERS);
    let readers = if memory::require((5 * PIECE * readers) as u64).is_ok() { readers } else { 1 };
    manifest.clone().with_pieces(threads::map_on(readers, count, |number| {
        blake3::hash(&read(splits, manifest, manifest.piece_range(number))).to_hex().to_string()
    }))
}

/// The samples of a store that holds the content of `manifest`. A sample gets its place once its pieces are verified.
pub(super) fn verified(manifest: &Manifest, store: SampleStore) -> io::Result<Option<[Split; 2]>> {
    let shape = manifest.shape();
    let count = shape.train as usize + shape.test as usize;
    let header_len = manifest.header_len() as usize;
    // Targets are held as they are read, parsed, and divided into the splits.
    let target_bytes =
        if manifest.task().is_classification() { 0 } else { 3 * manifest.labels_len() };
    memory::require((count * 3 * size_of::<Place>()) as u64 + target_bytes)?;

    let mut header = None;
    let mut places = Vec::with_capacity(count);
    let mut offset = store.start() + header_len as u64;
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
        if header.is_none() && unplaced.len() >= header_len {
            header = Header::parse(manifest, unplaced.drain(..header_len).as_slice());
            if header.is_none() {
                return Ok(None);
            }
        }
        let Some(header) = &header else { continue };
        let mut rest = &unplaced[..];
        while let Some((sample, after)) = rest.split_at_checked(header.sample_len(places.len())) {
            places.push(Place::of(offset, sample));
            offset += sample.len() as u64;
            rest = after;
        }
        unplaced.drain(..unplaced.len() - rest.len());
    }

    let Some(Header { labels, targets, width, .. }) = header else { return Ok(None) };
    if places.len() != count {
        return Ok(None);
    }

    let rows = StoredRows::from_places(Arc::new(store), places, width);
    let all = match manifest.jpeg_bytes() {
        Some(_) => Split::jpeg(JpegRows::stored(rows, shape.height), labels),
        None => Split::stored(rows, labels),
    };
    let all = all.with_targets(targets);
    Ok(Some([all.select(0..shape.train as usize), all.select(shape.train as usize..count)]))
}

/// The samples of content that is on its way. Waits for the header.
pub(super) fn arriving(
    manifest: &Manifest,
    content: &Arc<dyn ArrivingContent>,
) -> Option<[Split; 2]> {
    let shape = manifest.shape();
    let header = Header::parse(manifest, &content.read(0..manifest.header_len()).ok()?)?;
    let count = header.labels.len();
    let bounds = bounds(manifest.header_len(), (0..count).map(|sample| header.sample_len(sample)));
    Some([0..shape.train as usize, shape.train as usize..count].map(|samples| {
        let bounds = bounds[samples.start..=samples.end].to_vec();
        let rows = ArrivingRows::new(Arc::clone(content), bounds, header.width);
        let targets = header.targets.as_ref().map(|targets| targets.select(samples.clone()));
        let labels = header.labels[samples].to_vec();
        let split = match manifest.jpeg_bytes() {
            Some(_) => Split::jpeg(JpegRows::arriving(rows, shape.height), labels),
            None => Split::arriving(rows, labels),
        };
        split.with_targets(targets)
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Data, Frame, Images, JpegWriter, fixtures::target_rows, shape::Dims};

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
            assert_eq!(again.train_split().labels(), data.train_split().labels());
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

    /// Noise of varying strength, so that the files differ in length, and fill several pieces.
    fn jpeg_set(sizes: [usize; 2]) -> (Data, Vec<u8>) {
        let (images, _) = set(300, 300, sizes);
        let frame = Frame::whole(64);
        let count = images.sample_count();
        let mut writer =
            JpegWriter::new(SampleStore::from_bytes(Vec::new()), count, frame).unwrap();
        for sample in (0..count).rev() {
            let mut photo = vec![0; frame.values()];
            blake3::Hasher::new().update(&sample.to_le_bytes()).finalize_xof().fill(&mut photo);
            photo.iter_mut().for_each(|value| *value >>= sample % 4);
            writer.put(sample, &photo).unwrap();
        }
        let data = images.with_jpeg_photos(&writer);
        let manifest = data.manifest().unwrap();
        let piece = |number| data.piece(number, 0, manifest.piece_len(number)).unwrap();
        let content = (0..manifest.piece_count()).flat_map(piece).collect();
        (data, content)
    }

    struct Arrived(Vec<u8>);

    impl ArrivingContent for Arrived {
        fn prioritize(&self, _: Range<u64>) {}

        fn read(&self, Range { start, end }: Range<u64>) -> Result<Vec<u8>, String> {
            Ok(self.0[start as usize..end as usize].to_vec())
        }
    }

    /// The set as a peer gets it whose manifest vouches for `content`: whole, and while it arrives.
    fn received(data: &Data, content: Vec<u8>) -> [Option<Data>; 2] {
        let hashes = content.chunks(PIECE).map(|piece| blake3::hash(piece).to_hex().to_string());
        let manifest = data.manifest().unwrap().clone().with_pieces(hashes.collect());
        let manifest = Manifest::read(&manifest.to_bytes()).unwrap();
        let arriving: Arc<dyn ArrivingContent> = Arc::new(Arrived(content.clone()));
        [
            Data::from_content("npz", manifest.clone(), SampleStore::from_bytes(content)).unwrap(),
            Data::from_arriving("npz", manifest, &arriving),
        ]
    }

    /// Five training samples and two test samples with these targets, and the content.
    fn with_targets(targets: &Targets, names: usize) -> (Data, Vec<u8>) {
        let pixels = Vec::from_iter(0..42);
        let all = Split::new(Images::new(6, pixels.clone()), vec![0_u8; 7])
            .with_targets(Some(targets.clone()));
        let content = [all.label_bytes(names), pixels].concat();
        let names = Vec::from_iter((0..names).map(|at| format!("n{at}")));
        let splits = [all.select(0..5), all.select(5..7)];
        (Data::of_images("npz", Dims::new(2, 1, 3).unwrap(), &names, names.len(), splits), content)
    }

    #[test]
    fn targets_reach_peers_and_derived_sets_unless_they_are_invalid() {
        let numbers = Targets::of_numbers((0..7).map(|at| f64::from(at) / 3.0 - 1.0));
        let sets = Targets::of_sets(10, (0..7).map(|at| [at, 9]));
        for (targets, names, first, invalid) in [
            (numbers, 1, &(-1.0_f64).to_le_bytes()[..], &f64::NAN.to_le_bytes()[..]),
            (sets, 10, &[1, 2], &[1, 4]),
        ] {
            let (data, mut content) = with_targets(&targets, names);
            assert!(content.starts_with(first));
            let rows = target_rows(&data);
            for again in received(&data, content.clone()).map(Option::unwrap) {
                assert_eq!((again.id(), again.task()), (data.id(), targets.task()));
                assert!(again.train_split() == data.train_split() && target_rows(&again) == rows);
            }
            assert_eq!(target_rows(&data.part(&[3], 1))[0], rows[3]);
            assert_eq!(target_rows(&data.with_all_for_training())[..7], rows);
            assert_eq!(target_rows(&data.clone().without_test_split().unwrap()), rows);
            let mut small = StoredRows::new(SampleStore::from_bytes(Vec::new()), 7, 12).unwrap();
            small.put_many(0, &[0; 7 * 12]).unwrap();
            let photos = data.with_photos(Frame::whole(32), &small);
            assert_eq!((photos.task(), target_rows(&photos)), (data.task(), rows));
            assert!(data.with_classes(data.names()).is_none());
            content[..invalid.len()].copy_from_slice(invalid);
            assert!(received(&data, content).iter().all(Option::is_none));
        }
    }

    #[test]
    fn jpeg_photos_give_a_peer_the_same_pixels() {
        for sizes in [[1, 0], [300, 100]] {
            let (data, content) = jpeg_set(sizes);
            assert_eq!(content.len() > PIECE, sizes[0] > 1);
            for again in received(&data, content.clone()).map(Option::unwrap) {
                assert_eq!(again.id(), data.id());
                assert!(again.train_split() == data.train_split());
                assert!(again.test_split() == data.test_split());
                assert_eq!(again.piece(0, 3, 2500).unwrap(), content[3..2503]);
                assert!(again.check().is_ok());
            }
            let part = data.part(&[sizes[0] as u32 - 1], 1);
            assert!(part.jpeg_bytes().is_some() && part.sample(0) == data.sample(sizes[0] - 1));
        }
    }

    #[test]
    fn false_lengths_are_refused_and_a_damaged_photo_fails_the_check() {
        let (data, content) = jpeg_set([3, 1]);
        let manifest = data.manifest().unwrap();
        let changed = |at: u64| {
            let mut content = content.clone();
            content[at as usize] ^= 1;
            received(&data, content)
        };
        for at in manifest.labels_len()..manifest.header_len() {
            assert!(changed(at).iter().all(Option::is_none), "{at}");
        }
        for damaged in changed(manifest.header_len()).map(Option::unwrap) {
            assert!(damaged.sample(1) == data.sample(1) && damaged.check().is_ok());
            assert!(damaged.sample(0).iter().all(|value| *value == 0) && damaged.check().is_err());
        }
    }
}

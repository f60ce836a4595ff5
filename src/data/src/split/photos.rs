//! Groups of photos: frames of one burst, and edited copies of one photo, known by name or by content.

use std::collections::{BTreeMap, BTreeSet};

use super::{order::Sample, thumbnail::Thumbnail};
use crate::{set::features::FileHash, shape::Dims, summary::counted};

/// Pairs of images that are compared, at most. In larger sets only neighbours by name are.
const MAX_PAIRS: usize = 30_000_000;

/// Near copies are this many times nearer to each other than the images of their class usually are.
const NEARER: u64 = 10;

/// The same factor for neighbours by name, and how far apart they may be.
const NEARER_IN_SERIES: u64 = 3;
const SERIES_REACH: usize = 4;

/// Groups that a class needs: with fewer, holding one out takes away too much of it.
const MIN_GROUPS: usize = 4;

/// Words that programs add to the name of a copy or a frame.
const MARKERS: &str = "rf aug augmented augment flip flipped hflip vflip mirror mirrored rot rotate rotated \
                       crop cropped blur bright noise zoom shift orig original copy kopie edited burst frame";

/// A group id for each row, and the number of images in groups that are not just exact duplicates.
pub(crate) fn photo_groups(
    images: &[Sample<'_>],
    names: &[&[u8]],
    dims: Dims,
    pixels: &[u8],
) -> (Vec<usize>, usize) {
    let mut images = images.to_vec();
    images.sort_unstable_by_key(|it| (it.label, names[it.row].len(), names[it.row]));
    let (mut groups, mut related) = ((0..names.len()).collect::<Vec<_>>(), 0);
    for class in images.chunk_by(|a, b| a.label == b.label) {
        let mut sets = UnionFind((0..class.len()).collect());
        sets.join_equal(class.iter().map(|it| it.key));
        sets.try_join(|sets| sets.join_equal(class.iter().map(|it| origin(names[it.row]))));
        let small = |it: &Sample<'_>| Thumbnail::of(dims, &pixels[it.row * dims.values()..]);
        let thumbnails: Vec<_> = class.iter().map(small).collect();
        let median = median_distance(class, &thumbnails);
        let near = median / NEARER;
        sets.try_join(|sets| {
            for (at, one) in thumbnails.iter().enumerate() {
                let others = (at + 1..class.len()).take(2 * MAX_PAIRS / images.len());
                others
                    .filter(|it| one.distance(&thumbnails[*it]) < near)
                    .for_each(|it| sets.join(at, it));
            }
        });
        // A handheld camera moves, but most frames still resemble the previous one.
        let resembles = |(at, back): &(usize, usize)| {
            thumbnails[*at].distance(&thumbnails[at - back]) < median / NEARER_IN_SERIES
        };
        let pairs = |back| (back..class.len()).map(move |at| (at, back)).filter(resembles);
        if pairs(1).count() * 2 > class.len() {
            sets.try_join(|sets| {
                (1..=SERIES_REACH).flat_map(pairs).for_each(|(at, back)| sets.join(at, at - back))
            });
        }
        let roots = sets.roots();
        let mixed = class.iter().zip(&roots).filter(|(it, root)| it.key != class[**root].key);
        let mixed: BTreeSet<usize> = mixed.map(|(_, root)| *root).collect();
        for (image, root) in class.iter().zip(&roots) {
            groups[image.row] = class[*root].row;
            related += usize::from(mixed.contains(root));
        }
    }
    (groups, related)
}

/// A remark on identical files in different classes. `files` has the hash of each row that could be read.
pub(crate) fn in_two_classes(
    files: &[Option<FileHash>],
    class: impl Fn(usize) -> usize,
    path: impl Fn(usize) -> String,
) -> Option<String> {
    let mut rows: Vec<usize> = (0..files.len()).filter(|row| files[*row].is_some()).collect();
    rows.sort_by_key(|row| (&files[*row], class(*row)));
    let copies = rows.chunk_by(|a, b| files[*a] == files[*b]);
    let pairs = copies.map(|rows| (rows[0], rows[rows.len() - 1]));
    let pairs: Vec<_> = pairs.filter(|(one, other)| class(*one) != class(*other)).collect();
    let (one, other) = pairs.iter().min()?;
    Some(format!(
        "{} in two classes or more: {} is identical to {} (keep each in one class)",
        counted(pairs.len(), "photo"),
        path(*one),
        path(*other)
    ))
}

/// The median distance of neighbours in the order of the hashes, which is a random one.
fn median_distance(class: &[Sample<'_>], thumbnails: &[Thumbnail]) -> u64 {
    let mut shuffled: Vec<_> = class.iter().map(|it| it.key).zip(thumbnails).collect();
    shuffled.sort_unstable_by_key(|(key, _)| *key);
    let mut distances: Vec<u64> = shuffled.windows(2).map(|it| it[0].1.distance(it[1].1)).collect();
    distances.sort_unstable();
    distances.get(distances.len() / 2).copied().unwrap_or(0)
}

/// The part of a name before its last run of markers: `img_7` of `IMG_7_flip_rot90.jpg`.
fn origin(name: &[u8]) -> String {
    let name = String::from_utf8_lossy(name).to_lowercase();
    let stem = name.rsplit_once('.').map_or(&*name, |(stem, _)| stem);
    let words: Vec<&str> =
        stem.split(['/', '_', '-', '.', ' ']).filter(|it| !it.is_empty()).collect();
    let is_marker = |word: &&str| {
        let letters = word.trim_end_matches(|it: char| it.is_ascii_digit());
        MARKERS.split(' ').any(|marker| marker == letters)
    };
    let before = &words[..words.iter().rposition(is_marker).unwrap_or(words.len())];
    let end =
        before.iter().rposition(|word| !is_marker(word)).map_or(before.len(), |last| last + 1);
    if end == 0 { words.join("_") } else { words[..end].join("_") }
}

/// The parent of each item.
#[derive(Clone)]
struct UnionFind(Vec<usize>);

impl UnionFind {
    fn root(&mut self, mut item: usize) -> usize {
        while self.0[item] != item {
            self.0[item] = self.0[self.0[item]];
            item = self.0[item];
        }
        item
    }

    fn roots(&mut self) -> Vec<usize> {
        (0..self.0.len()).map(|item| self.root(item)).collect()
    }

    fn join(&mut self, one: usize, other: usize) {
        let root = self.root(other);
        self.0[root] = self.root(one);
    }

    fn join_equal(&mut self, keys: impl Iterator<Item = impl Ord>) {
        let mut first = BTreeMap::new();
        keys.enumerate().for_each(|(at, key)| self.join(*first.entry(key).or_insert(at), at));
    }

    /// Joins sets, unless too few remain or one takes more than half of the items.
    fn try_join(&mut self, join: impl FnOnce(&mut Self)) {
        let mut joined = self.clone();
        join(&mut joined);
        let mut roots = joined.roots();
        roots.sort_unstable();
        let mut sets = roots.chunk_by(usize::eq);
        if sets.clone().count() >= MIN_GROUPS && sets.all(|set| set.len() * 2 <= roots.len()) {
            *self = joined;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::origin;

    #[test]
    fn copies_are_known_by_their_names() {
        for (one, other, are_related) in [
            ("IMG_7.jpg", "IMG_7_flip_rot90.png", true),
            ("a_jpg.rf.03f1.jpg", "a_jpg.rf.9bc2.jpg", true),
            ("7.jpg", "7 - Copy (2).jpg", true),
            ("clip3/frame_001.jpg", "clip3/frame_002.jpg", true),
            ("burst1_frame1.jpg", "burst1_frame2.jpg", true),
            ("burst1_frame1.jpg", "burst2_frame1.jpg", false),
            ("IMG_7.jpg", "IMG_8.jpg", false),
            ("cat (1).jpg", "cat (2).jpg", false),
            ("frame1.jpg", "frame2.jpg", false),
        ] {
            assert_eq!(
                origin(one.as_bytes()) == origin(other.as_bytes()),
                are_related,
                "{one} {other}"
            );
        }
    }
}

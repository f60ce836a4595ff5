//! The copies within one class: frames of one burst, and edited copies of one photo, known by name or by content.

use std::collections::BTreeSet;

use super::{
    Sample,
    thumbnail::{Thumbnail, join_near},
    union_find::UnionFind,
};
use crate::text::{has_word, words};

/// Near copies are this many times nearer to each other than the images of their class usually are.
const NEARER: u64 = 10;

/// How many times nearer neighbours by name must be, and how far apart they may be.
const NEARER_IN_SERIES: u64 = 3;
const SERIES_REACH: usize = 4;

/// How many times nearer features must be. They keep a view's likeness when the camera moves.
const NEARER_IN_FEATURES: u64 = 4;

/// In a large class, chains of similar images may connect nearly all. Then only nearer ones are copies.
const STRICTNESS: [u64; 3] = [1, 4, 16];

/// Words that programs add to the name of a copy or a frame.
const MARKERS: &str = "rf aug augmented augment flip flipped hflip vflip mirror mirrored rot rotate rotated \
                       crop cropped blur bright noise zoom shift orig original copy kopie edited burst frame";

/// The groups that a class must keep.
#[derive(Clone, Copy)]
pub(super) struct Needs {
    groups: usize,
    /// The share of the class in its largest group, at most.
    largest_percent: usize,
}

impl Needs {
    /// With fewer groups, holding one out takes too much of a class away from the model.
    pub(super) const SPLIT: Self = Self { groups: 4, largest_percent: 50 };
    /// The models of a cross-validation are thrown away, so they only need something to learn from.
    pub(super) const FOLDS: Self = Self { groups: 2, largest_percent: 80 };
}

/// The images of one class, in the order of their names.
pub(super) struct Class<'a> {
    pub(super) images: &'a [Sample<'a>],
    pub(super) names: Vec<&'a [u8]>,
    pub(super) thumbnails: Vec<Thumbnail>,
    pub(super) search: Search,
}

/// How near copies are found.
#[derive(Clone, Copy)]
pub(super) enum Search {
    /// Each image is compared with so many later ones.
    Following(usize),
    Index,
}

pub(super) struct Copies {
    /// For each image, the one that stands for its group.
    pub(super) roots: Vec<usize>,
    /// Whether related images stay apart, because the class would keep too few groups.
    pub(super) is_incomplete: bool,
    /// Whether the images that stay apart are frames of a series, as their names say.
    pub(super) divides_series: bool,
}

impl Class<'_> {
    pub(super) fn copies(&self, needs: Needs) -> Copies {
        let Self { images, names, thumbnails, search } = self;
        let mut sets = UnionFind::new(images.len());
        sets.join_equal(images.iter().map(|image| Some(image.key)));
        let by_name = try_join(&mut sets, needs, |sets| {
            sets.join_equal(names.iter().map(|name| Some(origin(name))));
        });
        let median = median_distance(images, thumbnails);
        let are_features = thumbnails.first().is_some_and(Thumbnail::is_of_features);
        let near = median / if are_features { NEARER_IN_FEATURES } else { NEARER };
        let by_content = match *search {
            Search::Index => STRICTNESS.iter().any(|factor| {
                try_join(&mut sets, needs, |sets| join_near(thumbnails, near / factor, sets))
            }),
            Search::Following(reach) => try_join(&mut sets, needs, |sets| {
                for (at, one) in thumbnails.iter().enumerate() {
                    for other in (at + 1..images.len()).take(reach) {
                        if one.is_near(&thumbnails[other], near) {
                            sets.join(at, other);
                        }
                    }
                }
            }),
        };

        // A handheld camera moves, but most frames still resemble the previous one.
        let pairs = |back| {
            (back..images.len()).map(move |at| (at, back)).filter(|(at, back)| {
                thumbnails[*at].distance(&thumbnails[at - back]) < median / NEARER_IN_SERIES
            })
        };
        let in_order = pairs(1).count() * 2 <= images.len()
            || try_join(&mut sets, needs, |sets| {
                for (at, back) in (1..=SERIES_REACH).flat_map(pairs) {
                    sets.join(at, at - back);
                }
            });
        let frames: Vec<_> = names.iter().filter(|name| is_frame(name)).collect();
        let series: BTreeSet<_> = frames.iter().map(|name| origin(name)).collect();
        Copies {
            roots: sets.roots(),
            is_incomplete: !(by_name && by_content && in_order),
            divides_series: !by_name && series.len() < frames.len(),
        }
    }
}

/// Joins sets, unless the class then lacks what it needs. Returns whether it did.
fn try_join(sets: &mut UnionFind, needs: Needs, join: impl FnOnce(&mut UnionFind)) -> bool {
    let mut joined = sets.clone();
    join(&mut joined);
    let mut roots = joined.roots();
    roots.sort_unstable();
    let mut groups = roots.chunk_by(usize::eq);
    let is_enough = groups.clone().count() >= needs.groups
        && groups.all(|group| group.len() * 100 <= roots.len() * needs.largest_percent);
    if is_enough {
        *sets = joined;
    }
    is_enough
}

fn is_frame(name: &[u8]) -> bool {
    words(&String::from_utf8_lossy(name)).iter().any(|word| word == "frame" || word == "burst")
}

/// The median distance of neighbours in the order of the hashes, which is a random one.
fn median_distance(class: &[Sample<'_>], thumbnails: &[Thumbnail]) -> u64 {
    let mut shuffled: Vec<_> = class.iter().map(|image| image.key).zip(thumbnails).collect();
    shuffled.sort_unstable_by_key(|(key, _)| *key);
    let shuffled: Vec<_> = shuffled.into_iter().map(|(_, thumbnail)| thumbnail).collect();
    let mut distances: Vec<u64> = shuffled.array_windows().map(|&[a, b]| a.distance(b)).collect();
    distances.sort_unstable();
    distances.get(distances.len() / 2).copied().unwrap_or(0)
}

/// The part of a name before its last run of markers: `img_7` of `IMG_7_flip_rot90.jpg`.
fn origin(name: &[u8]) -> String {
    let name = String::from_utf8_lossy(name).to_lowercase();
    let stem = name.rsplit_once('.').map_or(&*name, |(stem, _)| stem);
    let words: Vec<&str> =
        stem.split(['/', '_', '-', '.', ' ']).filter(|word| !word.is_empty()).collect();
    let before = &words[..words.iter().rposition(is_marker).unwrap_or(words.len())];
    let end =
        before.iter().rposition(|word| !is_marker(word)).map_or(before.len(), |last| last + 1);
    if end == 0 { words.join("_") } else { words[..end].join("_") }
}

fn is_marker(word: &&str) -> bool {
    has_word(MARKERS, word.trim_end_matches(|letter: char| letter.is_ascii_digit()))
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

//! Keeps equal and nearly equal texts on one side. MinHash (Broder 1997) finds them without comparing all pairs.
//!
//! Case, numbers and punctuation are ignored. Sentences that recur as categories form no groups.
//!
//! Rule: the groups do not depend on the order of the rows.

use std::collections::BTreeSet;

use super::{
    repeats::{LARGE_GROUP, regroup},
    seen::Identity,
};
use crate::{
    source::{hints::Hints, remark::Remark},
    split::{Sample, union_find::UnionFind},
    store::texts::Texts,
    summary::counted,
    text::folded,
};

/// Texts are compared by their runs of so many characters.
const SHINGLE: usize = 4;
const HASHES: usize = 64;

/// Texts that agree in so many consecutive hashes are compared, each with a few others.
const BAND: usize = 4;
const MAX_COMPARED: usize = 8;

/// The equal hashes of near copies. A shared signature or template can link most rows, so each next one is tried
/// while a group has more than one row in [`LARGE_GROUP`].
const MIN_EQUAL: [usize; 3] = [45, 56, HASHES];

/// The share of test rows with a copy among the training rows that deserves a warning, in percent.
const NOTABLE_PERCENT: usize = 10;

/// Two sketches agree in about the share of shingles that their texts have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Sketch([u8; HASHES]);

impl Sketch {
    /// The sketch of a row's longest text; `None` if all are empty.
    pub(crate) fn from_row<'a>(texts: impl Iterator<Item = &'a str>) -> Option<Self> {
        let longest = texts.map(Texts::start_of).max_by_key(|text| (text.len(), *text))?;
        let letters = essence(longest);
        if letters.is_empty() {
            return None;
        }
        let factors: [u32; HASHES] = std::array::from_fn(|at| mix(at as u32 + 1) | 1);
        let mut least = [u32::MAX; HASHES];
        for shingle in letters.windows(SHINGLE.min(letters.len())) {
            let hash = shingle.iter().fold(1, |hash, letter| mix(hash ^ u32::from(*letter)));
            for (least, factor) in least.iter_mut().zip(factors) {
                *least = hash.wrapping_mul(factor).min(*least);
            }
        }
        Some(Self(least.map(|hash| mix(hash) as u8)))
    }

    fn equal_hashes(&self, other: &Self) -> usize {
        self.0.iter().zip(&other.0).filter(|(one, other)| one == other).count()
    }
}

/// The finalizer of MurmurHash3.
fn mix(mut hash: u32) -> u32 {
    hash = (hash ^ hash >> 16).wrapping_mul(0x85eb_ca6b);
    hash = (hash ^ hash >> 13).wrapping_mul(0xc2b2_ae35);
    hash ^ hash >> 16
}

/// Only its letters, in lower case: copies differ in numbers, spaces and punctuation. A text without letters stays whole.
fn essence(text: &str) -> Vec<char> {
    let letters = Vec::from_iter(folded(text).chars().filter(|letter| letter.is_alphabetic()));
    if letters.is_empty() { text.chars().collect() } else { letters }
}

fn similar_rows(sketches: &[Option<Sketch>], min_equal: usize) -> UnionFind {
    let mut groups = UnionFind::new(sketches.len());
    let mut rows = Vec::from_iter(
        sketches.iter().zip(0..).filter_map(|(sketch, row)| Some((sketch.as_ref()?, row))),
    );
    for start in (0..HASHES).step_by(BAND) {
        rows.sort_unstable_by_key(|&(sketch, _)| (&sketch.0[start..], sketch));
        for (at, (sketch, row)) in rows.iter().enumerate() {
            for (other, other_row) in rows[at + 1..].iter().take(MAX_COMPARED) {
                if sketch.0[start..][..BAND] == other.0[start..][..BAND]
                    && sketch.equal_hashes(other) >= min_equal
                {
                    groups.join(*row, *other_row);
                }
            }
        }
    }
    groups
}

/// Gives the rows with similar texts one group, together with the groups that they had. The remark counts them.
pub(crate) fn join_similar(
    identities: &mut [Identity],
    sketches: &[Option<Sketch>],
) -> Option<Remark> {
    let mut roots = Vec::new();
    let mut copies = 0;
    for min_equal in MIN_EQUAL {
        let mut groups = similar_rows(sketches, min_equal);
        // Rows whose texts are equal anyway say nothing about the threshold.
        let distinct = BTreeSet::from_iter(sketches.iter().zip(groups.roots()));
        let mut sizes = vec![0; sketches.len()];
        for (_, root) in &distinct {
            sizes[*root] += 1;
        }
        copies = sketches.len() - sizes.iter().filter(|size| **size > 0).count();
        groups.join_equal(
            identities.iter().take(sketches.len()).map(|identity| Some(identity.group)),
        );
        roots = groups.roots();
        if sizes.iter().all(|size| size * LARGE_GROUP <= distinct.len()) {
            break;
        }
    }

    regroup(identities, roots);
    if copies == 0 {
        return None;
    }

    Some(Remark::Other(format!(
        "{} with the same or nearly the same text as another, and held out only together with it (--group-by none parts them)",
        counted(copies, "row")
    )))
}

/// For a split that the user has made, or a set with too few different texts to hold any out.
pub(crate) fn leak_warning(
    [train, test]: &[Vec<Sample<'_>>; 2],
    identities: &[Identity],
    hints: &Hints,
) -> Option<Remark> {
    let group = |sample: &Sample<'_>| identities[sample.row].group;
    let trained: BTreeSet<_> = train.iter().map(group).collect();
    let copies = test.iter().filter(|sample| trained.contains(&group(sample))).count();
    let percent =
        (100 * copies).checked_div(test.len()).filter(|percent| *percent >= NOTABLE_PERCENT)?;
    let plain = format!(
        "{percent} % of the test texts nearly repeat training texts, so the {} may be too high",
        hints.score_name()
    );
    Some(Remark::Leak { text: plain.clone(), plain })
}

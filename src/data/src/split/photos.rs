//! The groups of a set of photos: their copies, series and subjects.
//!
//! A number or a set of labels that more than 20 photos have counts as a class: its groups are divided if there are too
//! few.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    Sample,
    copies::{Class, Needs, Search},
    division::{
        Splitter,
        seen::{Capacity, Identities, Identity, Scheme},
    },
    fingerprint,
    subjects::{self, ListColumn},
    thumbnail::Thumbnail,
    union_find::UnionFind,
};
use crate::{
    source::{choices::GroupBy, hints::Hints, reading::Reading, remark::Remark},
    split::FileHash,
    summary::{counted, listed_names},
};

/// Pairs of images that are compared, at most. Larger sets need an index, which the ranked split does not use.
pub(crate) const MAX_PAIRS: usize = 30_000_000;

/// Up to this size of a class, comparing all pairs is as fast as an index.
const SMALL_CLASS: usize = 600;

/// What is known of the photos of a set. All slices but `samples` are indexed by row.
pub(crate) struct Photos<'a> {
    pub(crate) samples: &'a [Sample<'a>],
    /// Paths below the class.
    pub(crate) names: &'a [&'a [u8]],
    pub(crate) files: &'a [Option<FileHash>],
    pub(crate) columns: &'a [ListColumn],
    /// Of a set without classes: photos are searched for copies only among those of the same stratum.
    pub(crate) strata: &'a [usize],
    pub(crate) thumbnail: &'a dyn Fn(usize) -> Thumbnail,
    pub(crate) classes: &'a [String],
    pub(crate) max_pairs: usize,
}

/// A group id for each row.
pub(crate) struct Groups {
    pub(crate) for_split: Vec<usize>,
    /// Groups at least as large as those for the split, because folds need fewer of them.
    pub(crate) for_folds: Vec<usize>,
    /// What a held-out test split keeps together, and what it cannot.
    pub(crate) remarks: Vec<Remark>,
    pub(crate) subjects: Option<subjects::Subjects>,
    pub(crate) identities: Identities,
    pub(crate) capacity: Capacity,
}

impl Groups {
    /// For photos without a split of their own.
    pub(crate) fn splitter<'a>(&'a self, reading: &'a Reading, hints: &'a Hints) -> Splitter<'a> {
        Splitter {
            identities: &self.identities,
            ranked_groups: Some(&self.for_split),
            related: &self.for_folds,
            is_test: None,
            capacity: self.capacity,
            noun: "image",
            reading,
            hints,
        }
    }
}

impl Photos<'_> {
    /// # Errors
    /// If `--group-by` names what the set does not have.
    pub(crate) fn groups(&self, hints: &Hints) -> Result<Groups, String> {
        let mut for_split = UnionFind::new(self.names.len());
        let mut for_folds = for_split.clone();
        let mut remarks = Vec::new();
        if hints.group_by == Some(GroupBy::None) {
            for_split.join_equal(self.files.iter().map(Option::as_ref));
            for_folds.join_equal(self.files.iter().map(Option::as_ref));
        } else {
            remarks = self.join_copies(hints, &mut for_split, &mut for_folds);
        }

        let found = subjects::find(self.samples, self.names, self.columns, hints)?;
        let used = found.as_ref().filter(|subjects| subjects.are_used);
        if let Some(subjects) = used {
            for_split.join_equal(subjects.keys.iter().map(Option::as_ref));
            for_folds.join_equal(subjects.keys.iter().map(Option::as_ref));
        }

        remarks.extend(found.as_ref().map(|subjects| subjects.remark(hints)));
        let for_split = for_split.roots();
        Ok(Groups {
            identities: self.identities(&for_split, used),
            capacity: Capacity::beside(self.classes, Capacity::PHOTO_BYTES),
            for_split,
            for_folds: for_folds.roots(),
            remarks,
            subjects: found,
        })
    }

    /// A group has the position of its subject, or else of the photo with the first of its shortest names. That is
    /// usually the original or the first frame, so further copies and frames do not move it.
    fn identities(&self, groups: &[usize], subjects: Option<&subjects::Subjects>) -> Identities {
        let subject = |row: usize| subjects?.keys[row].as_deref();
        let by_row =
            self.files.iter().enumerate().map(|(row, file)| {
                Identity::new(fingerprint(&file.unwrap_or_default()), subject(row))
            });
        let mut by_row: Vec<_> = by_row.collect();
        let mut rows: Vec<usize> = self.samples.iter().map(|sample| sample.row).collect();
        rows.sort_by_key(|&row| {
            let name = self.names[row];
            (subject(row).is_none(), subject(row), name.len(), name, by_row[row].position)
        });

        let mut positions = BTreeMap::new();
        for row in rows {
            by_row[row].group = *positions.entry(groups[row]).or_insert(by_row[row].position);
        }
        let source = subjects.map(|subjects| subjects.source.to_string());
        let positions = Scheme::digest(source.as_deref());
        Identities { by_row, scheme: Scheme { fingerprints: Scheme::FILES, positions } }
    }

    fn search(&self, class_size: usize, hints: &Hints) -> Search {
        let reach = 2 * self.max_pairs / self.samples.len();
        if !hints.splits_stably() {
            Search::Following(reach)
        } else if class_size <= reach.max(SMALL_CLASS) {
            Search::Following(class_size)
        } else {
            Search::Index
        }
    }

    fn join_copies(
        &self,
        hints: &Hints,
        for_split: &mut UnionFind,
        for_folds: &mut UnionFind,
    ) -> Vec<Remark> {
        let stratum = |image: &Sample<'_>| (image.label, self.strata.get(image.row));
        let mut images = self.samples.to_vec();
        images.sort_unstable_by_key(|image| {
            let name = self.names[image.row];
            (stratum(image), name.len(), name, image.key)
        });

        let mut related = 0;
        let mut with_few_series = Vec::new();
        let mut with_one_series = Vec::new();
        for images in images.chunk_by(|a, b| stratum(a) == stratum(b)) {
            let class = Class {
                images,
                names: images.iter().map(|image| self.names[image.row]).collect(),
                thumbnails: images.iter().map(|image| (self.thumbnail)(image.row)).collect(),
                search: self.search(images.len(), hints),
            };
            let small = class.copies(Needs::SPLIT);
            let large = small.is_incomplete.then(|| class.copies(Needs::FOLDS));
            let large = large.as_ref().unwrap_or(&small);
            for (at, image) in images.iter().enumerate() {
                for_split.join(images[small.roots[at]].row, image.row);
                for_folds.join(images[small.roots[at]].row, image.row);
                for_folds.join(images[large.roots[at]].row, image.row);
            }
            let unequal = images
                .iter()
                .zip(&small.roots)
                .filter(|(image, root)| image.key != images[**root].key);
            let mixed: BTreeSet<usize> = unequal.map(|(_, root)| *root).collect();
            related += small.roots.iter().filter(|root| mixed.contains(root)).count();
            let name = match self.classes.get(usize::from(images[0].label)) {
                Some(name) if hints.expects_classes() => name.clone(),
                _ => String::new(),
            };
            if large.divides_series {
                with_one_series.push(name);
            } else if small.divides_series {
                with_few_series.push(name);
            }
        }

        let mut remarks = Vec::new();
        if related > 0 {
            remarks.push(Remark::Related(related));
        }
        if !with_one_series.is_empty() {
            remarks.push(Remark::OneSeries(listed_names(&with_one_series)));
        }
        if !with_few_series.is_empty() {
            remarks.push(Remark::FewSeries(listed_names(&with_few_series)));
        }
        remarks
    }
}

/// A remark on identical files in different classes. `files` has the hash of each row that could be read.
pub(crate) fn in_two_classes(
    files: &[Option<FileHash>],
    class: impl Fn(usize) -> usize,
    path: impl Fn(usize) -> String,
    hints: &Hints,
) -> Option<String> {
    let mut rows: Vec<usize> = (0..files.len()).filter(|row| files[*row].is_some()).collect();
    rows.sort_by_key(|row| (&files[*row], class(*row)));
    let copies = rows.chunk_by(|a, b| files[*a] == files[*b]);
    let pairs = copies.map(|rows| (rows[0], rows[rows.len() - 1]));
    let pairs: Vec<_> = pairs.filter(|(one, other)| class(*one) != class(*other)).collect();
    let (one, other) = pairs.iter().min()?;
    let (flaw, advice) = if hints.expects_classes() {
        ("in two classes or more", "keep each in one class")
    } else {
        ("with different targets", "keep one of each")
    };
    Some(format!(
        "{} {flaw}: {} is identical to {} ({advice})",
        counted(pairs.len(), "photo"),
        path(*one),
        path(*other)
    ))
}

//! Detects which folders are classes, which are splits, and which only wrap the set.
//!
//! Content counts as well as names, because `train` and `test` can also be classes.
//!
//! Rule: training and evaluation detect the same layout.

pub(crate) mod unlabelled;
pub(super) mod variants;

use std::{cell::Cell, collections::BTreeSet};

use super::file_names::contents;
use crate::{
    column::moment::MONTHS,
    contents::names::is_ignored,
    error::DataError,
    formats::{
        cifar10,
        tree::{Entry, FileTree, Kind},
    },
    limits::MAX_FOLDERS,
    source::{choices::LabelSource, hints::Hints, remark::Remark},
    split::{TEST_NAMES, TRAIN_NAMES},
    summary::listed,
    text::{folded, has_word, shown_bytes, words},
};

/// Folders around a set, and folders between a class and its first image, at most.
const MAX_NESTED: usize = 6;

/// Prefixes of folders beside `train/` that are not classes.
const EXTRAS: &str =
    "test val pred unlabel unsorted new sample example extra doc image img raw output result";

pub(super) const VARIANTS: &str = "masks or variants of the photos";

/// A class's folder, or a stray file.
pub(super) struct Member {
    pub(super) entry: Entry,
    /// The path prefix of the fold or the subject that it lies in, if any.
    pub(super) outer: Vec<u8>,
}

pub(super) struct Layout {
    /// The entries of each split: its classes, and stray files. A class may have several folders.
    pub(super) splits: [Option<Vec<Member>>; 2],
    /// The path prefix of each split.
    pub(super) prefixes: [String; 2],
    /// Entries that belong to neither split.
    pub(super) others: Vec<Entry>,
    pub(super) remarks: Vec<Remark>,
}

/// The entries of a split, once variants and outer folders are seen through.
struct Members {
    members: Vec<Member>,
    variants: Vec<Entry>,
    remarks: Vec<Remark>,
}

struct Finder<'a> {
    tree: &'a FileTree,
    test_only: bool,
    hints: &'a Hints,
    /// Folders that may still be listed: links can make few look like many.
    budget: Cell<usize>,
    has_several_sets: &'a Cell<bool>,
}

/// Detects the layout. With `test_only`, one class is enough and the training split is optional.
pub(super) fn find(
    tree: &FileTree,
    test_only: bool,
    hints: &Hints,
    has_several_sets: &mut bool,
) -> Result<Layout, DataError> {
    let has_several_sets = Cell::from_mut(has_several_sets);
    let finder =
        Finder { tree, has_several_sets, test_only, hints, budget: Cell::new(MAX_FOLDERS) };
    let entries = tree.list(&tree.root())?;
    finder.within(&entries, MAX_NESTED)?.ok_or_else(|| {
        let names: Vec<_> = folders(&entries).map(|folder| folder.name.as_slice()).collect();
        let visible = entries.iter().filter(|entry| !is_ignored(&entry.name));
        let mut there = contents(&names, visible.count() - names.len());
        if entries.iter().any(|entry| entry.kind == Kind::UnfollowedLink) {
            there.push_str("; links to folders are not followed, so pack them with tar -h");
        }
        if let Some(advice) = entries.iter().find_map(|entry| cifar10::advice_for(&entry.name)) {
            there = format!("{there}; {advice}");
        }
        tree.layout_error(format!(
            "no folder train/, and too few folders with {}s; {there}",
            tree.noun()
        ))
    })
}

impl Finder<'_> {
    fn within(&self, entries: &[Entry], depth: usize) -> Result<Option<Layout>, DataError> {
        let variants = self.variant_folders(entries);
        if variants.is_empty() {
            return self.without_variants(entries, depth);
        }
        let kept = without(entries, &variants.iter().map(Some).collect::<Vec<_>>());
        let remark = variants_remark(&variants);
        let Some(mut set) = self.without_variants(&kept, depth)? else {
            return Err(self.tree.layout_error(format!("{remark}, and no classes remain")));
        };
        set.others.extend(variants);
        set.remarks.push(remark);
        Ok(Some(set))
    }

    fn without_variants(
        &self,
        entries: &[Entry],
        depth: usize,
    ) -> Result<Option<Layout>, DataError> {
        if let Some(found) = self.splits(entries) {
            return found.map(Some);
        }
        let with_images: Vec<_> =
            folders(entries).filter(|folder| self.has_images(folder, MAX_NESTED)).collect();
        let mut sets = with_images
            .iter()
            .filter_map(|folder| Some((*folder, self.splits(&self.list(folder))?)));
        let inner = match (sets.next(), &with_images[..]) {
            (Some(_), _) if sets.next().is_some() => {
                self.has_several_sets.set(true);
                return Err(self
                    .tree
                    .layout_error("more than one folder with a train/".to_owned()));
            }
            (Some((wrapper, set)), _) => Some((wrapper, set?)),
            (None, []) => None,
            (None, [only]) if self.test_only && self.is_class(only) => {
                return self.flat(entries).map(Some);
            }
            (None, [only]) if rank(only, &TEST_NAMES).is_some() => {
                return self
                    .test_only
                    .then(|| self.of_splits(entries, [None, Some(only)]))
                    .transpose();
            }
            (None, [_]) if depth == 0 => None,
            (None, [only]) => self.within(&self.list(only), depth - 1)?.map(|set| (*only, set)),
            (None, several) => match self.beside_unlabelled(several, depth)? {
                None => return self.flat(entries).map(Some),
                found => found,
            },
        };

        Ok(inner.map(|(wrapper, mut set)| {
            set.others.extend(without(entries, &[Some(wrapper)]));
            set
        }))
    }

    /// The set within the only one of these folders that is not named as unlabelled, as in `labeled/cat/`.
    fn beside_unlabelled<'e>(
        &self,
        folders: &[&'e Entry],
        depth: usize,
    ) -> Result<Option<(&'e Entry, Layout)>, DataError> {
        let mut others = folders.to_vec();
        others.retain(|folder| !unlabelled::is_unlabelled(&folder.name));
        let [only] = others[..] else { return Ok(None) };
        if depth == 0 || self.hints.labels == Some(LabelSource::Folders) || self.is_class(only) {
            return Ok(None);
        }
        Ok(self.within(&self.list(only), depth - 1)?.map(|set| (only, set)))
    }

    /// The layout, if one of the entries is a training split.
    fn splits(&self, entries: &[Entry]) -> Option<Result<Layout, DataError>> {
        let mut trains = named(entries, &TRAIN_NAMES);
        if !named(entries, &TEST_NAMES).is_empty() {
            trains.extend(named(entries, &["labeled", "labelled"]));
        }
        let train = *trains.first()?;
        let inner = self.list(train);
        let classes = folders(&inner).count();
        let test = self.test_split(entries, &inner).or_else(|| {
            let members = self.members(inner.clone()).ok()?.members;
            let classes: Vec<_> = members.into_iter().map(|member| member.entry).collect();
            self.test_split(entries, &classes)
        });
        let are_dates = folders(&inner).all(is_date);
        let is_certain = test.is_some() && !are_dates;
        let rivals = folders(entries).filter(|folder| {
            folder.name != train.name
                && !is_extra(folder)
                && self.has_images(folder, MAX_NESTED)
                && (are_dates || !share_folders(&self.list(folder), &inner))
        });
        let rivals = if is_certain { 0 } else { rivals.take(2).count() };
        if classes == 0 || rivals == 2 || (rivals == 1 && (are_dates || classes == 1)) {
            return None;
        }

        let remark = (rivals == 1).then(|| {
            format!("{} is taken as the training split (rename it if it is a class)", prefix(train))
        });
        Some(self.of_splits(entries, [Some(train), test]).map(|mut set| {
            set.remarks.extend(remark.map(Remark::Other));
            set
        }))
    }

    fn of_splits(
        &self,
        entries: &[Entry],
        splits: [Option<&Entry>; 2],
    ) -> Result<Layout, DataError> {
        let mut set = Layout {
            splits: [None, None],
            prefixes: splits.map(|split| split.map(prefix).unwrap_or_default()),
            others: without(entries, &splits),
            remarks: Vec::new(),
        };
        for (at, split) in splits.into_iter().enumerate() {
            if let Some(split) = split {
                set.fill(at, self.members(self.list(split))?);
            }
        }
        Ok(set)
    }

    /// The entry that is named like a test split and has images of these classes.
    fn test_split<'e>(&self, entries: &'e [Entry], classes: &[Entry]) -> Option<&'e Entry> {
        named(entries, &TEST_NAMES).into_iter().find(|folder| {
            share_folders(&self.list(folder), classes) && self.has_images(folder, MAX_NESTED)
        })
    }

    /// The layout in which the entries are the classes, or folders that contain them.
    fn flat(&self, entries: &[Entry]) -> Result<Layout, DataError> {
        let test = self.test_split(entries, entries);
        let mut set = self.of_splits(entries, [None, test])?;
        let classes = std::mem::take(&mut set.others);
        let with_images: Vec<_> = folders(&classes)
            .filter(|folder| self.has_images(folder, MAX_NESTED))
            .cloned()
            .collect();
        let inner: Vec<_> = with_images.iter().take(2).map(|folder| self.list(folder)).collect();
        let repeat = matches!(&inner[..], [one, two] if share_folders(one, two) && !folders(one).all(is_date));
        if repeat && with_images.iter().all(is_date) && self.hints.labels.is_none() {
            set.others = without(&classes, &with_images.iter().map(Some).collect::<Vec<_>>());
            let mut classes: Vec<_> =
                with_images.iter().flat_map(|folder| self.list(folder)).collect();
            classes.sort_by(|a, b| a.name.cmp(&b.name));
            set.splits[0] = Some(plain(classes).collect());
            set.remarks.push(Remark::Other(
                "the classes are the folders within those named by date".to_owned(),
            ));
            return Ok(set);
        }

        let split_names = [&TRAIN_NAMES[..], &TEST_NAMES].concat();
        let remark = match named(&classes, &split_names).first() {
            Some(class) => Some(format!("{} is taken as a class", prefix(class))),
            None => repeat.then(|| {
                "the outer folders are the classes, not those within them (--labels inner-folders chooses those)".to_owned()
            }),
        };
        set.fill(0, self.members(classes)?);
        if !set.is_nested() {
            set.remarks.extend(remark.map(Remark::Other));
        }
        Ok(set)
    }

    /// Whether a folder that stands alone is a class, rather than a wrapper of classes.
    fn is_class(&self, folder: &Entry) -> bool {
        let inner = self.list(folder);
        folders(&inner).next().is_none()
            || (self.is_known(folder) && !folders(&inner).any(|entry| self.is_known(entry)))
    }

    /// Whether it has the name of one of a model's classes.
    fn is_known(&self, entry: &Entry) -> bool {
        self.hints.classes.iter().any(|class| folded(class) == name(entry))
    }

    fn has_images(&self, folder: &Entry, depth: usize) -> bool {
        let inner = self.list(folder);
        let mut files =
            inner.iter().filter(|entry| entry.kind == Kind::File && !is_ignored(&entry.name));
        files.any(|file| self.tree.medium().includes(&file.name))
            || (depth > 0 && folders(&inner).any(|entry| self.has_images(entry, depth - 1)))
    }

    /// An unreadable folder counts as empty.
    fn list(&self, folder: &Entry) -> Vec<Entry> {
        let Some(left) = self.budget.get().checked_sub(1) else { return Vec::new() };
        self.budget.set(left);
        self.tree.list(&folder.location).unwrap_or_default()
    }

    /// The folders that hold the photos of another one again, under the same names.
    fn variant_folders(&self, entries: &[Entry]) -> Vec<Entry> {
        if self.hints.labels == Some(LabelSource::Folders) {
            return Vec::new();
        }

        let Some((original, variants)) = variants::folders(entries) else {
            return Vec::new();
        };
        let own = self.list(original);
        let photos: BTreeSet<_> =
            variants::images(&own).map(|file| variants::photo_of(file).name).collect();

        let mut repeating = Vec::new();
        for folder in variants {
            let inner = self.list(folder);
            let known = variants::images(&inner)
                .filter(|file| photos.contains(&variants::photo_of(file).name));
            if share_folders(&inner, &own) || known.count() * 2 > inner.len() {
                repeating.push(folder.clone());
            }
        }
        repeating
    }

    /// The classes among the entries of a split, or within them.
    fn members(&self, entries: Vec<Entry>) -> Result<Members, DataError> {
        let variants = self.variant_folders(&entries);
        let entries = without(&entries, &variants.iter().map(Some).collect::<Vec<_>>());
        let mut remarks =
            Vec::from_iter((!variants.is_empty()).then(|| variants_remark(&variants)));
        let (outer, strays): (Vec<_>, Vec<_>) = entries.iter().cloned().partition(|entry| {
            entry.kind == Kind::Folder
                && !is_ignored(&entry.name)
                && self.has_images(entry, MAX_NESTED)
        });
        let is_alone = outer.len() == 1 && !variants.is_empty();
        let members = if is_alone || self.hold_the_classes(&outer)? {
            remarks.push(Remark::Other(
                "the classes are the folders within the outer ones".to_owned(),
            ));
            let mut members = Vec::new();
            for folder in &outer {
                for entry in self.list(folder) {
                    members.push(Member { entry, outer: [&folder.name[..], b"/"].concat() });
                }
            }
            members.extend(plain(strays).filter(|member| member.entry.kind != Kind::Folder));
            members.sort_by(|a, b| a.entry.name.cmp(&b.entry.name));
            members
        } else {
            plain(entries).collect()
        };
        Ok(Members { members, variants, remarks })
    }

    /// Whether the classes are the folders within these.
    fn hold_the_classes(&self, outer: &[Entry]) -> Result<bool, DataError> {
        if outer.iter().all(|folder| self.is_known(folder))
            || (outer.iter().all(is_date) && self.hints.labels.is_none())
        {
            return Ok(false);
        }

        if let Some(named) = self.hints.labels {
            return Ok(named == LabelSource::InnerFolders);
        }
        let mut inner = Vec::new();
        for folder in outer {
            let entries = self.list(folder);
            if entries
                .iter()
                .filter(|entry| entry.kind == Kind::File && self.tree.medium().takes(&entry.name))
                .count()
                > folders(&entries).count()
            {
                return Ok(false);
            }
            inner.extend(folders(&entries).cloned());
        }

        match judge_nesting(outer, &inner) {
            Outer::Classes => Ok(false),
            Outer::Parts => Ok(true),
            Outer::Unclear if inner.iter().all(|folder| self.is_known(folder)) => Ok(true),
            Outer::Unclear => {
                let inner: BTreeSet<_> = inner.iter().map(prefix).collect();
                Err(self.tree.choice_error(format!(
                    "the classes may be the outer folders ({}) or the inner ones ({}); sort the files into one folder for each class (or give --labels folders or --labels inner-folders)",
                    listed(outer.iter().map(prefix)),
                    listed(inner.into_iter())
                )))
            }
        }
    }
}

impl Layout {
    fn fill(&mut self, split: usize, Members { members, variants, remarks }: Members) {
        self.splits[split] = Some(members);
        self.others.extend(variants);
        let new: Vec<_> =
            remarks.into_iter().filter(|remark| !self.remarks.contains(remark)).collect();
        self.remarks.extend(new);
    }

    /// Whether any class lies in a fold or a subject.
    pub(super) fn is_nested(&self) -> bool {
        self.splits.iter().flatten().flatten().any(|member| !member.outer.is_empty())
    }
}

/// Whether a folder beside `train/` is named as something else than a class.
fn is_extra(folder: &Entry) -> bool {
    rank(folder, &TEST_NAMES).is_some()
        || EXTRAS.split(' ').any(|start| name(folder).starts_with(start))
}

fn plain(entries: Vec<Entry>) -> impl Iterator<Item = Member> {
    entries.into_iter().map(|entry| Member { entry, outer: Vec::new() })
}

fn variants_remark(variants: &[Entry]) -> Remark {
    let names = listed(variants.iter().map(prefix));
    Remark::Other(format!("{VARIANTS} are left out: {names} (--labels folders makes them classes)"))
}

fn folders(entries: &[Entry]) -> impl Iterator<Item = &Entry> {
    entries.iter().filter(|entry| entry.kind == Kind::Folder && !is_ignored(&entry.name))
}

fn without(entries: &[Entry], taken: &[Option<&Entry>]) -> Vec<Entry> {
    entries
        .iter()
        .filter(|entry| taken.iter().flatten().all(|other| other.name != entry.name))
        .cloned()
        .collect()
}

fn name(entry: &Entry) -> String {
    folded(&String::from_utf8_lossy(&entry.name))
}

fn prefix(entry: &Entry) -> String {
    format!("{}/", shown_bytes(&entry.name))
}

/// The index in `names` of a word in the entry's name, as in `Train` or `seg_train`. Shorter names rank
/// first.
fn rank(entry: &Entry, names: &[&str]) -> Option<(usize, usize)> {
    let name = name(entry);
    let words = name.split(|letter: char| !letter.is_alphabetic());
    Some((names.iter().position(|wanted| words.clone().any(|word| word == *wanted))?, name.len()))
}

/// The folders with one of these names, in the order of the names.
fn named<'e>(entries: &'e [Entry], names: &[&str]) -> Vec<&'e Entry> {
    let mut found: Vec<_> =
        folders(entries).filter(|folder| rank(folder, names).is_some()).collect();
    found.sort_by_key(|folder| rank(folder, names));
    found
}

fn share_folders(one: &[Entry], other: &[Entry]) -> bool {
    let names: BTreeSet<String> = folders(one).map(name).collect();
    folders(other).any(|folder| names.contains(&name(folder)))
}

/// Whether a name is like `2024`, `2024-05`, `20240517` or `May`.
fn is_date(entry: &Entry) -> bool {
    name(entry).split(|letter: char| !letter.is_alphanumeric()).any(|word| {
        let is_year = word
            .get(..4)
            .and_then(|digits| digits.parse().ok())
            .is_some_and(|year: u16| (1990..2100).contains(&year));
        is_year || MONTHS.split(' ').any(|month| month == word || month[..3] == *word)
    })
}

/// Words for the parts that a set is divided into.
const PARTS: &str = "fold folds kfold cv split part batch set subset shard chunk";

/// Words whose number is a class.
const CLASSES: &str = "class label category type grade stage level digit";

/// Inner folders that only hold files.
const CONTAINERS: &str = "image images img imgs photos masks labels annotations";

/// What such folders are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outer {
    Classes,
    /// Folds or batches, which hold the classes.
    Parts,
    /// Numbered, as patients and sites are, but classes too.
    Unclear,
}

/// A name without its number or its single letter: `fold` of `fold_3` and of `Fold A`.
fn stem(folder: &Entry) -> Vec<String> {
    words(&name(folder)).into_iter().filter(|word| word.chars().count() > 1).collect()
}

fn may_be_class(folder: &Entry) -> bool {
    let name = name(folder);
    let is_split = TRAIN_NAMES.iter().chain(&TEST_NAMES).any(|split| *split == name);
    !is_split && !is_date(folder) && !has_word(CONTAINERS, &name)
}

/// Folders that each hold the same folders: the classes may be the outer or the inner ones.
///
/// `inner` has the folders within all of the `outer` ones.
fn judge_nesting(outer: &[Entry], inner: &[Entry]) -> Outer {
    let names: BTreeSet<String> =
        inner.iter().filter(|folder| may_be_class(folder)).map(name).collect();
    let repeat = names.len() > 1 && names.len() * 2 <= inner.len();
    let stems: BTreeSet<_> = outer.iter().map(stem).collect();
    if !repeat || stems.len() != 1 {
        return Outer::Classes;
    }

    let stem = stem(&outer[0]);
    // As in `subject1/session1`.
    let inner_stems: BTreeSet<_> = inner.iter().map(self::stem).collect();
    let are_counted =
        inner_stems.len() == 1 && inner_stems.iter().flatten().any(|word| !has_word(CLASSES, word));
    let are_letters =
        stem.is_empty() && !outer.iter().any(|folder| name(folder).contains(char::is_numeric));
    if stem.iter().any(|word| has_word(PARTS, word)) {
        Outer::Parts
    } else if stem.iter().any(|word| has_word(CLASSES, word)) || are_counted || are_letters {
        Outer::Classes
    } else {
        Outer::Unclear
    }
}

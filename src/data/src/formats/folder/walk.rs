//! Walks a folder or an archive, collects the images or texts of each class, and counts the unused files.
//!
//! Rule: this is the only walk. It gives each entry a [`Fate`], so none is dropped without a reason.

use std::{collections::BTreeSet, mem::take};

use super::{
    file_names::{UnusedFiles, is_list},
    layout::{
        self, Layout, Member, VARIANTS,
        unlabelled::{is_class_among, is_unlabelled},
        variants,
    },
    listing::{Inventory, ListedFile, Seen, Survey},
};
use crate::{
    contents::names::{Medium, UNSURE_FOLDER, is_ignored},
    error::DataError,
    formats::tree::{Address, Entry, FileTree, Kind},
    label::MAX_CLASSES,
    limits::{MAX_FOLDERS, MAX_IMAGES, is_exceeded},
    source::{choices::LabelSource, hints::Hints, remark::Remark},
    summary::{counted, listed},
    text::{NameIndex, shown, shown_bytes},
};

/// Nesting of folders below a class.
const MAX_DEPTH: usize = 32;

/// Lists of labels that are read. Further ones count as other files.
const MAX_LISTS: usize = 64;

const NOT_ENTERED: &str = "not looked into";

/// What becomes of an entry.
enum Fate {
    Hidden,
    Sample,
    List,
    Entered,
    LeftOut(&'static str),
    /// A file of another kind than the samples.
    Foreign,
    /// A folder. Its files are counted in the end.
    Skipped(&'static str),
}

struct Walk<'a> {
    tree: &'a FileTree,
    /// Whether the name of an image begins with the folders around its class.
    is_nested: bool,
    left: UnusedFiles,
    /// Whether masks and other variants of the photos are samples too.
    keeps_variants: bool,
    /// Whether a folder that cannot be listed stands among the files, where reading it fails in its turn.
    keeps_unreadable: bool,
    folders: usize,
    seen: Seen,
    /// Collects the lists of labels, if they are wanted.
    lists: Option<Vec<ListedFile>>,
}

struct SplitFiles {
    /// Sorted names.
    classes: Vec<String>,
    images: Vec<ListedFile>,
}

/// Lists a set whose classes are folders. With `test_only` it may lack `train/`; then the classes are those
/// of `test/`.
pub(super) fn by_folders(
    tree: &FileTree,
    test_only: bool,
    hints: &Hints,
) -> (Result<Inventory, DataError>, Seen) {
    let mut walk = Walk::new(tree);
    let found = inventory(&mut walk, test_only, hints);
    walk.seen.is_unclear = matches!(&found, Err(DataError::Table { .. }));
    (found, walk.seen)
}

pub(super) fn survey(tree: &FileTree) -> Result<Survey, DataError> {
    let mut walk = Walk { lists: Some(Vec::new()), ..Walk::new(tree) };
    let mut images = Vec::new();
    walk.folder(&mut vec![tree.root()], &[], 0, &mut images)?;
    Ok(Survey { images, lists: walk.lists.unwrap_or_default(), left: walk.left })
}

fn inventory(walk: &mut Walk<'_>, test_only: bool, hints: &Hints) -> Result<Inventory, DataError> {
    let tree = walk.tree;
    let noun = tree.noun();
    let layout = layout::find(tree, test_only, hints, &mut walk.seen.has_fault)?;
    walk.is_nested = layout.is_nested();
    let Layout { splits: [train, test], prefixes, others, mut remarks } = layout;
    for entry in &others {
        walk.leave_out(&entry.name, entry.kind);
    }

    let first = usize::from(train.is_none());
    let mut has_test = test.is_some();
    walk.seen.is_in_split = matches!(prefixes[first].as_str(), "train/" | "test/");
    let mut members = [train, test].map(Option::unwrap_or_default);
    if let Some(remark) = walk.leave_out_unlabelled(&mut members, hints) {
        remarks.push(remark);
        has_test &= test_only || members[1].iter().any(|member| member.entry.kind == Kind::Folder);
    }
    let [train, test] = members;
    let splits = [walk.split(&prefixes[0], true, train), walk.split(&prefixes[1], false, test)];
    walk.seen.has_fault = splits.iter().any(Result::is_err);
    let [train, test] = splits;
    let splits = [train?, test?];
    if first == 1 {
        walk.seen.classes.clone_from(&splits[1].classes);
    }

    // Evaluation needs no training images.
    for ((prefix, split), is_needed) in prefixes.iter().zip(&splits).zip([!test_only, has_test]) {
        if is_needed && split.images.is_empty() {
            let unused = walk.left.remark().map(|unused| format!("; {unused}")).unwrap_or_default();
            return Err(tree.layout_error(format!("no {noun} in {prefix}<class>/{unused}")));
        }
    }

    let mut classes = splits[first].classes.clone();
    if test_only {
        // An evaluation names the classes that its model lacks.
        let known = NameIndex::new(&classes);
        let new = splits[1].classes.iter().filter(|name| known.position(name).is_none());
        classes.extend(new.cloned().collect::<Vec<_>>());
    }

    // One class is enough to evaluate on, but not to train on.
    let least = if test_only { 1 } else { 2 };
    if !(least..=MAX_CLASSES).contains(&classes.len()) {
        let found = counted(classes.len(), "class");
        let prefix = if prefixes[first].is_empty() { "the folder" } else { &prefixes[first] };
        return Err(tree.layout_error(format!(
            "{found} in {prefix}, where {least} to {MAX_CLASSES} are needed"
        )));
    }

    let tested = (has_test && prefixes[1] != "test/")
        .then(|| format!("the test {noun}s are those in {}", prefixes[1]));
    let empty = empty_classes(&classes, &splits[first].images);
    remarks.extend([tested, empty].into_iter().flatten().map(Remark::Other));
    remarks.extend(untested_class(&splits));
    let [train, test] = splits.map(|split| label(tree, &classes, split, &prefixes[1]));
    Ok(Inventory {
        classes,
        target: None,
        splits: [train?, test?],
        prefixes,
        has_class_folders: [!walk.is_nested; 2],
        left: take(&mut walk.left),
        is_listed: false,
        has_test_split: has_test,
        columns: Vec::new(),
        remarks,
    })
}

/// All samples by their whole paths, regardless of the layout.
pub(crate) fn all_files(tree: &FileTree) -> Result<(Vec<ListedFile>, UnusedFiles), DataError> {
    walk_whole(Walk::new(tree))
}

/// As [`all_files`], with masks and other variants of the photos.
pub(super) fn all_files_with_variants(
    tree: &FileTree,
) -> Result<(Vec<ListedFile>, UnusedFiles), DataError> {
    walk_whole(Walk { keeps_variants: true, ..Walk::new(tree) })
}

fn walk_whole(mut walk: Walk<'_>) -> Result<(Vec<ListedFile>, UnusedFiles), DataError> {
    let tree = walk.tree;
    walk.keeps_unreadable = true;
    let mut images = Vec::new();
    walk.folder(&mut vec![tree.root()], &[], 0, &mut images)?;
    if walk.left.folders().next().is_some() {
        settle(tree, &mut walk.left, images.len());
    }
    Ok((images, walk.left))
}

/// Counts the files that are neither `used` nor left out so far, so that the numbers add up to what the tree has.
pub(super) fn settle(tree: &FileTree, left: &mut UnusedFiles, used: usize) {
    let tree = tree.with_medium(Medium::Nothing);
    let mut walk = Walk::new(&tree);
    // Past the limit of folders, the unused ones are only named.
    drop(walk.folder(&mut vec![tree.root()], &[], 0, &mut Vec::new()));
    left.settle(walk.left.total().saturating_sub(used));
}

/// Warns of a large class that a test split with all the others lacks.
fn untested_class([train, test]: &[SplitFiles; 2]) -> Option<Remark> {
    let tested = NameIndex::new(&test.classes);
    let class = train.classes.iter().position(|name| tested.position(name).is_none())?;
    let size = train.images.iter().filter(|image| image.class == class).count();
    let is_odd = test.classes.len() > 1
        && test.classes.len() + 1 == train.classes.len()
        && 2 * size * train.classes.len() >= train.images.len();
    is_odd.then(|| Remark::Doubt(format!("{}/ is learnt as a class, but the test split lacks it (move it away if its samples have no label)", shown(&train.classes[class]))))
}

/// The classes without an image, in words.
fn empty_classes(classes: &[String], images: &[ListedFile]) -> Option<String> {
    let used: BTreeSet<usize> = images.iter().map(|image| image.class).collect();
    let empty = classes.iter().enumerate().filter(|(i, _)| !used.contains(i));
    let names: Vec<_> = empty.map(|(_, name)| shown(name).into_owned()).collect();
    (!names.is_empty())
        .then(|| format!("classes without a sample here: {}", listed(names.into_iter())))
}

/// Maps a split's own class indices to the labels of the set.
fn label(
    tree: &FileTree,
    classes: &[String],
    SplitFiles { classes: names, images }: SplitFiles,
    test: &str,
) -> Result<Vec<ListedFile>, DataError> {
    let known = NameIndex::new(classes);
    let ranks: Vec<_> = names.iter().map(|name| known.position(name)).collect();
    images
        .into_iter()
        .map(|ListedFile { class, name, location }| match ranks[class] {
            Some(class) => Ok(ListedFile { class, name, location }),
            None => {
                let class = shown(&names[class]);
                Err(tree.layout_error(format!("the class {class} is only in {test}")))
            }
        })
        .collect()
}

impl<'a> Walk<'a> {
    fn new(tree: &'a FileTree) -> Self {
        Self {
            tree,
            is_nested: false,
            left: UnusedFiles::default(),
            keeps_unreadable: false,
            keeps_variants: false,
            folders: 0,
            seen: Seen::default(),
            lists: None,
        }
    }

    /// Takes the folders out of the splits that are named as having no labels, unless they are a model's classes.
    fn leave_out_unlabelled(
        &mut self,
        splits: &mut [Vec<Member>; 2],
        hints: &Hints,
    ) -> Option<Remark> {
        let names = BTreeSet::from_iter(splits.iter().flatten().map(|it| it.entry.name.clone()));
        let names = Vec::from_iter(names);
        let may_lack_labels = hints.labels != Some(LabelSource::Folders);

        let mut found = Vec::new();
        for members in splits {
            let unlabelled = members.extract_if(.., |Member { entry, .. }| {
                let name = String::from_utf8_lossy(&entry.name).into_owned();
                let is_named = name == UNSURE_FOLDER
                    || (may_lack_labels
                        && is_unlabelled(&entry.name)
                        && !is_class_among(&entry.name, &names));
                entry.kind == Kind::Folder && is_named && !hints.classes.contains(&name)
            });
            found.extend(unlabelled.map(|member| member.entry.name));
        }

        for name in &found {
            self.leave_out(name, Kind::Folder);
        }
        let name = shown_bytes(found.iter().find(|name| *name != UNSURE_FOLDER.as_bytes())?);
        Some(Remark::Other(format!(
            "{name}/ is taken for samples without a label (--labels folders makes it a class)"
        )))
    }

    fn wants_list(&self, name: &[u8]) -> bool {
        self.lists.as_ref().is_some_and(|lists| lists.len() < MAX_LISTS) && self.is_list(name)
    }

    fn is_list(&self, name: &[u8]) -> bool {
        self.tree.medium() == Medium::EmbeddedImages || is_list(name)
    }

    /// The fate of an entry within a class, as far as its name and kind tell.
    fn fate(&self, name: &[u8], kind: Kind) -> Fate {
        let medium = self.tree.medium();
        match kind {
            _ if is_ignored(name) => Fate::Hidden,
            Kind::File if medium.takes(name) => Fate::Sample,
            Kind::File if self.wants_list(name) => Fate::List,
            Kind::File => Fate::Foreign,
            Kind::Folder => Fate::Entered,
            Kind::Dangling => Fate::LeftOut("behind broken links"),
            Kind::UnfollowedLink => Fate::LeftOut("behind links (pack them with tar -h)"),
            Kind::Other => Fate::LeftOut("neither file nor folder"),
        }
    }

    /// A file or a folder that is in no class.
    fn leave_out(&mut self, name: &[u8], kind: Kind) {
        self.count_unused(name, &self.fate(name, kind));
    }

    fn count_unused(&mut self, name: &[u8], fate: &Fate) {
        match fate {
            Fate::Hidden => {}
            Fate::Sample => self.left.count("outside of the classes"),
            Fate::List | Fate::Foreign => {
                self.seen.has_list |= self.tree.medium() != Medium::Nothing && self.is_list(name);
                self.left.count_by_ending(name, self.tree.medium());
            }
            Fate::LeftOut(reason) => self.left.count(reason),
            Fate::Entered => self.left.name_folder(NOT_ENTERED, name),
            Fate::Skipped(reason) => self.left.name_folder(reason, name),
        }
    }

    fn split(
        &mut self,
        prefix: &str,
        is_train: bool,
        members: Vec<Member>,
    ) -> Result<SplitFiles, DataError> {
        let mut classes = Vec::new();
        let mut images = Vec::new();
        let (folders, strays): (Vec<_>, Vec<_>) =
            members.into_iter().partition(|Member { entry, .. }| {
                entry.kind == Kind::Folder && !is_ignored(&entry.name)
            });
        for Member { entry, .. } in &strays {
            self.leave_out(&entry.name, entry.kind);
        }

        for parts in folders.chunk_by(|a, b| a.entry.name == b.entry.name) {
            let name = &parts[0].entry.name;
            let path = format!("{prefix}{}", shown_bytes(name));
            let before = images.len();
            let left = self.left.total();
            let unread = self.left.images();
            for (at, part) in parts.iter().enumerate() {
                let prefix = match at {
                    _ if self.is_nested => [&part.outer, name, &b"/"[..]].concat(),
                    0 => Vec::new(),
                    // Cameras use the same names again, month after month.
                    _ => format!("({})/", at + 1).into_bytes(),
                };
                let mut ancestors = vec![part.entry.location.clone()];
                self.folder(&mut ancestors, &prefix, classes.len(), &mut images)?;
            }
            if is_train
                && (images.len() > before
                    || self.left.total() == left
                    || self.left.images() > unread)
            {
                self.seen.classes.push(String::from_utf8_lossy(name).into_owned());
            }
            if images.len() > before || (is_train && self.left.total() == left) {
                let text = String::from_utf8(name.clone());
                let advice = "the name of the class is not UTF-8: rename it";
                classes
                    .push(text.map_err(|_| self.tree.layout_error(format!("{path}: {advice}")))?);
            } else if is_train && self.left.images() > unread {
                let left = self.left.in_words().unwrap_or_default();
                let advice = self.left.advice().unwrap_or_default();
                return Err(self
                    .tree
                    .layout_error(format!("{path}/ has no image ({left}): {advice}")));
            } else if is_train {
                self.leave_out(path.as_bytes(), Kind::Folder);
            }
        }
        Ok(SplitFiles { classes, images })
    }

    fn note_unreadable(&mut self, mut folder: ListedFile, images: &mut Vec<ListedFile>) {
        folder.name.pop_if(|byte| *byte == b'/');
        if self.keeps_unreadable {
            images.push(folder)
        } else {
            self.left.name_folder("folders that cannot be read", &folder.name)
        }
    }

    /// Adds the images below the last of `ancestors`, with `prefix` before their names.
    fn folder(
        &mut self,
        ancestors: &mut Vec<Address>,
        prefix: &[u8],
        class: usize,
        images: &mut Vec<ListedFile>,
    ) -> Result<(), DataError> {
        // Links can make few folders look like many.
        self.folders += 1;
        if self.folders > MAX_FOLDERS {
            return Err(self.tree.layout_error(format!("more than {MAX_FOLDERS} folders")));
        }
        let Some(folder) = ancestors.last() else { return Ok(()) };
        let entries = match self.tree.list(folder) {
            Err(DataError::Unreadable { source, .. })
                if ancestors.len() > 1 && !is_exceeded(&source) =>
            {
                let folder = ListedFile { class, name: prefix.to_vec(), location: folder.clone() };
                self.note_unreadable(folder, images);
                return Ok(());
            }
            entries => entries?,
        };
        let has_photos = self.tree.medium() == Medium::Images;
        // Sets for segmentation have masks/ beside images/.
        let has_masks =
            has_photos && entries.iter().any(|entry| entry.name.eq_ignore_ascii_case(b"images"));
        let variants = if has_photos && !self.keeps_variants {
            variants::among(&entries)
        } else {
            BTreeSet::new()
        };
        for Entry { name, location, kind } in entries {
            let is_variant = variants.contains(&name);
            let fate = match self.fate(&name, kind) {
                Fate::Sample if is_variant => Fate::LeftOut(VARIANTS),
                Fate::Entered if has_masks && name.eq_ignore_ascii_case(b"masks") => {
                    Fate::Skipped(NOT_ENTERED)
                }
                Fate::Entered if is_variant => {
                    Fate::Skipped("masks or variants of the photos are left out")
                }
                Fate::Entered if ancestors.iter().any(|inner| location.contains(inner)) => {
                    Fate::LeftOut("behind links to a folder above")
                }
                Fate::Entered if ancestors.len() == MAX_DEPTH => {
                    Fate::LeftOut("in folders too deep")
                }
                fate @ (Fate::Hidden
                | Fate::Sample
                | Fate::List
                | Fate::Entered
                | Fate::LeftOut(_)
                | Fate::Foreign
                | Fate::Skipped(_)) => fate,
            };
            let file = |location| ListedFile { class, name: [prefix, &name].concat(), location };
            match fate {
                Fate::Sample if images.len() == MAX_IMAGES => {
                    return Err(self.tree.layout_error(format!(
                        "more than {MAX_IMAGES} {}s in a split",
                        self.tree.noun()
                    )));
                }
                Fate::Sample => images.push(file(location)),
                Fate::List => self.lists.get_or_insert_default().push(file(location)),
                Fate::Entered => {
                    ancestors.push(location);
                    self.folder(ancestors, &[prefix, &name, b"/"].concat(), class, images)?;
                    ancestors.pop();
                }
                Fate::Hidden | Fate::LeftOut(_) | Fate::Foreign | Fate::Skipped(_) => {
                    self.count_unused(&name, &fate)
                }
            }
        }
        Ok(())
    }
}

//! Walks a folder or an archive, collects the images of each class, and counts the unused files.

use std::collections::BTreeSet;

use super::{
    file_names::{LeftOut, is_ignored, is_list},
    layout::{self, Layout, Member, VARIANTS, variants},
};
use crate::{
    contents::{
        image_names::{is_image, is_legacy_image},
        names::UNSURE_FOLDER,
    },
    error::DataError,
    formats::tree::{Address, Entry, FileTree, Kind},
    label::MAX_CLASSES,
    limits::{MAX_FOLDERS, MAX_IMAGES},
    source::{
        hints::{Hints, Rules},
        remark::Remark,
    },
    split::subjects::ListColumn,
    summary::{counted, listed},
    text::{NameIndex, shown, shown_bytes},
};

/// Nesting of folders below a class.
const MAX_DEPTH: usize = 32;

/// Lists of labels that are read. Further ones count as other files.
const MAX_LISTS: usize = 64;

/// An image file; `name` is its path below the folder of its class.
pub(super) struct Image<S = Address> {
    pub(super) class: usize,
    pub(super) name: Vec<u8>,
    pub(super) location: S,
}

/// The image files of a set.
pub(super) struct Inventory {
    /// Sorted names; a label is an index into them.
    pub(super) classes: Vec<String>,
    pub(super) splits: [Vec<Image>; 2],
    /// The path prefix of each split.
    pub(super) prefixes: [String; 2],
    /// If not, the names of the images follow the prefix at once.
    pub(super) has_class_folders: bool,
    /// If not, all images are in the first split.
    pub(super) has_test_split: bool,
    /// The columns of lists that may name subjects, with a cell for each image of both splits.
    pub(super) columns: Vec<ListColumn>,
    pub(super) remarks: Vec<Remark>,
}

/// What a search for class folders has met, whether or not they make a set.
#[derive(Default)]
pub(super) struct Seen {
    /// The folders that would be the classes.
    pub(super) classes: Vec<String>,
    /// Whether they lie in a folder with the very name of a split, as those of a project do.
    pub(super) is_in_split: bool,
    /// Whether the search ended at a fault that other labels would only hide.
    pub(super) has_fault: bool,
    /// Whether two levels of folders may be the classes.
    pub(super) is_unclear: bool,
    /// Whether there may be a list of labels.
    pub(super) has_list: bool,
}

/// All files, named by their whole paths.
pub(super) struct Survey {
    pub(super) images: Vec<Image>,
    /// Files that may be lists of labels.
    pub(super) lists: Vec<Image>,
    pub(super) left: LeftOut,
}

struct Walk<'a> {
    tree: &'a FileTree,
    rules: Rules,
    /// Whether the name of an image begins with the folders around its class.
    is_nested: bool,
    left: LeftOut,
    /// Names of the folders that are not looked into.
    others: BTreeSet<Vec<u8>>,
    variant_folders: BTreeSet<Vec<u8>>,
    has_variants: bool,
    /// Whether the doubtful photos of a sorting are a class, as in some earlier models.
    learns_unsure: bool,
    folders: usize,
    seen: Seen,
    /// Collects the lists of labels, if they are wanted.
    lists: Option<Vec<Image>>,
}

struct SplitFiles {
    /// Sorted names.
    classes: Vec<String>,
    images: Vec<Image>,
}

/// Images, and a remark on the other files.
type Listing = (Vec<Image>, Option<String>);

/// Lists a set whose classes are folders. With `test_only` it may lack `train/`; then the classes are those
/// of `test/`.
pub(super) fn by_folders(
    tree: &FileTree,
    test_only: bool,
    hints: &Hints,
) -> (Result<Inventory, DataError>, Seen) {
    let mut walk = Walk::new(tree, hints.rules);
    let found = inventory(&mut walk, test_only, hints);
    walk.seen.is_unclear = matches!(&found, Err(DataError::Table { .. }));
    (found, walk.seen)
}

pub(super) fn survey(tree: &FileTree, hints: &Hints) -> Result<Survey, DataError> {
    let mut walk = Walk { lists: Some(Vec::new()), ..Walk::new(tree, hints.rules) };
    let mut images = Vec::new();
    walk.folder(&mut vec![tree.root()], &[], 0, &mut images)?;
    Ok(Survey { images, lists: walk.lists.unwrap_or_default(), left: walk.left })
}

fn inventory(walk: &mut Walk<'_>, test_only: bool, hints: &Hints) -> Result<Inventory, DataError> {
    let tree = walk.tree;
    let layout = layout::find(tree, test_only, hints, &mut walk.seen.has_fault)?;
    walk.learns_unsure =
        !hints.is_since_v04() || hints.classes.iter().any(|name| name == UNSURE_FOLDER);
    walk.is_nested = layout.is_nested();
    let Layout { splits: [train, test], prefixes, others, mut remarks } = layout;
    others.iter().for_each(|entry| walk.leave_out(&entry.name, entry.kind));
    let first = usize::from(train.is_none());
    let has_test = test.is_some();
    walk.seen.is_in_split = matches!(prefixes[first].as_str(), "train/" | "test/");
    let splits = [
        walk.split(&prefixes[0], true, train.unwrap_or_default()),
        walk.split(&prefixes[1], false, test.unwrap_or_default()),
    ];
    walk.seen.has_fault = splits.iter().any(Result::is_err);
    let [train, test] = splits;
    let splits = [train?, test?];
    if first == 1 {
        walk.seen.classes.clone_from(&splits[1].classes);
    }
    // Evaluation needs no training images.
    for ((prefix, split), is_needed) in prefixes.iter().zip(&splits).zip([!test_only, has_test]) {
        if is_needed && split.images.is_empty() {
            let unused = walk.unused().map(|unused| format!("; {unused}")).unwrap_or_default();
            return Err(tree.layout_error(format!("no image in {prefix}<class>/{unused}")));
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
        .then(|| format!("the test images are those in {}", prefixes[1]));
    let empty = empty_classes(&classes, &splits[first].images);
    remarks.extend([tested, empty].into_iter().flatten().map(Remark::Other));
    let unused =
        walk.unused().map(if walk.has_variants { Remark::NewerLayout } else { Remark::Other });
    remarks.extend(unused.into_iter().chain(tree.remark()));
    let [train, test] = splits.map(|split| label(tree, &classes, split, &prefixes[1]));
    Ok(Inventory {
        classes,
        splits: [train?, test?],
        prefixes,
        has_class_folders: !walk.is_nested,
        has_test_split: has_test,
        columns: Vec::new(),
        remarks,
    })
}

/// All images, regardless of the layout.
pub(super) fn all_images(tree: &FileTree, rules: Rules) -> Result<Listing, DataError> {
    let mut walk = Walk::new(tree, rules);
    let mut images = Vec::new();
    walk.folder(&mut vec![tree.root()], &[], 0, &mut images)?;
    Ok((images, walk.unused()))
}

/// The classes without an image, in words.
fn empty_classes(classes: &[String], images: &[Image]) -> Option<String> {
    let used: BTreeSet<usize> = images.iter().map(|image| image.class).collect();
    let empty = classes.iter().enumerate().filter(|(i, _)| !used.contains(i));
    let names: Vec<_> = empty.map(|(_, name)| shown(name).into_owned()).collect();
    (!names.is_empty())
        .then(|| format!("classes without an image here: {}", listed(names.into_iter())))
}

/// Maps a split's own class indices to the labels of the set.
fn label(
    tree: &FileTree,
    classes: &[String],
    SplitFiles { classes: names, images }: SplitFiles,
    test: &str,
) -> Result<Vec<Image>, DataError> {
    let known = NameIndex::new(classes);
    let ranks: Vec<_> = names.iter().map(|name| known.position(name)).collect();
    images
        .into_iter()
        .map(|Image { class, name, location }| match ranks[class] {
            Some(class) => Ok(Image { class, name, location }),
            None => {
                let class = shown(&names[class]);
                Err(tree.layout_error(format!("the class {class} is only in {test}")))
            }
        })
        .collect()
}

impl<'a> Walk<'a> {
    fn new(tree: &'a FileTree, rules: Rules) -> Self {
        Self {
            tree,
            rules,
            is_nested: false,
            left: LeftOut::default(),
            others: BTreeSet::new(),
            variant_folders: BTreeSet::new(),
            has_variants: false,
            learns_unsure: false,
            folders: 0,
            seen: Seen::default(),
            lists: None,
        }
    }

    /// A remark on the files and folders that are left out.
    fn unused(&self) -> Option<String> {
        let names = self.others.iter().map(|name| format!("{}/", shown_bytes(name)));
        let folders = format!("not looked into: {}", listed(names));
        let folders = (!self.others.is_empty()).then_some(folders);
        let names = self.variant_folders.iter().map(|name| format!("{}/", shown_bytes(name)));
        let variants = format!("{VARIANTS} are left out: {}", listed(names));
        let variants = (!self.variant_folders.is_empty()).then_some(variants);
        let parts =
            [self.left.in_words(), self.left.advice().map(str::to_owned), folders, variants];
        let parts: Vec<_> = parts.into_iter().flatten().collect();
        (!parts.is_empty()).then(|| parts.join("; "))
    }

    fn wants_list(&self, name: &[u8]) -> bool {
        self.lists.as_ref().is_some_and(|lists| lists.len() < MAX_LISTS) && is_list(name)
    }

    /// A file or a folder that is in no class.
    fn leave_out(&mut self, name: &[u8], kind: Kind) {
        self.seen.has_list |= kind == Kind::File && is_list(name) && !is_ignored(name);
        match kind {
            _ if is_ignored(name) => {}
            Kind::File if is_image(name) => {
                self.left.count("outside of the classes");
            }
            Kind::File => self.left.count_by_ending(name),
            Kind::Folder => self.others.extend([name.to_vec()]),
            Kind::Dangling => self.left.count("behind broken links"),
            Kind::UnfollowedLink => self.left.count("behind links (pack them with tar -h)"),
            Kind::Other => self.left.count("neither file nor folder"),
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
        let is_class = |Member { entry, .. }: &Member| {
            entry.kind == Kind::Folder
                && !is_ignored(&entry.name)
                && (self.learns_unsure || entry.name != UNSURE_FOLDER.as_bytes())
        };
        let (folders, strays): (Vec<_>, Vec<_>) = members.into_iter().partition(is_class);
        strays.iter().for_each(|Member { entry, .. }| self.leave_out(&entry.name, entry.kind));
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
            if images.len() > before || is_train && self.left.total() == left {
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

    /// Adds the images below the last of `ancestors`, with `prefix` before their names.
    fn folder(
        &mut self,
        ancestors: &mut Vec<Address>,
        prefix: &[u8],
        class: usize,
        images: &mut Vec<Image>,
    ) -> Result<(), DataError> {
        // Links can make few folders look like many.
        self.folders += 1;
        if self.folders > MAX_FOLDERS {
            return Err(self.tree.layout_error(format!("more than {MAX_FOLDERS} folders")));
        }
        let Some(folder) = ancestors.last() else { return Ok(()) };
        let entries = self.tree.list(folder)?;
        let is_read = if self.rules == Rules::V01 { is_legacy_image } else { is_image };
        // Sets for segmentation have masks/ beside images/.
        let has_masks = self.rules > Rules::V01
            && entries.iter().any(|entry| entry.name.eq_ignore_ascii_case(b"images"));
        let variants = (self.rules > Rules::V03).then(|| variants::among(&entries));
        for Entry { name, location, kind } in entries {
            let is_variant = variants.as_ref().is_some_and(|names| names.contains(&name));
            self.has_variants |= is_variant;
            match kind {
                _ if is_ignored(&name) => {}
                Kind::Folder if has_masks && name.eq_ignore_ascii_case(b"masks") => {
                    self.leave_out(&name, kind)
                }
                Kind::Folder if is_variant => drop(self.variant_folders.insert(name)),
                Kind::File if is_variant => self.left.count(VARIANTS),
                Kind::File if is_read(&name) => {
                    if images.len() == MAX_IMAGES {
                        let reason = format!("more than {MAX_IMAGES} images in a split");
                        return Err(self.tree.layout_error(reason));
                    }
                    images.push(Image { class, name: [prefix, &name].concat(), location });
                }
                Kind::File if self.wants_list(&name) => {
                    let list = Image { class, name: [prefix, &name].concat(), location };
                    self.lists.get_or_insert_default().push(list);
                }
                Kind::Folder if ancestors.iter().any(|inner| location.contains(inner)) => {
                    self.left.count("behind links to a folder above");
                }
                Kind::Folder if ancestors.len() == MAX_DEPTH => {
                    self.left.count("in folders too deep")
                }
                Kind::Folder => {
                    ancestors.push(location);
                    let prefix = [prefix, &name, b"/"].concat();
                    self.folder(ancestors, &prefix, class, images)?;
                    ancestors.pop();
                }
                Kind::File | Kind::Dangling | Kind::UnfollowedLink | Kind::Other => {
                    self.leave_out(&name, kind)
                }
            }
        }
        Ok(())
    }
}

//! What a walk finds.

use std::{borrow::Cow, path::PathBuf};

use super::file_names::UnusedFiles;
use crate::{
    formats::tree::Address, label::collector::TargetForm, picture::ImageFlaw,
    source::remark::Remark, split::subjects::ListColumn,
};

/// Gets the path and the bytes of an image.
pub(super) type OnImage<'a> = dyn FnMut(PathBuf, Result<&[u8], ImageFlaw>) + 'a;

/// Gets the path and the bytes of an image, and returns whether to continue.
pub(super) type OnListed<'a> = dyn FnMut(PathBuf, Result<&[u8], ImageFlaw>) -> bool + 'a;

/// A file; `name` is its path below the folder of its class.
pub(crate) struct ListedFile<S = Address> {
    pub(crate) class: usize,
    pub(crate) name: Vec<u8>,
    pub(crate) location: S,
}

impl ListedFile {
    pub(crate) fn path(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(&self.name)
    }

    /// The last part of its path.
    pub(crate) fn file_name(&self) -> &[u8] {
        self.name.rsplit(|byte| *byte == b'/').next().unwrap_or_default()
    }
}

/// What a list gives its files in place of classes.
#[derive(Clone, Debug)]
pub(crate) struct ListedTarget {
    pub(crate) form: TargetForm,
    /// The name of its column; empty if there is one for each label.
    pub(crate) column: String,
}

/// The samples of a set.
pub(crate) struct Inventory {
    /// Sorted names; a label is an index into them. With a `target`, they are its different values as cells.
    pub(crate) classes: Vec<String>,
    pub(crate) target: Option<ListedTarget>,
    pub(crate) splits: [Vec<ListedFile>; 2],
    /// The path prefix of each split.
    pub(crate) prefixes: [String; 2],
    /// If not, the names of the images follow the prefix at once.
    pub(crate) has_class_folders: [bool; 2],
    /// If not, all images are in the first split.
    pub(crate) has_test_split: bool,
    /// The columns of lists that may name subjects, with a cell for each image of both splits.
    pub(crate) columns: Vec<ListColumn>,
    pub(crate) remarks: Vec<Remark>,
    /// The other files, which the remarks do not have yet.
    pub(crate) left: UnusedFiles,
    /// Whether a table names its samples, with their labels or not.
    pub(crate) is_listed: bool,
}

impl Inventory {
    /// All remarks, with that on the unused files.
    pub(crate) fn all_remarks(&self) -> Vec<Remark> {
        let unused = self.left.remark().map(Remark::Other);
        self.remarks.iter().cloned().chain(unused).collect()
    }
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
    pub(super) images: Vec<ListedFile>,
    /// Files that may be lists of labels.
    pub(super) lists: Vec<ListedFile>,
    pub(super) left: UnusedFiles,
}

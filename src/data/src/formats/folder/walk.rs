//! The places of a set's images, in a folder or in an archive, and the choice of those that are used.
//!
//! Rule: one walk looks through both. Links are followed; whatever is not used is counted; the walk ends,
//! whatever links lead where.

use std::collections::BTreeSet;

use super::{
    file_names::{LeftOut, is_image, is_legacy_image, is_passed_over},
    file_tree::{Entry, Kind, Shelf},
    layout::{self, Arrangement},
};
use crate::{
    error::DataError,
    limits::{MOST_CLASSES, MOST_FOLDERS, MOST_SAMPLES},
    source::hints::Hints,
    summary::{counted, listed},
    text::{position, shown, shown_bytes},
};

/// The most folders below a class, one in the other.
const MOST_DEPTH: usize = 32;

/// An image before the classes are known.
pub(super) struct Image<S> {
    pub(super) class: usize,
    pub(super) name: Vec<u8>,
    pub(super) spot: S,
}

/// The used images of a set, and what is left out.
pub(super) struct Survey<S> {
    /// The names of the classes, sorted; the labels are the places in it.
    pub(super) classes: Vec<String>,
    /// The images of the halves, in no order.
    pub(super) halves: [Vec<Image<S>>; 2],
    /// What the path of an image in each half begins with, before its class.
    pub(super) tops: [String; 2],
    /// Whether there is a test half; otherwise all images are in the first one.
    pub(super) is_whole: bool,
    /// Remarks on the set.
    pub(super) remarks: Vec<String>,
}

struct Walk<'a, L: Shelf> {
    shelf: &'a L,
    is_legacy: bool,
    left: LeftOut,
    /// Names of the folders that are not looked into.
    others: BTreeSet<Vec<u8>>,
    folders: usize,
}

/// The names of a half's classes, sorted, and its images.
type Half<S> = (Vec<String>, Vec<Image<S>>);

/// Images, and a remark on the other files.
type Listing<S> = (Vec<Image<S>>, Option<String>);

/// Looks through a set. With `test_only` it may lack `train/`, and the classes are those of `test/`.
///
/// # Errors
/// If it is not arranged as a set is.
pub(super) fn survey<L: Shelf>(
    shelf: &L,
    test_only: bool,
    hints: &Hints,
) -> Result<Survey<L::Spot>, DataError> {
    let mut walk = Walk::new(shelf, hints.is_legacy);
    let Arrangement { halves: [train, test], tops, others, remark } =
        layout::find(shelf, test_only, hints)?;
    others.iter().for_each(|entry| walk.outside(&entry.name, entry.kind));
    let (first, has_test) = (usize::from(train.is_none()), test.is_some());
    let halves = [
        walk.half(&tops[0], true, train.unwrap_or_default())?,
        walk.half(&tops[1], false, test.unwrap_or_default())?,
    ];
    // A folder without images to train on can be evaluated as well.
    for ((top, (_, images)), is_needed) in tops.iter().zip(&halves).zip([!test_only, has_test]) {
        if is_needed && images.is_empty() {
            let there = walk.there().map(|there| format!("; {there}")).unwrap_or_default();
            return Err(shelf.layout(format!("no image in {top}<class>/{there}")));
        }
    }
    let classes = halves[first].0.clone();
    // One class can be told from those that a model knows, but not be learned alone.
    let least = if test_only { 1 } else { 2 };
    if !(least..=MOST_CLASSES).contains(&classes.len()) {
        let found = counted(classes.len(), "class");
        let top = if tops[first].is_empty() { "the folder" } else { &tops[first] };
        return Err(
            shelf.layout(format!("{found} in {top}, where {least} to {MOST_CLASSES} are needed"))
        );
    }
    let tested = (has_test && tops[1] != "test/")
        .then(|| format!("the test images are those in {}", tops[1]));
    let remarks =
        [remark, tested, lacking(&classes, &halves[first].1), walk.there(), shelf.remark()];
    let remarks = remarks.into_iter().flatten().collect();
    let [train, test] = halves.map(|half| label(shelf, &classes, half, &tops[1]));
    Ok(Survey { classes, halves: [train?, test?], tops, is_whole: has_test, remarks })
}

/// All images, however they are arranged.
///
/// # Errors
/// If a folder cannot be read, or there are too many.
pub(super) fn all_images<L: Shelf>(shelf: &L) -> Result<Listing<L::Spot>, DataError> {
    let (mut walk, mut images) = (Walk::new(shelf, false), Vec::new());
    walk.folder(&mut vec![shelf.root()], &[], 0, &mut images)?;
    Ok((images, walk.there()))
}

/// The classes without an image, in words.
fn lacking<S>(classes: &[String], images: &[Image<S>]) -> Option<String> {
    let used: BTreeSet<usize> = images.iter().map(|image| image.class).collect();
    let empty = classes.iter().enumerate().filter(|(i, _)| !used.contains(i));
    let names: Vec<_> = empty.map(|(_, name)| shown(name).into_owned()).collect();
    (!names.is_empty())
        .then(|| format!("classes without an image here: {}", listed(names.into_iter())))
}

/// The images with their classes' places among all.
fn label<L: Shelf>(
    shelf: &L,
    classes: &[String],
    (names, images): Half<L::Spot>,
    test: &str,
) -> Result<Vec<Image<L::Spot>>, DataError> {
    let places: Vec<_> = names.iter().map(|name| position(classes, name)).collect();
    images
        .into_iter()
        .map(|Image { class, name, spot }| match places[class] {
            Some(class) => Ok(Image { class, name, spot }),
            None => {
                let class = shown(&names[class]);
                Err(shelf.layout(format!("the class {class} is only in {test}")))
            }
        })
        .collect()
}

impl<'a, L: Shelf> Walk<'a, L> {
    fn new(shelf: &'a L, is_legacy: bool) -> Self {
        Self { shelf, is_legacy, left: LeftOut::default(), others: BTreeSet::new(), folders: 0 }
    }

    /// Everything besides the set: files that are left out, and other folders than its halves.
    fn there(&self) -> Option<String> {
        let names = self.others.iter().map(|name| format!("{}/", shown_bytes(name)));
        let folders = format!("not looked into: {}", listed(names));
        let folders = (!self.others.is_empty()).then_some(folders);
        let parts = [self.left.in_words(), self.left.way().map(str::to_owned), folders];
        let parts: Vec<_> = parts.into_iter().flatten().collect();
        (!parts.is_empty()).then(|| parts.join("; "))
    }

    /// A file or a folder that is in no class.
    fn outside(&mut self, name: &[u8], kind: Kind) {
        match kind {
            _ if is_passed_over(name) => {}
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

    /// The classes and the images of a half.
    fn half(
        &mut self,
        top: &str,
        is_train: bool,
        entries: Vec<Entry<L::Spot>>,
    ) -> Result<Half<L::Spot>, DataError> {
        let (mut classes, mut images) = (Vec::new(), Vec::new());
        let is_class = |it: &Entry<_>| it.kind == Kind::Folder && !is_passed_over(&it.name);
        let (folders, strays): (Vec<_>, Vec<_>) = entries.into_iter().partition(is_class);
        strays.iter().for_each(|entry| self.outside(&entry.name, entry.kind));
        for parts in folders.chunk_by(|a, b| a.name == b.name) {
            let path = format!("{top}{}", shown_bytes(&parts[0].name));
            let (before, left, unread) = (images.len(), self.left.total(), self.left.images());
            for (at, part) in parts.iter().enumerate() {
                // Cameras use the same names again, month after month.
                let prefix = if at == 0 { String::new() } else { format!("({})/", at + 1) };
                self.folder(
                    &mut vec![part.spot.clone()],
                    prefix.as_bytes(),
                    classes.len(),
                    &mut images,
                )?;
            }
            if images.len() > before || is_train && self.left.total() == left {
                let text = String::from_utf8(parts[0].name.clone());
                let way = "the name of the class is not UTF-8: rename it";
                classes.push(text.map_err(|_| self.shelf.layout(format!("{path}: {way}")))?);
            } else if is_train && self.left.images() > unread {
                let (left, way) =
                    (self.left.in_words().unwrap_or_default(), self.left.way().unwrap_or_default());
                return Err(self.shelf.layout(format!("{path}/ has no image ({left}): {way}")));
            } else if is_train {
                self.outside(path.as_bytes(), Kind::Folder);
            }
        }
        Ok((classes, images))
    }

    /// Adds the images of the last of the folders `above`, whose names begin with `prefix`.
    fn folder(
        &mut self,
        above: &mut Vec<L::Spot>,
        prefix: &[u8],
        class: usize,
        images: &mut Vec<Image<L::Spot>>,
    ) -> Result<(), DataError> {
        // Links can make few folders look like many.
        self.folders += 1;
        if self.folders > MOST_FOLDERS {
            return Err(self.shelf.layout(format!("more than {MOST_FOLDERS} folders")));
        }
        let Some(folder) = above.last() else { return Ok(()) };
        let entries = self.shelf.list(folder)?;
        let is_read = if self.is_legacy { is_legacy_image } else { is_image };
        // Sets for segmentation have masks/ beside images/.
        let has_masks =
            !self.is_legacy && entries.iter().any(|it| it.name.eq_ignore_ascii_case(b"images"));
        for Entry { name, spot, kind } in entries {
            match kind {
                _ if is_passed_over(&name) => {}
                Kind::Folder if has_masks && name.eq_ignore_ascii_case(b"masks") => {
                    self.outside(&name, kind)
                }
                Kind::File if is_read(&name) => {
                    if images.len() == MOST_SAMPLES {
                        let reason = format!("more than {MOST_SAMPLES} images of a half");
                        return Err(self.shelf.layout(reason));
                    }
                    images.push(Image { class, name: [prefix, &name].concat(), spot });
                }
                Kind::Folder if above.iter().any(|inner| self.shelf.is_loop(&spot, inner)) => {
                    self.left.count("behind links to a folder above");
                }
                Kind::Folder if above.len() == MOST_DEPTH => self.left.count("in folders too deep"),
                Kind::Folder => {
                    above.push(spot);
                    let prefix = [prefix, &name, b"/"].concat();
                    self.folder(above, &prefix, class, images)?;
                    above.pop();
                }
                Kind::File | Kind::Dangling | Kind::UnfollowedLink | Kind::Other => {
                    self.outside(&name, kind)
                }
            }
        }
        Ok(())
    }
}

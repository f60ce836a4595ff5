//! A feature upload: what a machine hands to the host of an invitation in place of its photos.
//!
//! Its bytes are a line of JSON, and then one record for each photo: id, class, split and features.
//!
//! Rule: it has no pixel, no file name and no hash of a whole file.

use std::{collections::BTreeMap, mem::take, path::Path};

use serde::{Deserialize, Serialize};

use super::{default_choice::sized, error::FeaturesError, extraction::of_image_files};
use crate::{
    data::{
        BackboneId, FileHash, ImageList, PHOTO_SIDE, TryWatch, counted, images_below, is_container,
        listed_names, shorter_side, visit_images,
    },
    env::Env,
    spec::{feature_count, is_usable},
    text::position,
};

/// The photos of one machine, at most.
pub(crate) const MAX_UPLOAD_PHOTOS: usize = 5_000;
/// Holds that many records of any backbone, and a header with 256 classes.
pub(crate) const MAX_UPLOAD_BYTES: u64 = 32 << 20;
/// Files of other classes that an upload names, at most.
const MAX_WITHHELD: usize = 4 * MAX_UPLOAD_PHOTOS;
/// Earlier names of classes that a machine remembers.
const MAX_ALIASES: usize = 2048;
const ID_BYTES: usize = 6;
/// The photos whose size decides the side of the features, if the host leaves it open.
const MEASURED: usize = 5;

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
struct Header {
    backbone: BackboneId,
    /// The host's ids of its classes.
    classes: Vec<String>,
    /// The tag of each record's file. Version 0.3.0 sent none.
    #[serde(default)]
    tags: Vec<FileTag>,
    /// The tags of the files that the machine still has, but not in a class that the host knows.
    #[serde(default)]
    withheld: Vec<FileTag>,
}

/// Recognises a file again, whatever its class.
pub(crate) type FileTag = u32;

pub(crate) fn tag_of(file: &FileHash) -> FileTag {
    blake3::keyed_hash(file, b"tag").as_bytes().first_chunk().copied().map_or(0, u32::from_le_bytes)
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FeatureUpload {
    header: Header,
    records: Vec<u8>,
}

/// One photo of an upload.
#[derive(Debug)]
pub(crate) struct UploadedPhoto<'a> {
    /// Hexadecimal digits, which change with the photo's content, class or split.
    pub(crate) id: String,
    pub(crate) tag: Option<FileTag>,
    pub(crate) class: &'a str,
    pub(crate) is_test: bool,
    pub(crate) features: &'a [u8],
}

/// The host's classes, and the names under which a machine has known them.
#[derive(Debug, Default)]
pub(crate) struct HostClasses {
    ids: Vec<String>,
    names: Vec<String>,
    /// Each name or folder that a class has had, the oldest first, and the id of that class.
    aliases: Vec<String>,
    alias_ids: Vec<String>,
}

impl HostClasses {
    /// Takes the host's present classes, each as its id, name and folder. A name stays with the class that had it first.
    pub(crate) fn update(&mut self, classes: &[[&String; 3]]) {
        self.ids = classes.iter().map(|[id, ..]| (*id).clone()).collect();
        self.names = classes.iter().map(|[_, name, _]| (*name).clone()).collect();
        let earlier = take(&mut self.aliases).into_iter().zip(take(&mut self.alias_ids));
        let earlier = earlier.filter(|(_, id)| self.ids.contains(id)).take(MAX_ALIASES);
        (self.aliases, self.alias_ids) = earlier.unzip();
        for [id, name, folder] in classes {
            for alias in [*name, *folder] {
                if !self.aliases.contains(alias) {
                    self.aliases.push(alias.clone());
                    self.alias_ids.push((*id).clone());
                }
            }
        }
    }

    /// This folder holds the class with this id, whatever their names.
    pub(crate) fn pin(&mut self, folder: String, id: String) {
        match position(&self.aliases, &folder) {
            _ if !self.ids.contains(&id) => {}
            Some(at) => self.alias_ids[at] = id,
            None => {
                self.aliases.push(folder);
                self.alias_ids.push(id);
            }
        }
    }

    fn label(&self, folder: &str) -> Option<usize> {
        let id = &self.alias_ids[position(&self.aliases, folder)?];
        self.ids.iter().position(|known| known == id)
    }
}

#[derive(Debug)]
struct ListedPhoto {
    /// The index of its class among the host's.
    label: usize,
    is_test: bool,
}

/// The photos of a folder that belong to the host's classes, each once.
#[derive(Debug, Default)]
struct Listing {
    photos: BTreeMap<FileHash, ListedPhoto>,
    sides: Vec<usize>,
    /// The numbers of photos in other classes.
    foreign: BTreeMap<String, usize>,
    withheld: Vec<FileTag>,
    unusable: usize,
}

impl Listing {
    fn of(folder: &Path, classes: &HostClasses) -> Result<Self, FeaturesError> {
        let mut all = Self::default();
        let visited = visit_images(folder, true, usize::MAX, &mut |found, file| {
            let class = found.class.unwrap_or_default();
            match (classes.label(class), file) {
                (None, file) => {
                    *all.foreign.entry(class.to_owned()).or_default() += 1;
                    all.withheld.extend(file.map(|file| tag_of(blake3::hash(file).as_bytes())));
                }
                (_, Err(_)) => all.unusable += 1,
                (Some(label), Ok(file)) => {
                    let photo = ListedPhoto { label, is_test: found.is_test };
                    all.photos.insert(*blake3::hash(file).as_bytes(), photo);
                    if all.sides.len() < MEASURED {
                        all.sides.extend(shorter_side(file));
                    }
                }
            }
        });
        // A folder may still be waiting for its first photo.
        if let Err(error) = visited {
            let mut count = 0;
            let listed = images_below(folder, &mut |_, _| count += 1);
            let is_empty =
                folder.is_dir() && listed.is_some_and(|result| result.is_ok()) && count == 0;
            if !is_empty {
                return Err(error.into());
            }
        }
        Ok(all)
    }

    fn remarks(&self, names: &[String]) -> Vec<String> {
        let mut remarks = Vec::new();
        if !self.foreign.is_empty() {
            let photos = counted(self.foreign.values().sum(), "photo");
            let foreign: Vec<_> = self.foreign.keys().cloned().collect();
            let foreign = listed_names(&foreign);
            let names = listed_names(names);
            remarks.push(format!(
                "{photos} in {foreign} left out: name the folders after the classes {names}"
            ));
        }
        if self.unusable > 0 {
            remarks.push(format!("{} left out as unreadable", counted(self.unusable, "image")));
        }
        if self.photos.len() > MAX_UPLOAD_PHOTOS {
            let surplus = counted(self.photos.len() - MAX_UPLOAD_PHOTOS, "photo");
            remarks.push(format!("{surplus} left out: a machine gives {MAX_UPLOAD_PHOTOS}"));
        }
        remarks
    }
}

impl FeatureUpload {
    /// Computes the features of the photos in a folder or an archive, and returns remarks on those left out.
    pub(crate) fn of_folder(
        env: &Env,
        folder: &Path,
        classes: &HostClasses,
        backbone: &BackboneId,
        watch: &mut TryWatch<'_>,
    ) -> Result<(Self, Vec<String>), FeaturesError> {
        let mut listing = Listing::of(folder, classes)?;
        let own_side = listing.sides.iter().copied().max().unwrap_or(PHOTO_SIDE);
        let backbone = if backbone.side().is_some() {
            backbone.clone()
        } else {
            sized(backbone, own_side, listing.photos.len() as u32)
        };
        let files: Vec<_> = listing.photos.keys().take(MAX_UPLOAD_PHOTOS).copied().collect();
        let mut visit = |offer: &mut dyn FnMut(&[u8]) -> bool| {
            // A file that cannot be read again counts as unusable below.
            if is_container(folder)
                && let Ok(images) = ImageList::open(folder)
            {
                drop(images.read(&mut |_, file| file.ok().is_none_or(&mut *offer)));
            }
        };
        let computed = of_image_files(env, &files, &backbone, &mut visit, watch)?;

        let mut records = Vec::new();
        let mut tags = Vec::new();
        for ((file, photo), features) in listing.photos.iter().zip(computed) {
            let Some((class, features)) = classes.ids.get(photo.label).zip(features) else {
                listing.unusable += 1;
                continue;
            };
            let split = u8::from(photo.is_test);
            let id = blake3::keyed_hash(file, &[class.as_bytes(), &[split]].concat());
            records.extend(&id.as_bytes()[..ID_BYTES]);
            records.extend([photo.label as u8, split]);
            records.extend(&features);
            tags.push(tag_of(file));
        }

        let remarks = listing.remarks(&classes.names);
        listing.withheld.truncate(MAX_WITHHELD);
        let header =
            Header { backbone, classes: classes.ids.clone(), tags, withheld: listing.withheld };
        Ok((Self { header, records }, remarks))
    }

    /// `None` unless untrusted bytes are a whole upload within the limits.
    pub(crate) fn read(bytes: &[u8]) -> Option<Self> {
        let end = bytes.iter().position(|byte| *byte == b'\n')?;
        let header: Header = serde_json::from_slice(&bytes[..end]).ok()?;
        let upload = Self { header, records: bytes[end + 1..].to_vec() };
        let count = upload.photos().count();
        let backbone = upload.backbone();
        let is_sound = is_usable(backbone)
            && backbone.side().is_some()
            && count <= MAX_UPLOAD_PHOTOS
            && upload.header.withheld.len() <= MAX_WITHHELD
            && count * upload.record_len() == upload.records.len();
        is_sound.then_some(upload)
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        [serde_json::json!(self.header).to_string().as_bytes(), b"\n", &self.records].concat()
    }

    pub(crate) fn backbone(&self) -> &BackboneId {
        &self.header.backbone
    }

    pub(crate) fn withheld(&self) -> &[FileTag] {
        &self.header.withheld
    }

    fn record_len(&self) -> usize {
        ID_BYTES + 2 + feature_count(self.backbone())
    }

    pub(crate) fn photos(&self) -> impl Iterator<Item = UploadedPhoto<'_>> {
        self.records.chunks_exact(self.record_len()).enumerate().filter_map(|(at, record)| {
            let (id, [label, split, features @ ..]) = record.split_at(ID_BYTES) else {
                return None;
            };
            Some(UploadedPhoto {
                id: id.iter().map(|byte| format!("{byte:02x}")).collect(),
                tag: self.header.tags.get(at).copied(),
                class: self.header.classes.get(usize::from(*label))?,
                is_test: *split != 0,
                features,
            })
        })
    }

    /// An upload of made-up features. Each photo is a number and the index of its class; 255 withholds it.
    #[cfg(test)]
    pub(crate) fn made_up(backbone: &BackboneId, classes: &[String], photos: &[(u8, u8)]) -> Self {
        let record = |&(number, label): &(u8, u8)| {
            let value = |at: usize| {
                if at % classes.len() == usize::from(label) {
                    100 + number % 100
                } else {
                    number.wrapping_mul(at as u8) % 50
                }
            };
            let features = (0..feature_count(backbone)).map(value);
            [number, label, 0, 0, 0, 0, label, 0].into_iter().chain(features).collect::<Vec<_>>()
        };
        let (given, withheld): (Vec<_>, Vec<_>) =
            photos.iter().partition(|(_, label)| *label != u8::MAX);
        let tags =
            |photos: &[(u8, u8)]| photos.iter().map(|(number, _)| FileTag::from(*number)).collect();
        let header = Header {
            backbone: backbone.clone(),
            classes: classes.to_vec(),
            tags: tags(&given),
            withheld: tags(&withheld),
        };
        Self { header, records: given.iter().flat_map(record).collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_stays_with_its_class_through_renames() {
        let mut classes = HostClasses::default();
        let mut update = |all: &[[&str; 2]]| {
            let all: Vec<_> = all.iter().map(|class| class.map(str::to_owned)).collect();
            classes.update(&all.iter().map(|[id, name]| [id, name, name]).collect::<Vec<_>>());
            ["ants", "bees", "wasps"].map(|folder| classes.label(folder))
        };
        assert_eq!(update(&[["1", "ants"], ["2", "bees"]]), [Some(0), Some(1), None]);
        assert_eq!(update(&[["1", "ants"], ["2", "wasps"]]), [Some(0), Some(1), Some(1)]);
        assert_eq!(update(&[["1", "bees"], ["2", "ants"]]), [Some(0), Some(1), Some(1)]);
        assert_eq!(update(&[["2", "ants"]]), [Some(0), Some(0), Some(0)]);
    }

    #[test]
    fn only_a_whole_delivery_within_the_limits_is_read() {
        let backbone = BackboneId::torchvision();
        let classes = ["a", "b"].map(str::to_owned);
        let of = |backbone: BackboneId, photos: &[(u8, u8)]| {
            FeatureUpload::made_up(&backbone, &classes, photos).to_bytes()
        };
        let sized = || backbone.clone().with_stages(96);
        let bytes = of(sized(), &[(1, 0), (2, 1)]);
        let read = FeatureUpload::read(&bytes).unwrap();
        let photos: Vec<_> = read.photos().map(|photo| (photo.id, photo.class)).collect();
        assert_eq!(photos, [("010000000000".to_owned(), "a"), ("020100000000".to_owned(), "b")]);
        let whole = (0..bytes.len()).filter_map(|end| FeatureUpload::read(&bytes[..end]));
        assert_eq!(whole.map(|upload| upload.photos().count()).collect::<Vec<_>>(), [0, 1]);
        assert!(FeatureUpload::read(&of(sized(), &[(1, 2)])).is_none(), "no such class");
        assert!(FeatureUpload::read(&of(backbone.clone(), &[(1, 0)])).is_none(), "no side");
        let most = of(sized(), &[(1, 0); MAX_UPLOAD_PHOTOS]);
        assert!(FeatureUpload::read(&most).is_some() && most.len() as u64 <= MAX_UPLOAD_BYTES);
        assert!(FeatureUpload::read(&of(sized(), &[(1, 0); MAX_UPLOAD_PHOTOS + 1])).is_none());
    }
}

//! What a machine hands to the host of an invitation in place of its photos.
//!
//! Its bytes are a line of JSON, and then one record for each photo: id, class, split and features.
//!
//! Rule: it has no pixel, no file name and no hash of a whole file.

use std::{collections::BTreeMap, path::Path};

use serde::{Deserialize, Serialize};

use super::{default_choice::feature_side, error::FeaturesError, extraction::of_image_files};
use crate::{
    data::{
        BackboneId, FileHash, PHOTO_SIDE, Watch, counted, images_below, listed_names, shorter_side,
        visit_images,
    },
    spec::feature_count,
    text::position,
};

/// The photos of one machine, at most.
pub(crate) const MAX_DELIVERED: usize = 5_000;
/// Holds that many records, and a header with 256 classes.
pub(crate) const MAX_DELIVERY_BYTES: u64 = 6 << 20;
const ID_BYTES: usize = 6;
/// The photos whose size decides the side of the features, if the host leaves it open.
const MEASURED: usize = 5;

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
struct Header {
    backbone: BackboneId,
    /// The host's ids of its classes.
    classes: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Delivery {
    header: Header,
    records: Vec<u8>,
}

/// One photo of a delivery.
#[derive(Debug)]
pub(crate) struct Delivered<'a> {
    /// Hexadecimal digits, which change with the photo's content, class or split.
    pub(crate) id: String,
    pub(crate) class: &'a str,
    pub(crate) is_test: bool,
    pub(crate) features: &'a [u8],
}

/// The photos of a folder that belong to the host's classes, each once.
#[derive(Debug, Default)]
struct Listing {
    photos: BTreeMap<FileHash, (usize, bool)>,
    sides: Vec<usize>,
    /// The numbers of photos in other classes.
    foreign: BTreeMap<String, usize>,
    unusable: usize,
}

impl Listing {
    fn of(folder: &Path, names: &[String]) -> Result<Self, FeaturesError> {
        let mut all = Self::default();
        let visited = visit_images(folder, true, usize::MAX, &mut |found, file| {
            let class = found.class.unwrap_or_default();
            match (position(names, class), file) {
                (None, _) => *all.foreign.entry(class.to_owned()).or_default() += 1,
                (_, Err(_)) => all.unusable += 1,
                (Some(label), Ok(file)) => {
                    all.photos.insert(*blake3::hash(file).as_bytes(), (label, found.is_test));
                    if all.sides.len() < MEASURED {
                        all.sides.extend(shorter_side(file));
                    }
                }
            }
        });
        // A folder may still be waiting for its first photo.
        let is_empty = || {
            let mut count = 0;
            let listed = images_below(folder, &mut |_, _| count += 1);
            folder.is_dir() && listed.is_some_and(|it| it.is_ok()) && count == 0
        };
        match visited {
            Err(error) if !is_empty() => Err(error.into()),
            _ => Ok(all),
        }
    }

    fn remarks(&self, names: &[String]) -> Vec<String> {
        let foreign: Vec<_> = self.foreign.keys().cloned().collect();
        let photos = counted(self.foreign.values().sum(), "photo");
        let (foreign, names) = (listed_names(&foreign), listed_names(names));
        let surplus = self.photos.len().saturating_sub(MAX_DELIVERED);
        let remarks = [
            (!self.foreign.is_empty()).then(|| {
                format!(
                    "{photos} in {foreign} left out: name the folders after the classes {names}"
                )
            }),
            (self.unusable > 0)
                .then(|| format!("{} left out as unreadable", counted(self.unusable, "image"))),
            (surplus > 0).then(|| {
                format!("{} left out: a machine gives {MAX_DELIVERED}", counted(surplus, "photo"))
            }),
        ];
        remarks.into_iter().flatten().collect()
    }
}

impl Delivery {
    /// Computes the features of the photos in a folder or an archive, and returns remarks on those left out.
    /// `ids` are the host's classes. `names` has their names, and then the names of their folders.
    pub(crate) fn of_folder(
        folder: &Path,
        (ids, names): (&[String], &[String]),
        backbone: &BackboneId,
        watch: &mut Watch<'_>,
    ) -> Result<(Self, Vec<String>), FeaturesError> {
        let mut listing = Listing::of(folder, names)?;
        let own_side = || feature_side(listing.sides.iter().copied().max().unwrap_or(PHOTO_SIDE));
        let backbone = backbone.clone().with_stages(backbone.side().unwrap_or_else(own_side));
        let files: Vec<_> = listing.photos.keys().take(MAX_DELIVERED).copied().collect();
        let mut visit = |offer: &mut dyn FnMut(&[u8])| {
            // A file that cannot be read again counts as unusable below.
            let _ = images_below(folder, &mut |_, file| file.into_iter().for_each(&mut *offer));
        };
        let computed = of_image_files(&files, &backbone, &mut visit, watch)?;
        let mut records = Vec::new();
        for ((file, (label, is_test)), features) in listing.photos.iter().zip(computed) {
            let label = label % ids.len().max(1);
            let Some((class, features)) = ids.get(label).zip(features) else {
                listing.unusable += 1;
                continue;
            };
            let split = u8::from(*is_test);
            let id = blake3::keyed_hash(file, &[class.as_bytes(), &[split]].concat());
            records.extend([&id.as_bytes()[..ID_BYTES], &[label as u8, split], &features].concat());
        }
        let remarks = listing.remarks(&names[..ids.len().min(names.len())]);
        Ok((Self { header: Header { backbone, classes: ids.to_vec() }, records }, remarks))
    }

    /// `None` unless untrusted bytes are a whole delivery within the limits.
    pub(crate) fn read(bytes: &[u8]) -> Option<Self> {
        let end = bytes.iter().position(|byte| *byte == b'\n')?;
        let header: Header = serde_json::from_slice(&bytes[..end]).ok()?;
        let delivery = Self { header, records: bytes[end + 1..].to_vec() };
        let (count, backbone) = (delivery.photos().count(), delivery.backbone());
        let is_sound = backbone.is_sound()
            && backbone.side().is_some()
            && count <= MAX_DELIVERED
            && count * delivery.record_len() == delivery.records.len();
        is_sound.then_some(delivery)
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        [serde_json::json!(self.header).to_string().as_bytes(), b"\n", &self.records].concat()
    }

    pub(crate) fn backbone(&self) -> &BackboneId {
        &self.header.backbone
    }

    fn record_len(&self) -> usize {
        ID_BYTES + 2 + feature_count(self.backbone())
    }

    pub(crate) fn photos(&self) -> impl Iterator<Item = Delivered<'_>> {
        self.records.chunks_exact(self.record_len()).filter_map(|record| {
            let (id, [label, split, features @ ..]) = record.split_at(ID_BYTES) else {
                return None;
            };
            Some(Delivered {
                id: id.iter().map(|byte| format!("{byte:02x}")).collect(),
                class: self.header.classes.get(usize::from(*label))?,
                is_test: *split != 0,
                features,
            })
        })
    }

    /// A delivery of made-up features. Each photo is a number and the index of its class.
    #[cfg(test)]
    pub(crate) fn made_up(backbone: &BackboneId, classes: &[String], photos: &[(u8, u8)]) -> Self {
        let record = |&(number, label): &(u8, u8)| {
            let value = |at: usize| match at % classes.len() == usize::from(label) {
                true => 100 + number % 100,
                false => number.wrapping_mul(at as u8) % 50,
            };
            let features = (0..feature_count(backbone)).map(value);
            [number, label, 0, 0, 0, 0, label, 0].into_iter().chain(features).collect::<Vec<_>>()
        };
        let header = Header { backbone: backbone.clone(), classes: classes.to_vec() };
        Self { header, records: photos.iter().flat_map(record).collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_delivery_within_the_limits_is_read() {
        let (backbone, classes) = (BackboneId::torchvision(), ["a", "b"].map(str::to_owned));
        let of = |backbone: BackboneId, photos: &[(u8, u8)]| {
            Delivery::made_up(&backbone, &classes, photos).to_bytes()
        };
        let sized = || backbone.clone().with_stages(96);
        let bytes = of(sized(), &[(1, 0), (2, 1)]);
        let read = Delivery::read(&bytes).unwrap();
        let photos: Vec<_> = read.photos().map(|it| (it.id, it.class)).collect();
        assert_eq!(photos, [("010000000000".to_owned(), "a"), ("020100000000".to_owned(), "b")]);
        let whole = (0..bytes.len()).filter_map(|end| Delivery::read(&bytes[..end]));
        assert_eq!(whole.map(|it| it.photos().count()).collect::<Vec<_>>(), [0, 1]);
        assert!(Delivery::read(&of(sized(), &[(1, 2)])).is_none(), "no such class");
        assert!(Delivery::read(&of(backbone.clone(), &[(1, 0)])).is_none(), "no side");
        let most = of(sized(), &[(1, 0); MAX_DELIVERED]);
        assert!(Delivery::read(&most).is_some() && most.len() as u64 <= MAX_DELIVERY_BYTES);
        assert!(Delivery::read(&of(sized(), &[(1, 0); MAX_DELIVERED + 1])).is_none());
    }
}

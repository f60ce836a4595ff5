//! Staging: what contributors send waits in a hidden folder until it is admitted to the classes, because the
//! examples must not change while a training reads them.
//!
//! Rule: every contributor has a bound on the number and the size of its files.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use ffp2p_files::atomic_file;
use serde::Serialize;

use super::Contributor;
use crate::{
    backbone::{
        feature_upload::{FeatureUpload, FileTag},
        pooled::{ENDING, Pooled, pin_backbone, pinned_backbone},
        sized,
    },
    data::BackboneId,
    env::Env,
    project::{
        adding::MAX_PHOTOS,
        classes::{Mark, SPLITS},
        error::{ProjectError, failed, refused},
        folder::Project,
        names::{contributed_name, contributor_of, listed},
        photos::thumbnail_of,
        undo::forget_files,
    },
    text::thousands,
};

const MAX_GUEST_PHOTOS: usize = 1_000;
const MAX_GUEST_BYTES: u64 = 128 << 20;
/// Digits of a hash that tell photos, or classes, apart.
const DIGITS: usize = 12;
const DELIVERY: &str = ".delivery";
const NOT_YOURS: &str = "that is not one of your photos; choose one from your list";

/// A photo that a guest has sent and that can be decoded.
#[derive(Debug)]
pub(crate) struct CheckedPhoto<'a> {
    file: &'a [u8],
    ending: &'static str,
    thumbnail: Vec<u8>,
}

/// One of a guest's photos.
#[derive(Debug, Serialize)]
pub(crate) struct OwnPhoto {
    pub(crate) name: String,
    /// The id of its class.
    pub(crate) class: String,
    #[serde(skip)]
    file: PathBuf,
    #[serde(skip)]
    is_waiting: bool,
}

/// A guest's photo that is not in its class yet.
struct StagedPhoto {
    name: String,
    /// `None` if the class was deleted.
    class: Option<Mark>,
    file: PathBuf,
}

impl<'a> CheckedPhoto<'a> {
    /// Browsers convert other formats, so strangers' files reach only two decoders.
    fn of(file: &'a [u8]) -> Result<Self, ProjectError> {
        let ending = match file {
            [0xff, 0xd8, 0xff, ..] => ".jpg",
            [0x89, b'P', b'N', b'G', ..] => ".png",
            _ => return refused("this file is neither a JPEG nor a PNG photo; choose another"),
        };
        let thumbnail = thumbnail_of(file)
            .or_else(|_| refused("this photo is damaged or too large; choose another"))?;
        Ok(Self { file, ending, thumbnail })
    }
}

fn digits(bytes: &[u8]) -> String {
    blake3::hash(bytes).to_hex()[..DIGITS].to_owned()
}

fn write_synced(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = File::create(path)?;
    file.write_all(bytes).and_then(|()| ffp2p_files::sync::file(&file))
}

impl Project {
    /// Decodes a guest's file, which takes a moment and changes nothing.
    pub(crate) fn check_photo(file: &[u8]) -> Result<CheckedPhoto<'_>, ProjectError> {
        CheckedPhoto::of(file)
    }

    pub(super) fn delivered_path(&self, id: &str) -> PathBuf {
        self.contributors_path().join(format!("{id}.delivered"))
    }

    /// The ids and tags of the photos that a machine has delivered and still has, also those that the host has deleted.
    fn delivered(&self, id: &str) -> BTreeMap<String, Option<FileTag>> {
        let text = fs::read_to_string(self.delivered_path(id)).unwrap_or_default();
        let lines = text.lines().map(|line| line.split_once(' ').unwrap_or((line, "")));
        lines.map(|(photo, tag)| (photo.to_owned(), tag.parse().ok())).collect()
    }

    /// The tags of a machine's photos, by their names in this project.
    pub(super) fn tags_by_name(&self, id: &str) -> BTreeMap<String, FileTag> {
        let photos = self.delivered(id).into_iter();
        photos
            .filter_map(|(photo, tag)| Some((contributed_name(id, &photo, ENDING), tag?)))
            .collect()
    }

    fn stage(&self, name: &str, bytes: &[u8]) -> Result<(), ProjectError> {
        let folder = self.waiting_path();
        // The project's own folder is not made again if it was deleted meanwhile.
        let made = if folder.exists() { Ok(()) } else { fs::create_dir(&folder) };
        made.and_then(|()| atomic_file::replace(&folder.join(name), bytes)).map_err(failed(&folder))
    }

    /// A file's name is `CLASS~PHOTO`.
    fn staged_photos(&self) -> Vec<StagedPhoto> {
        let folder = self.waiting_path();
        let marks = self.marks();
        let mut staged = Vec::new();
        for file in listed(&folder, false) {
            let Some((class, photo)) = file.split_once('~') else { continue };
            let class = marks.iter().find(|mark| digits(mark.id.as_bytes()) == class).cloned();
            staged.push(StagedPhoto { name: photo.to_owned(), class, file: folder.join(&file) });
        }
        staged
    }

    fn staged_delivery(&self, id: &str) -> Option<FeatureUpload> {
        FeatureUpload::read(&fs::read(self.waiting_path().join(format!("{id}{DELIVERY}"))).ok()?)
    }

    pub(crate) fn has_staged(&self) -> bool {
        !listed(&self.waiting_path(), false).is_empty()
    }

    /// The number of a contributor's photos that are not in the classes yet.
    pub(crate) fn waiting(&self, Contributor { id, .. }: &Contributor) -> usize {
        let files = listed(&self.waiting_path(), false);
        let photos = files.iter().filter_map(|file| file.split_once('~'));
        let owners = photos.filter_map(|(_, photo)| contributor_of(photo));
        let features = self.staged_delivery(id).map_or(0, |delivery| {
            let known = self.delivered(id);
            delivery.photos().filter(|photo| !known.contains_key(&photo.id)).count()
        });
        owners.filter(|owner| owner == id).count() + features
    }

    /// A contributor's photos, waiting or not, and the number of all photos in the project.
    fn own_and_all(&self, id: &str) -> (Vec<OwnPhoto>, usize) {
        let mut photos = Vec::new();
        for class in self.marks() {
            for (name, file) in self.files(&class.folder) {
                photos.push(OwnPhoto { name, class: class.id.clone(), file, is_waiting: false });
            }
        }
        for StagedPhoto { name, class, file } in self.staged_photos() {
            if let Some(class) = class {
                photos.push(OwnPhoto { name, class: class.id, file, is_waiting: true });
            }
        }
        let all = photos.len();
        photos.retain(|photo| contributor_of(&photo.name) == Some(id));
        (photos, all)
    }

    pub(crate) fn photos_of(&self, guest: &Contributor) -> Vec<OwnPhoto> {
        let (own, _) = self.own_and_all(&guest.id);
        own
    }

    /// Keeps a guest's photo for the class with this id, and returns its name.
    pub(crate) fn receive_photo(
        &self,
        guest: &Contributor,
        class: &str,
        photo: &CheckedPhoto<'_>,
    ) -> Result<String, ProjectError> {
        self.class_with_id(class)?;
        let name = contributed_name(&guest.id, &digits(photo.file), photo.ending);
        let (own, all) = self.own_and_all(&guest.id);
        let bytes: u64 =
            own.iter().map(|photo| photo.file.metadata().map_or(0, |found| found.len())).sum();
        match own.iter().find(|known| known.name == name) {
            Some(same) if same.class == class => return Ok(name),
            Some(_) => {
                return refused(
                    "you have added this photo to another class; remove it there first",
                );
            }
            None if all >= MAX_PHOTOS => {
                return refused("the project is full; ask the host to make room");
            }
            None if own.len() >= MAX_GUEST_PHOTOS
                || bytes + photo.file.len() as u64 > MAX_GUEST_BYTES =>
            {
                let most = thousands(MAX_GUEST_PHOTOS as u64);
                let size = MAX_GUEST_BYTES >> 20;
                return refused(format!(
                    "a guest can add {most} photos and {size} MB; remove some first"
                ));
            }
            None => {}
        }

        self.stage(&format!("{}~{name}", digits(class.as_bytes())), photo.file)?;
        // It is only a cache.
        let _ = self.keep_thumbnail(&name, &photo.thumbnail);
        Ok(name)
    }

    /// The thumbnail of one of a guest's own photos.
    pub(crate) fn thumbnail_for(
        &self,
        guest: &Contributor,
        photo: &str,
    ) -> Result<Vec<u8>, ProjectError> {
        let is_own = contributor_of(photo) == Some(&guest.id)
            && photo.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-. ".contains(&byte));
        if !is_own {
            return refused(NOT_YOURS);
        }
        fs::read(self.thumbnail_path(photo)).or_else(|_| self.thumbnail(photo))
    }

    /// Deletes one of a guest's own photos for good. During a training, that works only for a waiting one.
    pub(crate) fn withdraw_photo(
        &self,
        guest: &Contributor,
        photo: &str,
        is_training: bool,
    ) -> Result<(), ProjectError> {
        let Some(own) = self.photos_of(guest).into_iter().find(|own| own.name == photo) else {
            return refused(NOT_YOURS);
        };
        if is_training && !own.is_waiting {
            return refused(
                "this photo is being trained on; remove it when the training has ended",
            );
        }
        self.before_change();
        let hash = fs::read(&own.file).map(|bytes| *blake3::hash(&bytes).as_bytes());
        fs::remove_file(&own.file).map_err(failed(&own.file))?;
        self.remove_thumbnail(photo);
        forget_files(Env::process(), &hash.into_iter().collect());
        Ok(())
    }

    /// The backbone with which machines compute features. Without a side, the first machine chooses it.
    pub(crate) fn contributors_backbone(&self, weights: &BackboneId) -> BackboneId {
        pinned_backbone(&self.photos_path()).unwrap_or_else(|| weights.weights())
    }

    /// Chooses the contributors' backbone to suit the photos that are here, unless there are features already.
    pub(crate) fn choose_backbone(&self, weights: &BackboneId) -> Result<(), ProjectError> {
        // Undo may bring features back.
        let may_have_features =
            Pooled::find(&self.source()).is_some() || self.has_staged() || !self.steps().is_empty();
        let folder = self.photos_path();
        if (may_have_features && pinned_backbone(&folder).is_some()) || !folder.exists() {
            return Ok(());
        }
        let id = self.side_of_photos()?.map(|side| sized(weights, side, self.photo_count()));
        pin_backbone(&folder, id.as_ref()).map_err(failed(&folder))
    }

    /// Keeps a machine's delivery, which replaces its earlier ones.
    pub(crate) fn receive_upload(
        &self,
        machine: &Contributor,
        bytes: &[u8],
        weights: &BackboneId,
    ) -> Result<(), ProjectError> {
        let Some(delivery) = FeatureUpload::read(bytes) else {
            return refused("its features cannot be read; install the host's version of ffp2p");
        };

        let wanted = self.contributors_backbone(weights);
        let given = delivery.backbone();
        let count = delivery.photos().count();
        let (own, all) = self.own_and_all(&machine.id);
        if count > 0 && *given != wanted {
            if given.weights() != wanted.weights() {
                return refused(
                    "its features are of another network than the host's; install the host's version of ffp2p",
                );
            }
            if wanted.side().is_some() {
                return refused(
                    "its features are of another size than the others'; they are computed again",
                );
            }
            pin_backbone(&self.photos_path(), Some(given)).map_err(failed(self.path()))?;
        }
        if all - own.len() + count > MAX_PHOTOS {
            return refused("the project is full; ask the host to make room");
        }
        self.stage(&format!("{}{DELIVERY}", machine.id), bytes)
    }

    /// Moves all that waits into the classes. After a crash on the way, the next call completes it.
    pub(crate) fn admit_staged(&self) -> Result<(), ProjectError> {
        if !self.has_staged() {
            return Ok(());
        }
        self.before_change();
        for StagedPhoto { name, class, file } in self.staged_photos() {
            if let Some(class) = class {
                let to = self.class_path(SPLITS[0], &class.folder);
                fs::create_dir_all(&to)
                    .and_then(|()| atomic_file::rename(&file, to.join(name)))
                    .map_err(failed(&to))?;
            }
        }
        for name in listed(&self.waiting_path(), false) {
            if let Some(id) = name.strip_suffix(DELIVERY)
                && self.contributor(id).is_some()
                && let Some(delivery) = self.staged_delivery(id)
            {
                self.admit(id, &delivery).map_err(failed(&self.photos_path()))?;
            }
            let file = self.waiting_path().join(name);
            fs::remove_file(&file).map_err(failed(&file))?;
        }
        Ok(())
    }

    /// Adds the new photos and removes those that the machine has no more. The host's changes to the others stay.
    fn admit(&self, id: &str, delivery: &FeatureUpload) -> io::Result<()> {
        let known = self.delivered(id);
        let marks = self.marks();
        let withheld: BTreeSet<&FileTag> = delivery.withheld().iter().collect();
        // A photo stays while its file exists, whatever has become of its class.
        let mut kept = known.clone();
        kept.retain(|_, tag| tag.is_some_and(|tag| withheld.contains(&tag)));
        let mut new = BTreeMap::new();
        for photo in delivery.photos() {
            let is_known = known.contains_key(&photo.id);
            let class = marks.iter().find(|class| class.id == photo.class);
            if is_known || class.is_some() {
                kept.insert(photo.id.clone(), photo.tag);
            }
            if !is_known && let Some(class) = class {
                new.insert(photo.id.clone(), (class, photo));
            }
        }

        let (own, all) = self.own_and_all(id);
        let names: BTreeSet<_> =
            kept.keys().map(|photo| contributed_name(id, photo, ENDING)).collect();
        for gone in own.iter().filter(|photo| !names.contains(&photo.name)) {
            fs::remove_file(&gone.file)?;
        }
        for (class, photo) in new.values().take(MAX_PHOTOS.saturating_sub(all - own.len())) {
            let folder = self.class_path(SPLITS[usize::from(photo.is_test)], &class.folder);
            fs::create_dir_all(&folder)?;
            write_synced(&folder.join(contributed_name(id, &photo.id, ENDING)), photo.features)?;
        }

        let list: Vec<_> = kept
            .into_iter()
            .map(|(photo, tag)| match tag {
                Some(tag) => format!("{photo} {tag}"),
                None => photo,
            })
            .collect();
        atomic_file::replace(&self.delivered_path(id), list.join("\n").as_bytes())
    }
}

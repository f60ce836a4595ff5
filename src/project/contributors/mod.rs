//! The guests and machines that have added examples to a project.
//!
//! A contributor is a file `contributors/ID.json`. Its photos lie in the classes like any other, and their names
//! begin with `from-ID-`, so moving, deleting and undo need no further record.
//!
//! What contributors send waits in a hidden folder until it is admitted to the classes, because the examples must not
//! change while a training reads them.
//!
//! Rule: every contributor has a bound on the number and the size of its files.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use ffp2p_files::atomic_file;
use serde::{Deserialize, Serialize};

use super::{
    ProjectError,
    adding::MAX_PHOTOS,
    classes::{Mark, SPLITS},
    content::thumbnail_of,
    failed,
    folder::{Project, now},
    names::{contributed_name, contributor_of, is_contributor_id, listed},
    refused,
    undo::{Act, forget_files, record},
};
use crate::{
    backbone::{
        feature_upload::{FeatureUpload, FileTag, tag_of},
        pooled::{ENDING, Pooled, pin_backbone, pinned_backbone},
        sized,
    },
    data::{BackboneId, counted},
    env::Env,
    model::Model,
    text::{acts, folded, thousands},
};

pub(crate) const MAX_CONTRIBUTORS: usize = 64;
/// The characters of a contributor's name, at most.
const MAX_NAME: usize = 40;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Kind {
    /// Sends photos from a browser.
    Guest,
    /// Keeps its photos, and sends their features.
    Machine,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct Contributor {
    id: String,
    name: String,
    kind: Kind,
    /// Orders the contributors.
    since: u64,
}

impl Contributor {
    pub(crate) fn id(&self) -> &str {
        &self.id
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn kind(&self) -> Kind {
        self.kind
    }
}

/// A name that no other contributor has.
fn free_name(typed: &str, others: &[Contributor]) -> Result<String, ProjectError> {
    let name = Project::check_name(typed)?;
    let is_numbered = name.ends_with(|letter: char| letter.is_ascii_digit());
    let numbered = (2..others.len() + 2).map(|number| {
        if is_numbered { format!("{name} ({number})") } else { format!("{name} {number}") }
    });
    let mut candidates = [name.clone()].into_iter().chain(numbered);
    let free = candidates
        .find(|candidate| others.iter().all(|other| folded(&other.name) != folded(candidate)));
    Ok(free.unwrap_or_default())
}

/// The hidden file in a class's folder that has the id of the host's class.
const HOST_CLASS_FILE: &str = ".host-class";

/// The class folders below `photos`, by the host's ids. Unlike a name, an id cannot pass to another class.
pub(crate) fn host_class_ids(photos: &Path) -> BTreeMap<String, String> {
    let classes = photos.join(SPLITS[0]);
    let mut folders = BTreeMap::new();
    for folder in listed(&classes, true) {
        if let Ok(id) = fs::read_to_string(classes.join(&folder).join(HOST_CLASS_FILE)) {
            folders.insert(id, folder);
        }
    }
    folders
}

const ROOM_FILE: &str = "room.json";

/// A contributor's note that its project's model is that of another machine's invitation. The photos here are only a
/// part of what that model learnt from, so no figure can be made from them.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct Room {
    /// The hash of the model.
    pub(crate) model: String,
    pub(crate) host: String,
    /// The host's scores in words, once they have arrived.
    pub(crate) scores: Option<String>,
    #[serde(default)]
    pub(crate) missed: Vec<MissedPhoto>,
}

/// A photo of this machine that the host's cross-validation has misclassified.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct MissedPhoto {
    photo: String,
    /// The id of the class that it was in.
    within: String,
    /// The predicted label.
    label: usize,
}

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

const HOST: &str = "This machine";
/// The misclassified photos that a bulletin lists, for all machines together.
const MAX_MISSED: usize = 1024;

/// How well the model knows a contributor's photos, and how well it would without having seen any of them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct Score {
    /// Empty for the host.
    id: String,
    name: String,
    /// Its photos that the review gets right, and all that were judged.
    right: usize,
    of: usize,
    /// How many of its photos a model gets right that saw none of them.
    unseen: Option<usize>,
    /// For a machine: its misclassified photos with the predicted labels, the most confident first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    missed: Vec<(FileTag, usize)>,
}

/// What the machines of an invitation are told of its model.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct RoomScores {
    /// The photos that the host's review gets right, and all that it has judged.
    right: usize,
    of: usize,
    contributors: usize,
    /// The score of each machine.
    each: Vec<Score>,
}

impl RoomScores {
    pub(crate) fn missed_by(&self, id: &str) -> Vec<(FileTag, usize)> {
        let own = self.each.iter().find(|score| score.id == id);
        own.map(|score| score.missed.clone()).unwrap_or_default()
    }

    /// The scores as told to the contributor with this id.
    pub(crate) fn in_words(&self, id: &str) -> String {
        let Self { right, of, contributors, each } = self;
        let percent = 100.0 * *right as f64 / (*of).max(1) as f64;
        let photos = counted(*of, "photo");
        let contributors = counted(*contributors, "contributor");
        let mut words = format!(
            "{percent:.1} % right ({right} of {photos} of {contributors}, each tested by a model that had not seen it)"
        );
        if let Some(Score { right, of, unseen, .. }) = each.iter().find(|score| score.id == id) {
            words += &format!(". Of this machine's photos it gets {right} of {of} right");
            if let Some(unseen) = unseen {
                words += &format!(", and a model that saw none of them {unseen}");
            }
        }
        words
    }
}

impl Project {
    /// A contributor's name, with single spaces.
    pub(crate) fn check_name(typed: &str) -> Result<String, ProjectError> {
        let name = typed.split_whitespace().collect::<Vec<_>>().join(" ");
        if name.is_empty() || name.chars().count() > MAX_NAME || name.chars().any(acts) {
            return refused(format!("give a name of 1 to {MAX_NAME} visible characters"));
        }
        Ok(name)
    }

    fn record_path(&self, id: &str) -> PathBuf {
        self.contributors_path().join(format!("{id}.json"))
    }

    /// Its contributors, in the order of their arrival.
    pub(crate) fn contributors(&self) -> Vec<Contributor> {
        let names = listed(&self.contributors_path(), false);
        let ids = names.iter().filter_map(|name| name.strip_suffix(".json"));
        let mut all: Vec<_> = ids.filter_map(|id| self.contributor(id)).collect();
        all.sort_by_key(|contributor| contributor.since);
        all
    }

    pub(crate) fn contributor(&self, id: &str) -> Option<Contributor> {
        if !is_contributor_id(id) {
            return None;
        }
        let file = fs::read(self.record_path(id)).ok()?;
        serde_json::from_slice(&file).ok().filter(|contributor: &Contributor| contributor.id == id)
    }

    /// The name of the contributor who sent this photo, if one did.
    pub(super) fn contributor_name(&self, photo: &str) -> Option<String> {
        Some(self.contributor(contributor_of(photo)?)?.name)
    }

    /// The contributor with this id, who is added if need be.
    pub(crate) fn enrol(
        &self,
        id: &str,
        name: &str,
        kind: Kind,
    ) -> Result<Contributor, ProjectError> {
        if let Some(known) = self.contributor(id) {
            return Ok(known);
        }
        let others = self.contributors();
        if others.len() >= MAX_CONTRIBUTORS || !is_contributor_id(id) {
            return refused(format!(
                "this project has {MAX_CONTRIBUTORS} contributors already; ask the host to take one out"
            ));
        }

        let since = others.iter().map(|other| other.since.saturating_add(1)).fold(now(), u64::max);
        let new = Contributor { id: id.to_owned(), name: free_name(name, &others)?, kind, since };
        let path = self.record_path(id);
        let json = serde_json::json!(new).to_string();
        fs::create_dir_all(self.contributors_path())
            .and_then(|()| atomic_file::replace(&path, json.as_bytes()))
            .map_err(failed(&path))?;
        Ok(new)
    }

    /// For each contributor's id, the number of its photos by the id of their class.
    pub(crate) fn contributed(&self) -> BTreeMap<String, BTreeMap<String, usize>> {
        let mut all = BTreeMap::<String, BTreeMap<String, usize>>::new();
        for class in self.classes() {
            for id in class.photos.iter().filter_map(|photo| contributor_of(photo)) {
                *all.entry(id.to_owned()).or_default().entry(class.id.clone()).or_default() += 1;
            }
        }
        all
    }

    /// Makes room for new contributors by dropping those who have no photo here.
    pub(crate) fn forget_idle_contributors(&self) {
        let busy = self.contributed();
        for idle in
            self.contributors().iter().filter(|contributor| !busy.contains_key(&contributor.id))
        {
            // Undo may bring photos of theirs back, and a machine's list keeps them from coming twice.
            if self.steps().is_empty() && self.waiting(idle) == 0 {
                for file in self.files_of_record(&idle.id) {
                    drop(fs::remove_file(file));
                }
            }
        }
    }

    /// A contributor's record, and then its list of delivered photos.
    fn files_of_record(&self, id: &str) -> Vec<PathBuf> {
        [self.record_path(id), self.delivered_path(id)]
            .into_iter()
            .filter(|file| file.exists())
            .collect()
    }

    /// Takes a contributor out, with all its photos. [`Project::undo`] brings them back.
    pub(crate) fn remove_contributor(&self, id: &str) -> Result<(), ProjectError> {
        let Some(Contributor { name, .. }) = self.contributor(id) else {
            return refused("that contributor was taken out already");
        };

        self.admit_staged()?;
        self.before_change();
        let classes = self.marks();
        let act = Act::RemovedContributor { id: id.to_owned(), name, classes: classes.clone() };
        record(Env::process(), self.path(), &act, |step| {
            for file in self.files_of_record(id) {
                atomic_file::rename(&file, step.join(file.file_name().unwrap_or_default()))?;
            }
            for (at, class) in classes.iter().enumerate() {
                for split in SPLITS {
                    let from = self.class_path(split, &class.folder);
                    let to = step.join(at.to_string()).join(split);
                    for photo in listed(&from, false)
                        .iter()
                        .filter(|photo| contributor_of(photo) == Some(id))
                    {
                        self.remove_thumbnail(photo);
                        fs::create_dir_all(&to)?;
                        atomic_file::rename(from.join(photo), to.join(photo))?;
                    }
                }
            }
            Ok(())
        })
    }

    /// On a contributor's machine: renames and adds classes as the host has. `classes` has the host's ids and names.
    /// No class is removed, and one whose new name is taken here keeps its old one.
    pub(crate) fn follow_host_classes(
        &self,
        classes: &[(String, String)],
    ) -> Result<(), ProjectError> {
        // One rename may free the name for another.
        for _ in classes {
            let folders = host_class_ids(&self.photos_path());
            let marks = self.marks();
            let mut has_renamed = false;
            for (id, name) in classes {
                if let Some(own) = marks
                    .iter()
                    .find(|mark| Some(&mark.folder) == folders.get(id) && mark.name != *name)
                {
                    has_renamed |=
                        self.rename_class(&own.name, name).is_ok_and(|new| new != own.name);
                }
            }
            if !has_renamed {
                break;
            }
        }

        let folders = host_class_ids(&self.photos_path());
        for (id, name) in classes.iter().filter(|(id, _)| !folders.contains_key(id)) {
            let name = match self.add_class(name) {
                Err(ProjectError::Taken(name)) => name,
                added => added?,
            };
            let Ok(mark) = self.mark(&name) else { continue };
            if classes.iter().any(|(other, _)| folders.get(other) == Some(&mark.folder)) {
                continue;
            }

            self.write_mark(&mark.folder, &mark)?;
            let path = self.class_path(SPLITS[0], &mark.folder).join(HOST_CLASS_FILE);
            atomic_file::replace(&path, id.as_bytes()).map_err(failed(&path))?;
        }
        Ok(())
    }

    /// Finds the photos that the host knows only by their tags.
    pub(crate) fn find_missed(&self, missed: &[(FileTag, usize)]) -> Vec<MissedPhoto> {
        if missed.is_empty() {
            return Vec::new();
        }
        let labels: BTreeMap<FileTag, usize> = missed.iter().copied().collect();
        let mut found = Vec::new();
        for class in self.marks() {
            for (photo, hash) in self.hashed_photos_in(&class.folder) {
                if let Some(&label) = labels.get(&tag_of(&hash)) {
                    found.push(MissedPhoto { photo, within: class.id.clone(), label });
                }
            }
        }
        found
    }

    pub(crate) fn note_room(&self, room: &Room) -> Result<(), ProjectError> {
        let path = self.path().join(ROOM_FILE);
        atomic_file::replace(&path, serde_json::json!(room).to_string().as_bytes())
            .map_err(failed(&path))
    }

    /// The invitation that the model came from; `None` if it is this project's own.
    pub(crate) fn room_of(&self, model: &Model) -> Option<Room> {
        let room: Room =
            serde_json::from_slice(&fs::read(self.path().join(ROOM_FILE)).ok()?).ok()?;
        (room.model == model.hash().to_string()).then_some(room)
    }

    /// Decodes a guest's file, which takes a moment and changes nothing.
    pub(crate) fn check_photo(file: &[u8]) -> Result<CheckedPhoto<'_>, ProjectError> {
        CheckedPhoto::of(file)
    }

    fn delivered_path(&self, id: &str) -> PathBuf {
        self.contributors_path().join(format!("{id}.delivered"))
    }

    /// The ids and tags of the photos that a machine has delivered and still has, also those that the host has deleted.
    fn delivered(&self, id: &str) -> BTreeMap<String, Option<FileTag>> {
        let text = fs::read_to_string(self.delivered_path(id)).unwrap_or_default();
        let lines = text.lines().map(|line| line.split_once(' ').unwrap_or((line, "")));
        lines.map(|(photo, tag)| (photo.to_owned(), tag.parse().ok())).collect()
    }

    /// The tags of a machine's photos, by their names in this project.
    fn tags_by_name(&self, id: &str) -> BTreeMap<String, FileTag> {
        self.delivered(id)
            .into_iter()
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

    pub(crate) fn room_scores(&self) -> Result<RoomScores, ProjectError> {
        let guesses = self.review()?;
        let right = guesses.values().filter(|guess| guess.label == guess.truth).count();
        let mut each = self.scores()?;
        let contributors = each.len().max(1);
        each.retain(|score| {
            self.contributor(&score.id)
                .is_some_and(|contributor| contributor.kind() == Kind::Machine)
        });

        let mut wrong: Vec<_> =
            guesses.iter().filter(|(_, guess)| guess.label != guess.truth).collect();
        wrong.sort_by(|(_, a), (_, b)| b.probability.total_cmp(&a.probability));
        let limit = MAX_MISSED / each.len().max(1);
        for score in &mut each {
            let tags = self.tags_by_name(&score.id);
            let own =
                wrong.iter().filter_map(|(photo, guess)| Some((*tags.get(*photo)?, guess.label)));
            score.missed = own.take(limit).collect();
            score.name.clear();
        }
        Ok(RoomScores { right, of: guesses.len(), contributors, each })
    }

    /// Each contributor's score, the host's first. Empty unless the model was judged on a contributor's photo.
    pub(crate) fn scores(&self) -> Result<Vec<Score>, ProjectError> {
        let guesses = self.review()?;
        let unseen = self.unseen_review()?;
        let mut scores = BTreeMap::<&str, Score>::new();
        for (photo, guess) in &guesses {
            let score = scores.entry(contributor_of(photo).unwrap_or_default()).or_default();
            score.of += 1;
            score.right += usize::from(guess.label == guess.truth);
            if let Some(is_right) = unseen.get(photo) {
                *score.unseen.get_or_insert(0) += usize::from(*is_right);
            }
        }

        let others =
            self.contributors().into_iter().map(|contributor| (contributor.id, contributor.name));
        let mut all = Vec::new();
        for (id, name) in [(String::new(), HOST.to_owned())].into_iter().chain(others) {
            if let Some(score) = scores.remove(id.as_str()) {
                all.push(Score { id, name, ..score });
            }
        }
        Ok(if all.iter().all(|score| score.id.is_empty()) { Vec::new() } else { all })
    }
}

#[cfg(test)]
mod host_classes_tests {
    use crate::project::Projects;

    #[test]
    fn a_class_follows_the_rename_of_the_host() {
        let temp = tempfile::tempdir().unwrap();
        let project = Projects::at(temp.path().join("all")).unwrap().create("signs").unwrap();
        let follow = |names: &[&str]| {
            let classes = (0..).zip(names).map(|(id, name)| (format!("/{id}"), (*name).to_owned()));
            project.follow_host_classes(&classes.collect::<Vec<_>>()).unwrap();
            let found = project.classes();
            assert!(found.iter().map(|class| &class.name).eq(names), "{found:?}");
            found[0].id.clone()
        };
        assert_eq!(follow(&["zero", "one"]), follow(&["one", "ring", "zero"]));
    }
}

#[cfg(test)]
mod tests;

//! The guests and machines that have added examples to a project.
//!
//! A contributor is a file `contributors/ID.json`. Its photos lie in the classes like any other, and their names
//! begin with `from-ID-`, so moving, deleting and undo need no further record.

pub(super) mod scores;
mod staging;

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use ffp2p_files::atomic_file;
use serde::{Deserialize, Serialize};

use super::{
    classes::{Mark, SPLITS},
    error::{ProjectError, failed, refused},
    folder::{Project, now},
    names::{contributor_of, is_contributor_id, listed},
    undo::{Act, record},
};
use crate::{
    backbone::feature_upload::{FileTag, tag_of},
    env::Env,
    model::Model,
    text::{acts, folded},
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

impl Project {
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

impl Project {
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
}

#[cfg(test)]
mod tests;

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

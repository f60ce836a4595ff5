//! The guests and machines that have added examples to a project.
//!
//! A contributor is a file `contributors/ID.json`. Its photos lie in the classes like any other, and their names
//! begin with `from-ID-`, so moving, deleting and undo need no further record.

pub(super) mod host_classes;
pub(super) mod room;
pub(super) mod scores;
mod staging;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, fs, path::PathBuf};

use ffp2p_files::atomic_file;
use serde::{Deserialize, Serialize};

use super::{
    classes::SPLITS,
    error::{ProjectError, failed, refused},
    folder::{Project, now},
    names::{contributor_of, is_contributor_id, listed},
    undo::{Act, record},
};
use crate::text::{acts, folded};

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
    let numbered = (2..others.len() + 2).map(|number| match is_numbered {
        true => format!("{name} ({number})"),
        false => format!("{name} {number}"),
    });
    let is_free =
        |candidate: &String| others.iter().all(|other| folded(&other.name) != folded(candidate));
    Ok([name.clone()].into_iter().chain(numbered).find(is_free).unwrap_or_default())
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

    /// In the order of their arrival.
    pub(crate) fn contributors(&self) -> Vec<Contributor> {
        let names = listed(&self.contributors_path(), false);
        let ids = names.iter().filter_map(|name| name.strip_suffix(".json"));
        let mut all: Vec<_> = ids.filter_map(|id| self.contributor(id)).collect();
        all.sort_by_key(|contributor| contributor.since);
        all
    }

    pub(crate) fn contributor(&self, id: &str) -> Option<Contributor> {
        let file = fs::read(self.record_path(Some(id).filter(|id| is_contributor_id(id))?)).ok()?;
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
                self.files_of_record(&idle.id).iter().for_each(|file| drop(fs::remove_file(file)));
            }
        }
    }

    /// The record first.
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
        record(self.path(), &act, |step| {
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

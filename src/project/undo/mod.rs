//! Undo: each deletion or move leaves a step, a folder with a note and with what was deleted.
//!
//! A project's steps are in its folder, and deleted projects are in the folder of projects.
//!
//! Rule: the note is written first, and files are only renamed, so a crash at any point loses none.
//!
//! Rule: nothing is overwritten. A project, class or photo whose name was taken meanwhile gets a number.

pub(super) mod outside;

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

use ffp2p_files::atomic_file;
use serde::{Deserialize, Serialize};

use super::{
    classes::{MARK, Mark, SPLITS},
    error::{ProjectError, failed, refused},
    folder::{Project, Projects, now},
    names::{listed, numbered},
};
use crate::{
    data::Task,
    env::Env,
    text::{folded, shown},
};

pub(super) use self::outside::forget_files;

/// The steps that a project keeps, and the deleted projects that are kept. A further one replaces the oldest.
pub const MAX_UNDO_STEPS: usize = 200;
/// The days for which a step is kept.
pub const UNDO_DAYS: u64 = 30;
const KEPT: Duration = Duration::from_secs(UNDO_DAYS * 24 * 3600);

const FOLDER: &str = ".undo";
const NOTE: &str = "step.json";
/// The name of a deleted project or a replaced table in its step.
pub(super) const CONTENT: &str = "content";

/// What a step did.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Act {
    RemovedPhoto {
        photo: String,
        class: Mark,
    },
    MovedPhoto {
        photo: String,
        from: Mark,
        to: Mark,
    },
    RemovedClass {
        class: Mark,
    },
    /// The step has its record, and a numbered folder for its photos in each of `classes`.
    RemovedContributor {
        id: String,
        name: String,
        classes: Vec<Mark>,
    },
    SetTable {
        replaced: bool,
        label: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        task: Option<Task>,
    },
    RemovedProject {
        name: String,
    },
}

/// A deletion or a move that can be undone.
#[derive(Clone, Debug)]
pub struct Step {
    /// When it was done, in microseconds since 1970.
    id: u64,
    folder: PathBuf,
    act: Act,
}

impl Step {
    /// Identifies it. A later step has a higher id.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.id
    }

    /// What was done, as in "deleted the class cat".
    #[must_use]
    pub fn in_words(&self) -> String {
        let words = match &self.act {
            Act::RemovedPhoto { photo, .. } => format!("deleted the photo {photo}"),
            Act::MovedPhoto { photo, to, .. } => format!("moved {photo} to {}", to.name),
            Act::RemovedClass { class } => format!("deleted the class {}", class.name),
            Act::RemovedContributor { name, .. } => format!("took out the photos of {name}"),
            Act::SetTable { replaced: true, .. } => "replaced the table".to_owned(),
            Act::SetTable { replaced: false, .. } => "added the table".to_owned(),
            Act::RemovedProject { name } => format!("deleted the project {name}"),
        };
        shown(&words).into_owned()
    }

    #[cfg(feature = "cli")]
    pub(crate) fn is_move(&self) -> bool {
        matches!(self.act, Act::MovedPhoto { .. })
    }

    /// The days for which it is still kept, rounded up.
    #[must_use]
    pub fn days_left(&self) -> u64 {
        KEPT.saturating_sub(age(self.id)).as_secs().div_ceil(24 * 3600)
    }

    /// The name of the project that it deleted, if it did.
    #[must_use]
    pub fn deleted_project(&self) -> Option<&str> {
        if let Act::RemovedProject { name } = &self.act { Some(name) } else { None }
    }

    /// Deletes it for good, with what it keeps.
    ///
    /// # Errors
    /// If the disk refuses.
    pub fn purge(&self) -> Result<(), ProjectError> {
        purge(Env::process(), &self.folder)
    }

    /// False if a crash came between the note and the deletion.
    fn is_done(&self) -> bool {
        let has = |name: &str| self.folder.join(name).exists();
        match &self.act {
            Act::RemovedPhoto { photo, .. } => {
                SPLITS.iter().any(|split| has(&format!("{split}/{photo}")))
            }
            Act::RemovedClass { .. } => SPLITS.into_iter().any(has),
            Act::RemovedContributor { id, .. } => has(&format!("{id}.json")),
            Act::SetTable { replaced: true, .. } | Act::RemovedProject { .. } => has(CONTENT),
            Act::SetTable { replaced: false, .. } | Act::MovedPhoto { .. } => true,
        }
    }
}

fn age(id: u64) -> Duration {
    Duration::from_micros(now().saturating_sub(id))
}

/// Deletes a step, and the cached features and copies of its photos.
fn purge(env: &Env, step: &Path) -> Result<(), ProjectError> {
    outside::forget_photos(env, step);
    discard(step)
}

/// The note goes first, so that half a step is never restored.
fn discard(step: &Path) -> Result<(), ProjectError> {
    // It is missing if an earlier attempt was cut short.
    let _ = fs::remove_file(step.join(NOTE));
    fs::remove_dir_all(step).map_err(failed(step))
}

/// The ids and folders of the steps in `owner`, oldest first. Those beyond the limits are deleted.
fn folders(env: &Env, owner: &Path) -> Vec<(u64, PathBuf)> {
    let folder = owner.join(FOLDER);
    let names = listed(&folder, true).into_iter();
    let mut all: Vec<_> =
        names.filter_map(|name| Some((name.parse().ok()?, folder.join(name)))).collect();
    all.sort();
    let expired = all.iter().take_while(|(id, _)| age(*id) > KEPT).count();
    for (_, step) in all.drain(..expired.max(all.len().saturating_sub(MAX_UNDO_STEPS))) {
        // The next listing tries again.
        let _ = purge(env, &step);
    }
    all
}

fn steps(env: &Env, owner: &Path) -> Vec<Step> {
    let steps = folders(env, owner).into_iter().rev().filter_map(|(id, folder)| {
        let act = serde_json::from_slice(&fs::read(folder.join(NOTE)).ok()?).ok()?;
        Some(Step { id, folder, act })
    });
    steps.filter(Step::is_done).collect()
}

/// Notes a step in `owner`, and then calls `change` with the step's folder.
pub(super) fn record(
    env: &Env,
    owner: &Path,
    act: &Act,
    change: impl FnOnce(&Path) -> io::Result<()>,
) -> Result<(), ProjectError> {
    let id = folders(env, owner).last().map_or(0, |(last, _)| last.saturating_add(1)).max(now());
    let folder = owner.join(FOLDER).join(id.to_string());
    let note = serde_json::json!(act);
    fs::create_dir_all(&folder)
        .and_then(|()| atomic_file::replace(&folder.join(NOTE), note.to_string().as_bytes()))
        .and_then(|()| change(&folder))
        .map_err(failed(owner))?;
    folders(env, owner);
    Ok(())
}

impl Project {
    /// What can be undone in it, the latest first.
    #[must_use]
    pub fn steps(&self) -> Vec<Step> {
        steps(Env::process(), self.path())
    }

    /// Deletes for good all that it keeps for undo.
    ///
    /// # Errors
    /// If the disk refuses.
    pub fn purge(&self) -> Result<(), ProjectError> {
        let env = Env::process();
        self.forget_stale_job();
        outside::forget_photos(env, &self.path().join(FOLDER));
        folders(env, self.path()).iter().try_for_each(|(_, step)| discard(step))
    }
}

impl Projects {
    /// The deleted projects that can be brought back, the latest first.
    #[must_use]
    pub fn steps(&self) -> Vec<Step> {
        steps(Env::process(), self.path())
    }

    /// Deletes the deleted projects for good.
    ///
    /// # Errors
    /// If the disk refuses.
    pub fn purge(&self) -> Result<(), ProjectError> {
        folders(Env::process(), self.path()).iter().try_for_each(|(_, step)| discard(step))
    }

    /// Deletes a project with its photos and its model; [`Projects::undo`] brings these back. Its stored runs and the
    /// cached copies of its data go for good.
    ///
    /// # Errors
    /// If a process trains or serves it, or the disk refuses.
    pub fn remove(&self, project: &Project) -> Result<(), ProjectError> {
        project.pin_id()?;
        project.forget_runs_and_caches()?;
        let act = Act::RemovedProject { name: project.name().to_owned() };
        record(Env::process(), self.path(), &act, |step| {
            atomic_file::rename(project.path(), step.join(CONTENT))
        })
    }
}

impl Projects {
    /// Brings back the project that one of [`Projects::steps`] deleted.
    ///
    /// # Errors
    /// If the step is of another kind, or the disk refuses.
    pub fn undo(&self, step: &Step) -> Result<Project, ProjectError> {
        let Some(name) = step.deleted_project() else {
            return refused("this step belongs to a project; undo it there");
        };
        let project = numbered(name, |name| self.free(name))?;
        atomic_file::rename(step.folder.join(CONTENT), project.path())
            .map_err(failed(project.path()))?;
        discard(&step.folder)?;
        Ok(project)
    }
}

impl Project {
    /// Takes the latest of [`Project::steps`] back, and returns it.
    ///
    /// # Errors
    /// If there is none, or the disk refuses.
    pub fn undo(&self) -> Result<Step, ProjectError> {
        let Some(step) = self.steps().into_iter().next() else {
            return refused("there is nothing to undo in this project");
        };
        self.before_change();
        match &step.act {
            Act::RemovedPhoto { class, .. } | Act::RemovedClass { class } => {
                self.restore_photos(&step.folder, &self.revived(class)?)?;
            }
            Act::RemovedContributor { id, classes, .. } => {
                self.restore_contributor(&step.folder, id, classes)?;
            }
            // A photo that was deleted by hand must not block the earlier steps.
            Act::MovedPhoto { photo, from, to } => {
                let to = self.marks().into_iter().find(|mark| mark.id == to.id);
                if let Some(found) = to.and_then(|to| self.locate_in(to, photo)) {
                    let target = self.free_path(&found, &self.revived(from)?)?;
                    atomic_file::rename(&found.file, &target).map_err(failed(&target))?;
                }
            }
            Act::SetTable { replaced, label, task } => {
                let table = replaced.then(|| step.folder.join(CONTENT));
                self.restore_table(table, label.clone(), *task)?;
            }
            Act::RemovedProject { .. } => {}
        }
        discard(&step.folder)?;
        // Reading the model brings the names in its file up to date.
        drop(self.trained());
        Ok(step)
    }

    /// The class as it is called today. If it is gone, it is made again, in its old place.
    fn revived(&self, class: &Mark) -> Result<Mark, ProjectError> {
        let marks = self.marks();
        if let Some(found) = marks.iter().find(|mark| mark.id == class.id) {
            return Ok(found.clone());
        }
        let mark = numbered(&class.name, |name| class.renamed(name, &marks))?;
        self.write_mark(&mark.folder, &mark)?;
        Ok(mark)
    }

    /// The record goes last, because it marks the step as not yet undone.
    fn restore_contributor(
        &self,
        step: &Path,
        id: &str,
        classes: &[Mark],
    ) -> Result<(), ProjectError> {
        for (at, class) in classes.iter().enumerate() {
            let folder = step.join(at.to_string());
            if folder.exists() {
                self.restore_photos(&folder, &self.revived(class)?)?;
            }
        }

        let to = self.contributors_path();
        fs::create_dir_all(&to).map_err(failed(&to))?;
        for file in listed(step, false).iter().filter(|file| file.starts_with(id)) {
            atomic_file::rename(step.join(file), to.join(file)).map_err(failed(&to))?;
        }
        Ok(())
    }

    fn restore_photos(&self, step: &Path, class: &Mark) -> Result<(), ProjectError> {
        let files = self.class_folders().into_iter().flat_map(|folder| self.files(&folder));
        let mut taken: BTreeSet<_> = files.map(|(name, _)| folded(&name)).collect();
        for split in SPLITS.into_iter().filter(|split| step.join(split).exists()) {
            let from = step.join(split);
            let to = self.class_path(split, &class.folder);
            let entries = fs::read_dir(&from).and_then(Iterator::collect::<Result<Vec<_>, _>>);
            for entry in
                entries.map_err(failed(&from))?.iter().filter(|entry| entry.file_name() != MARK)
            {
                let name = entry.file_name().to_string_lossy().into_owned();
                let (stem, ending) = name.split_at(name.rfind('.').unwrap_or(name.len()));
                let name = numbered(stem, |stem| match format!("{stem}{ending}") {
                    name if taken.contains(&folded(&name)) || to.join(&name).exists() => {
                        Err(ProjectError::Taken(name))
                    }
                    name => Ok(name),
                })?;
                fs::create_dir_all(&to)
                    .and_then(|()| atomic_file::rename(entry.path(), to.join(&name)))
                    .map_err(failed(&to))?;
                taken.insert(folded(&name));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;

//! Undo: each deletion or move leaves a step, a folder with a note and with what was deleted.
//!
//! A project's steps are in its folder, and deleted projects are in the folder of projects. What is deleted for
//! good also goes from the state folder and from the caches.
//!
//! Rule: the note is written first, and files are only renamed, so a crash at any point loses none.
//!
//! Rule: nothing is overwritten. A project, class or photo whose name was taken meanwhile gets a number.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io,
    path::{MAIN_SEPARATOR, Path, PathBuf},
    time::Duration,
};

use ffp2p_files::atomic_file;
use ffp2p_proto::Hash;
use serde::{Deserialize, Serialize};

use super::{
    ProjectError,
    classes::{MARK, Mark, SPLITS},
    failed,
    folder::{Project, Projects, now},
    names::{contributor_of, listed, numbered},
    refused,
};
use crate::{
    backbone,
    cache::{
        decoded::forget_sets,
        features::FeatureCache,
        models::{model_path, remove_if_ours},
        previews::PreviewCache,
        seen,
    },
    data::{FileHash, Task},
    env::Env,
    model::{Model, baseline_names},
    spec::Spec,
    store::{KeptRun, Origin, StateDir},
    text::{folded, shown},
};

/// The steps that a project keeps, and the deleted projects that are kept. A further one replaces the oldest.
pub const MAX_UNDO_STEPS: usize = 200;
/// The days for which a step is kept.
pub const UNDO_DAYS: u64 = 30;
const KEPT: Duration = Duration::from_secs(UNDO_DAYS * 24 * 3600);

const FOLDER: &str = ".undo";
const NOTE: &str = "step.json";
/// The name of a deleted project or a replaced table in its step.
pub(super) const CONTENT: &str = "content";

/// Stands for a contributor whose name a step lacks.
const SOMEONE: &str = "a contributor";

/// What a step did.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Act {
    RemovedPhoto {
        photo: String,
        class: Mark,
        /// The contributor who sent the photo.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        guest: Option<String>,
    },
    MovedPhoto {
        photo: String,
        from: Mark,
        to: Mark,
        /// The contributor who sent the photo.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        guest: Option<String>,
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
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        ignored: Vec<String>,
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
            // The file of a contributed photo is named by hashes.
            Act::RemovedPhoto { photo, class, guest } if contributor_of(photo).is_some() => {
                format!(
                    "deleted a photo of {} from {}",
                    guest.as_deref().unwrap_or(SOMEONE),
                    class.name
                )
            }
            Act::MovedPhoto { photo, to, guest, .. } if contributor_of(photo).is_some() => {
                format!("moved a photo of {} to {}", guest.as_deref().unwrap_or(SOMEONE), to.name)
            }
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
    forget_photos(env, step);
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

/// Removes the initial and quick models of these runs from the cache, unless one of the `remaining` runs needs them.
pub(super) fn forget_cached_models(env: &Env, specs: &[Spec], remaining: &[KeptRun]) {
    let start = |spec: &Spec| Some(spec.start.as_ref()?.blob()?.hash);
    let path = |name: Hash| model_path(env, &name.to_string()).ok();
    let needed: Vec<_> = remaining
        .iter()
        .flat_map(|run| baseline_names(&run.spec).chain(start(&run.spec)))
        .collect();
    // A tuning may start from the pretrained network, which is no model of this project.
    let starts = specs
        .iter()
        .filter_map(start)
        .filter(|name| path(*name).is_some_and(|path| Model::load(&path).is_ok()));
    for name in
        specs.iter().flat_map(baseline_names).chain(starts).filter(|name| !needed.contains(name))
    {
        // It is only a copy, and `ffp2p forget` finds it too.
        drop(path(name).as_deref().map(remove_if_ours));
    }
}

/// The hashes of all files below a folder.
fn hashes(folder: &Path) -> BTreeSet<FileHash> {
    let mut open = vec![folder.to_owned()];
    let mut all = BTreeSet::new();
    while let Some(folder) = open.pop() {
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            let mut hasher = blake3::Hasher::new();
            match entry.file_type() {
                Ok(kind) if kind.is_dir() => open.push(entry.path()),
                Ok(kind) if kind.is_file() => {
                    let read = File::open(entry.path())
                        .and_then(|mut file| io::copy(&mut file, &mut hasher));
                    if read.is_ok() {
                        all.insert(*hasher.finalize().as_bytes());
                    }
                }
                _ => {}
            }
        }
    }
    all
}

/// Removes the features and the decoded copies of the photos below a folder from the caches.
fn forget_photos(env: &Env, folder: &Path) {
    forget_files(env, &hashes(folder));
}

pub(super) fn forget_files(env: &Env, photos: &BTreeSet<FileHash>) {
    if !photos.is_empty() {
        backbone::forget_photos(env, photos);
        forget_sets(env, photos, &[]);
        PreviewCache::forget(env, photos);
    }
}

/// The name of the project in `projects` whose files a run was trained on.
fn owner(run: &KeptRun, projects: &Path) -> Option<String> {
    let flags =
        run.stores.iter().flat_map(|store| Origin::all(store)).filter_map(|origin| origin.flags);
    let data = run.data().or_else(|| flags.flatten().skip_while(|flag| flag != "--data").nth(1))?;
    let (_, path) = data.split_once(':')?;
    let projects = std::path::absolute(projects).ok()?;
    let within = path.strip_prefix(projects.to_str()?)?.strip_prefix(MAIN_SEPARATOR)?;
    within.split(MAIN_SEPARATOR).next().map(str::to_owned)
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
        forget_photos(env, &self.path().join(FOLDER));
        folders(env, self.path()).iter().try_for_each(|(_, step)| discard(step))
    }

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
            Act::MovedPhoto { photo, from, to, .. } => {
                let to = self.marks().into_iter().find(|mark| mark.id == to.id);
                if let Some(found) = to.and_then(|to| self.locate_in(to, photo)) {
                    let target = self.free_path(&found, &self.revived(from)?)?;
                    atomic_file::rename(&found.file, &target).map_err(failed(&target))?;
                }
            }
            Act::SetTable { replaced, label, task, ignored } => {
                let table = replaced.then(|| step.folder.join(CONTENT));
                self.restore_table(table, label.clone(), *task, ignored.clone())?;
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

    /// The `runs` that were trained on its files.
    pub(crate) fn own_runs<'a>(&self, runs: &'a [KeptRun]) -> Vec<&'a KeptRun> {
        let data = self.model().ok().map(|model| model.spec.data);
        let own = runs.iter().filter(|run| {
            let Some(name) = owner(run, self.root()) else { return false };
            // The folder may have been renamed since.
            name == self.name()
                || (!self.root().join(name).exists() && data.as_ref() == Some(&run.spec.data))
        });
        own.collect()
    }

    /// Tells its runs where their data lie after a rename.
    pub(super) fn hand_runs_to(&self, renamed: &Self) {
        let (Ok(state), Some(source)) = (StateDir::of(Env::process()), renamed.source().anywhere())
        else {
            return;
        };
        let runs = state.runs();
        for run in runs.iter().filter(|run| owner(run, self.root()).as_deref() == Some(self.name()))
        {
            // `own_runs` still knows the latest ones by their data.
            drop(state.note_data(&run.spec, &source));
        }
    }

    /// Empties the caches of its text encoders, because nothing tells which records came from its earlier tables.
    fn forget_texts(&self, specs: &[Spec]) {
        let env = Env::process();
        let current = self.text_encoding().map(|(encoder, _)| encoder);
        let used = specs.iter().filter_map(|spec| spec.form.text_encoder());
        for encoder in used.chain(&current) {
            for cache in
                [FeatureCache::of_own(env, encoder), FeatureCache::of_helpers(env, encoder)]
            {
                // `ffp2p forget` finds it too.
                drop(cache.and_then(|mut cache| cache.clear()));
            }
        }
    }

    fn forget_runs_and_caches(&self) -> Result<(), ProjectError> {
        let env = Env::process();
        let state = StateDir::of(env).ok();
        let all = state.as_ref().map(StateDir::runs).unwrap_or_default();
        let runs = self.own_runs(&all);
        if let Some(run) = runs.iter().find(|run| run.in_use) {
            let id = run.id().short();
            return refused(format!("run {id} of this project is in use; stop its process first"));
        }

        self.forget_job()?;
        let specs = runs.iter().map(|run| run.spec.clone());
        let specs: Vec<_> = specs.chain(self.model().ok().map(|model| model.spec)).collect();
        for run in runs {
            let removed = state.as_ref().map_or(Ok(()), |state| state.remove(run));
            removed.or_else(|error| refused(error.to_string()))?;
        }

        let remaining = state.as_ref().map(StateDir::runs).unwrap_or_default();
        forget_cached_models(env, &specs, &remaining);
        forget_photos(env, self.path());
        self.forget_texts(&specs);
        for spec in &specs {
            seen::forget_run(env, spec);
        }
        let sets: Vec<_> = specs.into_iter().map(|spec| spec.data).collect();
        forget_sets(env, &BTreeSet::new(), &sets);
        Ok(())
    }
}

#[cfg(test)]
mod tests;

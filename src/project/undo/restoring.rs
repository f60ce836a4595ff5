//! Takes a step back.
//!
//! Rule: nothing is overwritten. A project, class or photo whose name was taken meanwhile gets a number.

use std::{collections::BTreeSet, fs, path::Path};

use ffp2p_files::atomic_file;

use super::{Act, CONTENT, Step, discard};
use crate::{
    project::{
        classes::{MARK, Mark, SPLITS},
        error::{ProjectError, failed, refused},
        folder::{Project, Projects},
        names::{listed, numbered},
    },
    text::folded,
};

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
        let folders =
            classes.iter().enumerate().map(|(at, class)| (step.join(at.to_string()), class));
        for (folder, class) in folders.filter(|(folder, _)| folder.exists()) {
            self.restore_photos(&folder, &self.revived(class)?)?;
        }
        let mut files = listed(step, false);
        let to = self.contributors_path();
        files.retain(|file| file.starts_with(id));
        fs::create_dir_all(&to)
            .and_then(|()| {
                files
                    .iter()
                    .try_for_each(|file| atomic_file::rename(step.join(file), to.join(file)))
            })
            .map_err(failed(&to))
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

//! On a contributor's machine: its project's classes follow those of the invitation's host.

use std::{collections::BTreeMap, fs, path::Path};

use ffp2p_files::atomic_file;

use crate::project::{
    classes::{Mark, SPLITS},
    error::{ProjectError, failed},
    folder::Project,
    names::listed,
};

/// The hidden file in a class's folder that has the id of the host's class.
const FILE: &str = ".host-class";

/// The class folders below `photos`, by the host's ids. Unlike a name, an id cannot pass to another class.
pub(crate) fn host_class_ids(photos: &Path) -> BTreeMap<String, String> {
    let classes = photos.join(SPLITS[0]);
    let with_id =
        |folder: String| Some((fs::read_to_string(classes.join(&folder).join(FILE)).ok()?, folder));
    listed(&classes, true).into_iter().filter_map(with_id).collect()
}

impl Project {
    /// Renames what the host has renamed, and adds what it has added. `classes` has its ids and names. No class is
    /// removed, and one whose new name is taken here keeps its old one.
    pub(crate) fn follow_host_classes(
        &self,
        classes: &[(String, String)],
    ) -> Result<(), ProjectError> {
        // One rename may free the name for another.
        for _ in classes {
            let folders = host_class_ids(&self.photos_path());
            let marks = self.marks();
            let renames = |(id, name): &&(String, String)| {
                let own = marks
                    .iter()
                    .find(|mark| Some(&mark.folder) == folders.get(id) && mark.name != *name);
                own.is_some_and(|own| {
                    self.rename_class(&own.name, name).is_ok_and(|new| new != own.name)
                })
            };
            if classes.iter().filter(renames).count() == 0 {
                break;
            }
        }
        let folders = host_class_ids(&self.photos_path());
        for (id, name) in classes.iter().filter(|(id, _)| !folders.contains_key(id)) {
            let name = match self.add_class(name) {
                Err(ProjectError::Taken(name)) => name,
                added => added?,
            };
            let is_free = |mark: &Mark| {
                classes.iter().all(|(other, _)| folders.get(other) != Some(&mark.folder))
            };
            let Some(mark) = self.mark(&name).ok().filter(is_free) else { continue };
            self.write_mark(&mark.folder, &mark)?;
            let path = self.class_path(SPLITS[0], &mark.folder).join(FILE);
            atomic_file::replace(&path, id.as_bytes()).map_err(failed(&path))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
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

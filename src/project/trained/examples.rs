//! A snapshot of what a project teaches, to tell later whether that has changed.

use std::{collections::BTreeMap, fs::File, path::Path};

use serde::{Deserialize, Serialize};

use crate::{
    data::Task,
    project::{classes::Mark, folder::Project, names::contributor_of},
    spec::Spec,
};

/// Two are equal if they give the same run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct Examples {
    /// Each class, with the size of each photo.
    classes: Vec<(Mark, BTreeMap<String, u64>)>,
    /// The hash of the table.
    table: Option<String>,
    /// The label column, if the user chose it.
    label: Option<String>,
    /// What the label column holds, if the user chose it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    task: Option<Task>,
}

fn hash_of(path: &Path) -> Option<String> {
    let mut hasher = blake3::Hasher::new();
    std::io::copy(&mut File::open(path).ok()?, &mut hasher).ok()?;
    Some(hasher.finalize().to_string())
}

impl Examples {
    pub(crate) fn of(project: &Project) -> Self {
        if project.has_table() {
            let label = project.settings().ok().and_then(|settings| settings.label);
            return Self {
                classes: Vec::new(),
                table: hash_of(&project.table_path()),
                label,
                task: project.task(),
            };
        }

        let mut classes = Vec::new();
        for mark in project.marks() {
            let files = project.files(&mark.folder).into_iter();
            let sizes =
                files.map(|(name, file)| (name, file.metadata().map_or(0, |found| found.len())));
            classes.push((mark, sizes.collect()));
        }
        Self { classes, ..Self::default() }
    }

    pub(super) fn photos(&self) -> impl Iterator<Item = &String> {
        self.classes.iter().flat_map(|(_, sizes)| sizes.keys())
    }

    /// The number of photos of each contributor, by its id.
    pub(crate) fn contributed(&self) -> BTreeMap<String, usize> {
        let mut all = BTreeMap::new();
        for id in self.photos().filter_map(|photo| contributor_of(photo)) {
            *all.entry(id.to_owned()).or_default() += 1;
        }
        all
    }

    pub(super) fn marks(&self) -> Vec<Mark> {
        self.classes.iter().map(|(mark, _)| mark.clone()).collect()
    }

    pub(super) fn photos_of(&self, id: &str) -> Option<impl Iterator<Item = &String> + use<'_>> {
        self.classes.iter().find(|(mark, _)| mark.id == id).map(|(_, sizes)| sizes.keys())
    }

    fn sizes_by_id(&self) -> impl Iterator<Item = (&String, &BTreeMap<String, u64>)> {
        self.classes.iter().map(|(mark, sizes)| (&mark.id, sizes))
    }

    /// Whether `later` differs at most in the names of classes, or in choosing the column and the task that were learnt anyway.
    pub(super) fn teach_the_same(&self, later: &Self, learnt: &Spec) -> bool {
        self.sizes_by_id().eq(later.sizes_by_id())
            && self.table == later.table
            && (self.label == later.label || later.label.as_deref() == learnt.form.label_column())
            && (self.task == later.task || later.task == Some(learnt.task()))
    }
}

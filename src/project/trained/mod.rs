//! A project's model, and how the project has changed since it was trained.
//!
//! Rule: the model's labels follow the names of the classes. Any other change shows in [`Trained::is_changed`].

mod job;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    path::Path,
};

use ffp2p_files::atomic_file;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::{
    ProjectError,
    classes::{Mark, find},
    failed,
    folder::Project,
    names::contributor_of,
    refused,
};
use crate::{
    data::{Column, Data, Reading, Task},
    env::Env,
    events::report_parts::ColumnImportance,
    model::{Model, report::columns},
    spec::Spec,
    train::prepare,
};

pub(crate) use self::job::{Init, TrainingJob};

const FILE: &str = "trained.json";

/// Keeps a reader from writing an old model over a new one.
static MODEL_LOCK: Mutex<()> = Mutex::new(());

/// What a model was trained on.
#[derive(Debug, Deserialize, Serialize)]
struct Record {
    /// The hash of the model.
    model: String,
    /// The id of each label's class; empty for a table.
    labels: Vec<String>,
    examples: Examples,
}

/// A project's model, with the present names of its classes.
#[derive(Debug)]
pub struct Trained {
    model: Model,
    record: Record,
    project: Project,
}

impl Trained {
    /// The model.
    #[must_use]
    pub fn model(&self) -> &Model {
        &self.model
    }

    /// The names of its classes, by label.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        self.model.spec.form.names(self.model.spec.network.classes)
    }

    /// The ids of its classes, by label; empty for a table.
    #[must_use]
    pub fn class_ids(&self) -> &[String] {
        &self.record.labels
    }

    /// Whether the project has other classes, photos, table, columns or task than the model was trained on.
    #[must_use]
    pub fn is_changed(&self) -> bool {
        !self.record.examples.teach_the_same(&Examples::of(&self.project), &self.model.spec)
            || self.record.labels.iter().any(|id| self.record.examples.photos_of(id).is_none())
    }

    /// Each photo that it was trained or tested on, with its label.
    pub(super) fn photos(&self) -> impl Iterator<Item = (&String, usize)> {
        self.record.labels.iter().enumerate().flat_map(|(label, id)| {
            self.record
                .examples
                .photos_of(id)
                .into_iter()
                .flatten()
                .map(move |photo| (photo, label))
        })
    }
}

impl Record {
    /// Training names each label after its class's folder.
    fn new(model: &Model, examples: Examples, marks: &[Mark]) -> Self {
        let form = &model.spec.form;
        let mut labels = Vec::new();
        if form.table.is_empty() {
            for name in form.names(model.spec.network.classes) {
                let mark =
                    marks.iter().find(|mark| mark.folder == name).or_else(|| find(marks, &name));
                labels.push(mark.map_or_else(|| format!("//{name}"), |mark| mark.id.clone()));
            }
        }
        Self { model: model.hash().to_string(), labels, examples }
    }

    /// Gives the labels the names of their classes, and returns whether any has changed. A deleted class keeps its
    /// name, unless another class has taken it.
    fn relabel(&self, model: &mut Model, marks: &[Mark]) -> bool {
        let old = model.spec.form.names(model.spec.network.classes);
        let mut names = old.clone();
        for (label, id) in self.labels.iter().enumerate().take(old.len()) {
            if let Some(mark) = marks
                .iter()
                .find(|mark| mark.id == *id || id.strip_prefix("//") == Some(&mark.folder))
            {
                names[label].clone_from(&mark.name);
                continue;
            }
            while marks.iter().any(|mark| mark.name == names[label])
                || names[..label].contains(&names[label])
            {
                names[label] += " (deleted)";
            }
        }
        let is_new = names != old;
        if is_new {
            model.spec.form.classes = names;
        }
        is_new
    }
}

impl Project {
    /// Its model.
    ///
    /// # Errors
    /// If it was never trained.
    pub fn model(&self) -> Result<Model, ProjectError> {
        Ok(self.trained()?.model)
    }

    /// Its model, and what that was trained on.
    ///
    /// # Errors
    /// If it was never trained.
    pub fn trained(&self) -> Result<Trained, ProjectError> {
        let _writing = MODEL_LOCK.lock();
        if !self.model_path().exists() {
            return refused("this project has no model yet; train it first");
        }

        let mut model = Model::load(&self.model_path())?;
        let marks = self.marks();
        let file = fs::read(self.path().join(FILE)).unwrap_or_default();
        let kept = serde_json::from_slice::<Record>(&file).ok();

        // A folder that cannot be written still has a model, so both writes may fail.
        let record =
            kept.filter(|record| record.model == model.hash().to_string()).unwrap_or_else(|| {
                let record = Record::new(&model, self.presumed_examples(&model), &marks);
                drop(self.write_record(&record));
                record
            });
        if record.relabel(&mut model, &marks) && !model.spec.is_too_long() {
            drop(model.save(&self.model_path()));
        }
        Ok(Trained { model, record, project: self.clone() })
    }

    /// The hash of its model, and the names of the photos that went into it. This does not read the model.
    pub(crate) fn trained_photos(&self) -> Option<(String, BTreeSet<String>)> {
        let record: Record =
            serde_json::from_slice(&fs::read(self.path().join(FILE)).ok()?).ok()?;
        Some((record.model, record.examples.photos().cloned().collect()))
    }

    /// Differs whenever its model or the names of the classes do, but not after new photos. This does not read the model.
    pub(crate) fn model_stamp(&self) -> String {
        let hash = self.trained_photos().map(|(hash, _)| hash);
        let written = self.model_path().metadata().and_then(|file| file.modified()).ok();
        format!("{:?}", (self.path(), hash, written, self.marks()))
    }

    /// Reads its data as the run of `spec` did.
    pub(super) fn read_for(&self, spec: &Spec) -> Result<Data, ProjectError> {
        Ok(prepare::read_for(
            Env::process(),
            spec,
            &self.source(),
            Reading::default(),
            &mut |_: &_| (),
        )?)
    }

    /// The importance of its table's columns, as `eval` gives it. Empty after a change of the table or of what is
    /// learnt, because the test rows may differ. Leaving columns out changes neither.
    pub(crate) fn importance(&self) -> Result<Vec<ColumnImportance>, ProjectError> {
        let trained = self.trained()?;
        let learnt = &trained.record.examples;
        let present = Examples { ignored: learnt.ignored.clone(), ..Examples::of(self) };
        if !self.has_table() || !learnt.teach_the_same(&present, &trained.model.spec) {
            return Ok(Vec::new());
        }

        let env = Env::process();
        let data = self.read_for(&trained.model.spec)?;
        Ok(columns::importance(env, &trained.model, &data, &env.pool()))
    }

    /// For a model that another command wrote: the present examples, as far as the model does not rule them out.
    fn presumed_examples(&self, model: &Model) -> Examples {
        let spec = &model.spec;
        let fits = if self.has_table() {
            let ignored = self.ignored();
            let mut inputs = Column::by_source(&spec.form.table).map(Column::source);
            inputs.all(|input| ignored.iter().all(|name| name != input))
                && self.read_for(spec).is_ok_and(|data| data.has_id(&spec.data))
        } else {
            // Reading the photos would take too long, so only names are compared.
            let names = spec.form.names(spec.network.classes);
            let marks = self.marks();
            names.len() == marks.len()
                && marks
                    .iter()
                    .all(|mark| names.contains(&mark.folder) || names.contains(&mark.name))
                && !self.has_review_of_other_photos(model)
        };
        if fits { Examples::of(self) } else { Examples::default() }
    }

    /// Makes sure that the model has a record, against which the coming change will show.
    pub(super) fn before_change(&self) {
        drop(self.trained());
    }

    fn write_record(&self, record: &Record) -> Result<(), ProjectError> {
        let path = self.path().join(FILE);
        let json = serde_json::json!(record);
        atomic_file::replace(&path, json.to_string().as_bytes()).map_err(failed(&path))
    }

    /// Makes this the project's model.
    pub(super) fn adopt(&self, model: &Model, examples: Examples) -> Result<(), ProjectError> {
        let writing = MODEL_LOCK.lock();
        model.save(&self.model_path())?;
        let marks = examples.marks();
        self.write_record(&Record::new(model, examples, &marks))?;
        self.forget_review();
        drop(writing);
        self.end_network_change()?;
        self.trained().map(drop)
    }
}

/// A snapshot of what a project teaches, to tell later whether that has changed. Two are equal if they give the same run.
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
    /// The columns that the user has left out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    ignored: Vec<String>,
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
                ignored: project.ignored(),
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

    fn photos(&self) -> impl Iterator<Item = &String> {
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

    fn marks(&self) -> Vec<Mark> {
        self.classes.iter().map(|(mark, _)| mark.clone()).collect()
    }

    fn photos_of(&self, id: &str) -> Option<impl Iterator<Item = &String> + use<'_>> {
        self.classes.iter().find(|(mark, _)| mark.id == id).map(|(_, sizes)| sizes.keys())
    }

    fn sizes_by_id(&self) -> impl Iterator<Item = (&String, &BTreeMap<String, u64>)> {
        self.classes.iter().map(|(mark, sizes)| (&mark.id, sizes))
    }

    /// Whether `later` differs at most in the names of classes, or in choosing the column and the task that were learnt anyway.
    fn teach_the_same(&self, later: &Self, learnt: &Spec) -> bool {
        self.sizes_by_id().eq(later.sizes_by_id())
            && self.table == later.table
            && self.ignored == later.ignored
            && (self.label == later.label || later.label.as_deref() == learnt.form.label_column())
            && (self.task == later.task || later.task == Some(learnt.task()))
    }
}

#[cfg(test)]
mod tests;

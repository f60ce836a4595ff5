//! The user's projects, and the files and settings of one.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use etcetera::BaseStrategy as _;
use ffp2p_files::{atomic_file::replace_private, create_private_folder};
use serde::{Deserialize, Serialize};

use super::{
    error::{ProjectError, failed, refused},
    names::{known, listed, unused},
};
use crate::{config::Given, data::Source, model::Model};

const MAX_PROJECTS: usize = 1000;
const SETTINGS: &str = "settings.json";

/// The folder of projects.
#[derive(Clone, Debug)]
pub struct Projects(PathBuf);

/// One project.
#[derive(Clone, Debug)]
pub struct Project {
    name: String,
    folder: PathBuf,
}

/// The choices that are not files.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct Settings {
    /// The label column of a table, if the user chose it.
    pub(super) label: Option<String>,
    /// The secret that locks its runs.
    pub(super) secret: Option<String>,
}

impl Projects {
    /// `ffp2p/projects` in `$XDG_DATA_HOME` (`~/.local/share` by default).
    ///
    /// # Errors
    /// If the user has no home, or the folder cannot be made.
    pub fn of_user() -> Result<Self, ProjectError> {
        Self::usual_path()
            .map_or_else(|| refused("there is no folder for projects; set HOME"), Self::at)
    }

    pub(crate) fn usual_path() -> Option<PathBuf> {
        Some(etcetera::choose_base_strategy().ok()?.data_dir().join("ffp2p").join("projects"))
    }

    /// The projects in `folder`, which is made if need be.
    ///
    /// # Errors
    /// If it cannot be made.
    pub fn at(folder: PathBuf) -> Result<Self, ProjectError> {
        create_private_folder(&folder).map_err(failed(&folder))?;
        Ok(Self(folder))
    }

    /// The folder.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// All projects, by name.
    #[must_use]
    pub fn list(&self) -> Vec<Project> {
        listed(&self.0, true).into_iter().map(|name| self.named(name)).collect()
    }

    fn named(&self, name: String) -> Project {
        Project { folder: self.0.join(&name), name }
    }

    /// An existing project.
    ///
    /// # Errors
    /// If there is none of this name.
    pub fn open(&self, name: &str) -> Result<Project, ProjectError> {
        known("project", name, &listed(&self.0, true))?;
        Ok(self.named(name.to_owned()))
    }

    /// An empty project. Characters that a file name cannot have are replaced.
    ///
    /// # Errors
    /// If the name is empty or taken.
    pub fn create(&self, name: &str) -> Result<Project, ProjectError> {
        let others = listed(&self.0, true);
        if others.len() >= MAX_PROJECTS {
            return refused(format!("there are {MAX_PROJECTS} projects; remove one first"));
        }
        let project = self.named(unused(name, others.iter())?);
        fs::create_dir(&project.folder).map_err(failed(&project.folder))?;
        Ok(project)
    }

    /// Gives a project another name.
    ///
    /// # Errors
    /// If the name is empty or taken.
    pub fn rename(&self, project: &Project, name: &str) -> Result<Project, ProjectError> {
        let others = listed(&self.0, true);
        let renamed = self.named(unused(name, others.iter().filter(|it| **it != project.name))?);
        fs::rename(&project.folder, &renamed.folder).map_err(failed(&project.folder))?;
        Ok(renamed)
    }

    /// Deletes a project with its photos and its model.
    ///
    /// # Errors
    /// If the disk refuses.
    pub fn remove(&self, project: &Project) -> Result<(), ProjectError> {
        fs::remove_dir_all(&project.folder).map_err(failed(&project.folder))
    }
}

impl Project {
    /// Its name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Its folder.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.folder
    }

    /// The file of its model, which exists after the first training.
    #[must_use]
    pub fn model_path(&self) -> PathBuf {
        self.folder.join("model.safetensors")
    }

    /// The events of its latest training from the page.
    pub(crate) fn log_path(&self) -> PathBuf {
        self.folder.join("events.jsonl")
    }

    pub(super) fn photos_path(&self) -> PathBuf {
        self.folder.join("photos")
    }

    pub(super) fn table_path(&self) -> PathBuf {
        self.folder.join("table.csv")
    }

    /// Whether it has a table instead of photos.
    #[must_use]
    pub fn has_table(&self) -> bool {
        self.table_path().exists()
    }

    /// Its model.
    ///
    /// # Errors
    /// If it was never trained.
    pub fn model(&self) -> Result<Model, ProjectError> {
        if !self.model_path().exists() {
            return refused("this project has no model yet; train it first");
        }
        Ok(Model::load(&self.model_path())?)
    }

    /// Its data set, as `--data` names it.
    #[must_use]
    pub fn source(&self) -> Source {
        match self.table_path() {
            path if path.exists() => Source::Csv { path, label: self.settings().label },
            _ => Source::Folder { path: self.photos_path() },
        }
    }

    /// The settings that train it. Unless `afresh` is set, a model of photos is the starting point.
    #[must_use]
    pub fn given(&self, afresh: bool) -> Given {
        // A table trains in seconds, and its columns may have changed.
        let continues = !afresh && !self.has_table();
        let init = Some(self.model_path()).filter(|model| continues && model.exists());
        Given { data: Some(self.source().to_string()), init, ..Given::default() }
    }

    /// The secret that locks its runs, if any.
    #[must_use]
    pub fn secret(&self) -> Option<String> {
        self.settings().secret
    }

    /// Locks or opens its later runs.
    ///
    /// # Errors
    /// If the disk refuses.
    pub fn set_secret(&self, secret: Option<String>) -> Result<(), ProjectError> {
        self.save_settings(&Settings { secret, ..self.settings() })
    }

    pub(super) fn settings(&self) -> Settings {
        let file = fs::read(self.folder.join(SETTINGS)).unwrap_or_default();
        serde_json::from_slice(&file).unwrap_or_default()
    }

    pub(super) fn save_settings(&self, settings: &Settings) -> Result<(), ProjectError> {
        let path = self.folder.join(SETTINGS);
        let bytes = serde_json::to_vec(settings).map_err(io::Error::other);
        bytes.and_then(|bytes| replace_private(&path, &bytes)).map_err(failed(&path))
    }
}

//! The user's projects, and the files and settings of one.

use std::{
    fs,
    hash::{BuildHasher as _, RandomState},
    io,
    path::{Path, PathBuf},
    time::{SystemTime, UNIX_EPOCH},
};

use etcetera::BaseStrategy as _;
use ffp2p_files::{
    atomic_file::{self, replace_private},
    create_private_folder,
};
use serde::{Deserialize, Serialize};

use super::{
    ProjectError, failed,
    names::{known, listed, numbered, unused},
    refused,
};
use crate::{
    backbone::{NetworkChoice, pooled::Pooled},
    data::{LabelSource, Source, Task, is_unlabelled},
    spec::Features,
    text::shown_path,
    train::config::RunConfig,
};

const MAX_PROJECTS: usize = 1000;
const SETTINGS: &str = crate::backbone::PROJECT_SETTINGS;
const CONTRIBUTORS: &str = "contributors";
const WAITING: &str = ".waiting";
/// Marks a project that was made for another machine's invitation.
const JOINED: &str = ".joined";
/// Marks the example project, and has its number of photos.
const EXAMPLE: &str = ".example";
/// The epochs and the batch size of the example. It needs only about a hundred steps.
const EXAMPLE_EPOCHS: u64 = 12;
const EXAMPLE_BATCH_SIZE: usize = 16;
/// On smaller sets the recipe trains for up to 100 epochs, and each epoch sends every machine a megabyte.
const FEW_PHOTOS: usize = 1000;
const POOLED_EPOCHS: u64 = 20;
const ID: &str = ".id";
const ID_DIGITS: usize = 12;

/// Microseconds since 1970.
pub(super) fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |elapsed| elapsed.as_micros() as u64)
}

fn id_from(text: &str) -> String {
    blake3::hash(text.as_bytes()).to_hex()[..ID_DIGITS].to_owned()
}

fn subfolders(folder: &Path) -> Vec<PathBuf> {
    listed(folder, true).iter().map(|name| folder.join(name)).collect()
}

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
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Settings {
    /// The label column of a table, if the user chose it.
    pub(super) label: Option<String>,
    /// What the label column holds, if the user chose it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) task: Option<Task>,
    /// The columns of a table that the user has left out, in the table's order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) ignored: Vec<String>,
    /// The secret that locks its runs.
    pub(super) secret: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) inputs: Option<Inputs>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) network: Option<NetworkChoice>,
}

impl Settings {
    fn read(path: &Path) -> io::Result<Self> {
        let fields: serde_json::Map<_, _> = serde_json::from_slice(&fs::read(path)?)?;
        let settings: Self = serde_json::from_value(fields.into())?;
        if settings.secret.as_deref() == Some("") {
            return Err(io::Error::other("the secret is empty"));
        }
        Ok(settings)
    }
}

/// What a model of pictures learns from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Inputs {
    Features,
    Pixels,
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

    /// The projects in `folder`, which is created if necessary.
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

    /// The project with this [`Project::id`], which was called `name` when it was last seen.
    ///
    /// # Errors
    /// If it was deleted.
    pub fn with_id(&self, id: &str, name: &str) -> Result<Project, ProjectError> {
        // A folder that was copied by hand has the id of its original.
        let mut all = self.open(name).into_iter().chain(self.list());
        match all.find(|project| project.id() == id) {
            Some(project) => Ok(project),
            None => refused("this project was deleted; Undo under All projects may bring it back"),
        }
    }

    /// Takes back [`Projects::create`]. A project that has anything in it stays.
    pub(crate) fn discard_empty(&self, project: &Project) {
        let _ = fs::remove_file(project.folder.join(ID))
            .and_then(|()| fs::remove_file(project.folder.join(SETTINGS)))
            .and_then(|()| fs::remove_dir(self.0.join(&project.name)));
    }

    /// The place for a further project.
    pub(super) fn free(&self, name: &str) -> Result<Project, ProjectError> {
        Ok(self.named(unused(name, listed(&self.0, true).iter())?))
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
        project.write_id(&id_from(&format!("{}/{name}", now())))?;
        // Without this file, its photos would get the accurate network.
        project.write_settings(&Settings::default())?;
        Ok(project)
    }

    /// The project for this machine's photos in another machine's invitation. `key` finds it again.
    pub(crate) fn for_invitation(&self, name: &str, key: &str) -> Result<Project, ProjectError> {
        for known in self.list() {
            if fs::read(known.folder.join(JOINED)).is_ok_and(|noted| noted == key.as_bytes()) {
                return Ok(known);
            }
        }

        let project = numbered(name, |name| self.create(name))?;
        replace_private(&project.folder.join(JOINED), key.as_bytes())
            .map_err(failed(&project.folder))?;
        Ok(project)
    }

    /// Gives a project another name.
    ///
    /// # Errors
    /// If the name is empty or taken.
    pub fn rename(&self, project: &Project, name: &str) -> Result<Project, ProjectError> {
        let others = listed(&self.0, true);
        let renamed =
            self.named(unused(name, others.iter().filter(|other| **other != project.name))?);

        project.pin_id()?;
        atomic_file::rename(&project.folder, &renamed.folder).map_err(failed(&project.folder))?;
        project.hand_runs_to(&renamed);
        Ok(renamed)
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

    /// The folder of projects.
    pub(super) fn root(&self) -> &Path {
        self.folder.parent().unwrap_or(&self.folder)
    }

    /// Identifies it, also after a rename. A new project of the same name has another id.
    #[must_use]
    pub fn id(&self) -> String {
        match fs::read_to_string(self.folder.join(ID)) {
            Ok(id) if id.len() == ID_DIGITS && id.bytes().all(|byte| byte.is_ascii_hexdigit()) => {
                id
            }
            _ => id_from(&self.name),
        }
    }

    /// Keeps an id that only follows from the name.
    pub(super) fn pin_id(&self) -> Result<(), ProjectError> {
        if self.folder.join(ID).exists() { Ok(()) } else { self.write_id(&self.id()) }
    }

    fn write_id(&self, id: &str) -> Result<(), ProjectError> {
        replace_private(&self.folder.join(ID), id.as_bytes()).map_err(failed(&self.folder))
    }

    /// The modification times of its folders and files. They are quick to read, and differ after a change.
    pub(crate) fn stamp(&self) -> String {
        let mut paths = Vec::new();
        for split in subfolders(&self.photos_path()).into_iter().chain([self.photos_path()]) {
            paths.extend(subfolders(&split));
            paths.push(split);
        }
        paths.extend(
            ["", ".undo", SETTINGS, CONTRIBUTORS, WAITING].map(|name| self.folder.join(name)),
        );
        paths.extend([self.table_path(), self.model_path()]);

        let times: Vec<_> = paths
            .iter()
            .map(|path| path.metadata().and_then(|found| found.modified()).ok())
            .collect();
        id_from(&format!("{} {times:?}", self.name))
    }

    /// The folder of its latest training. Paths in a store are long, and so may be the project's name.
    pub(super) fn job_path(&self) -> PathBuf {
        self.root().join(".runs").join(self.id())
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

    /// The folder of contributors exists once anybody has contributed.
    pub(super) fn contributors_path(&self) -> PathBuf {
        self.folder.join(CONTRIBUTORS)
    }

    pub(super) fn waiting_path(&self) -> PathBuf {
        self.folder.join(WAITING)
    }

    /// The file as it was added. Its content tells its format.
    pub(super) fn table_path(&self) -> PathBuf {
        self.folder.join("table.csv")
    }

    /// Whether it has a table instead of photos.
    #[must_use]
    pub fn has_table(&self) -> bool {
        self.table_path().exists()
    }

    /// Its data set, as `--data` names it.
    #[must_use]
    pub fn source(&self) -> Source {
        match self.table_path() {
            path if path.exists() => Source::Csv {
                path,
                label: self.settings().ok().and_then(|settings| settings.label),
            },
            _ => Source::Folder { path: self.photos_path() },
        }
    }

    /// The settings that train it. Unless `afresh` is set, a model of photos is the starting point,
    /// except in a project that others have contributed to.
    #[must_use]
    pub fn given(&self, afresh: bool) -> RunConfig {
        let keeps_network = !self.is_changing_network();
        // A table trains in seconds, and its columns may have changed. A contributor who was taken out must leave no trace.
        let continues =
            !afresh && keeps_network && !self.has_table() && !self.contributors_path().exists();
        let init = (continues && self.model_path().exists()).then(|| self.model_path());
        let mut given =
            RunConfig { data: Some(self.source().to_string()), init, ..RunConfig::default() };

        if keeps_network
            && self.contributors_path().exists()
            && Pooled::find(&self.source()).is_none()
        {
            // It never continues its model, but keeps that model's network.
            let own = self.quick_backbone().as_ref().map(Features::of);
            given.settings.features = own.filter(|own| *own != Features::for_photos());
        }
        self.apply_inputs(&mut given);
        given.settings.task = self.task();
        // Every class that the user has made is one, whatever it is called.
        if self.marks().iter().any(|class| is_unlabelled(class.folder.as_bytes())) {
            given.settings.labels = Some(LabelSource::Folders);
        }
        given.settings.ignore = Some(self.ignored_for_flag()).filter(|names| !names.is_empty());

        // Only one member of an ensemble could be continued, which would be a weaker model.
        if given.init.is_some() && self.model().is_ok_and(|model| model.is_ensemble()) {
            given.init = None;
            given.settings.tune = Some(true);
        }

        let example = fs::read_to_string(self.folder.join(EXAMPLE));
        if example.is_ok_and(|count| count == self.example_count().to_string()) {
            given.settings.epochs = Some(EXAMPLE_EPOCHS);
            given.settings.batch_size = Some(EXAMPLE_BATCH_SIZE);
        } else if Pooled::find(&self.source()).is_some() && self.example_count() < FEW_PHOTOS {
            given.settings.epochs = Some(POOLED_EPOCHS);
        }
        given
    }

    fn example_count(&self) -> usize {
        let classes =
            subfolders(&self.photos_path()).into_iter().flat_map(|split| subfolders(&split));
        classes.map(|class| listed(&class, false).len()).sum()
    }

    /// The example project trains briefly until photos are added or deleted.
    pub(super) fn mark_as_example(&self) -> Result<(), ProjectError> {
        let count = self.example_count().to_string();
        replace_private(&self.folder.join(EXAMPLE), count.as_bytes()).map_err(failed(&self.folder))
    }

    /// The secret that locks its runs, if any. If the settings cannot be read, it is one that nobody else has;
    /// [`Project::read_secret`] fails instead.
    #[must_use]
    pub fn secret(&self) -> Option<String> {
        // `RandomState` has random keys.
        let random = || format!("{:016x}", RandomState::new().hash_one(()));
        self.read_secret().unwrap_or_else(|_| Some(random() + &random()))
    }

    /// The secret that locks its runs, if any.
    ///
    /// # Errors
    /// If the settings cannot be read.
    pub fn read_secret(&self) -> Result<Option<String>, ProjectError> {
        Ok(self.settings()?.secret)
    }

    /// Gives its later runs a secret of their own, or with `None` the room's code.
    ///
    /// # Errors
    /// If the settings cannot be read or written.
    pub fn set_secret(&self, secret: Option<String>) -> Result<(), ProjectError> {
        self.save_settings(&Settings { secret, ..self.settings()? })
    }

    /// Only a missing file gives the defaults: a damaged one may have held a secret.
    pub(super) fn settings(&self) -> Result<Settings, ProjectError> {
        let path = self.folder.join(SETTINGS);
        if path.symlink_metadata().is_err_and(|error| error.kind() == io::ErrorKind::NotFound) {
            return Ok(Settings::default());
        }
        Settings::read(&path).or_else(|error| {
            refused(format!(
                "{} cannot be read ({error}); repair it, or delete it and then choose the label column again",
                shown_path(&path)
            ))
        })
    }

    pub(super) fn save_settings(&self, settings: &Settings) -> Result<(), ProjectError> {
        let mut settings = settings.clone();
        // Creating the file must not change the network.
        if !self.folder.join(SETTINGS).exists() && !self.has_table() && settings.network.is_none() {
            settings.network = Some(self.chosen_network(self.model().ok().as_ref()));
        }
        self.write_settings(&settings)
    }

    fn write_settings(&self, settings: &Settings) -> Result<(), ProjectError> {
        let path = self.folder.join(SETTINGS);
        let bytes = serde_json::to_vec(settings).map_err(io::Error::other);
        bytes.and_then(|bytes| replace_private(&path, &bytes)).map_err(failed(&path))
    }
}

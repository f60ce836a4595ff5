//! The state of the page's server: the training, the uploads and the loaded model. Projects have theirs on disk.
//!
//! Rule: one change at a time, and none to a project while it trains.

use std::{
    collections::VecDeque,
    fs,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::SystemTime,
};

use ffp2p_files::create_private_folder;

use super::{
    access::PASSWORD_LENGTH,
    training::{Phase, Training, locked},
    uploads::Upload,
};
use crate::{
    cli::NetworkArgs,
    commands::shared::{backbone::require_backbone, error::CommandError, naming::random_text},
    model::Model,
    project::{Project, Projects},
    text::{shown, shown_path},
};

/// A further upload replaces the oldest, which a closed tab has probably left.
const MAX_UPLOADS: usize = 8;

#[derive(Debug)]
pub(super) struct Session {
    projects: Projects,
    network: NetworkArgs,
    /// The folder for uploads and downloads.
    scratch: PathBuf,
    changing: Mutex<()>,
    training: Mutex<Option<Training>>,
    uploads: Mutex<VecDeque<(String, Arc<Upload>)>>,
    model: Mutex<Option<LoadedModel>>,
}

#[derive(Debug)]
struct LoadedModel {
    /// Its path, and the time of its last change.
    file: (PathBuf, Option<SystemTime>),
    model: Arc<Model>,
}

fn usage<T>(text: impl Into<String>) -> Result<T, CommandError> {
    Err(CommandError::Usage(text.into()))
}

impl Session {
    pub(super) fn new(projects: Projects, network: NetworkArgs) -> Result<Self, CommandError> {
        if network.secret.is_some() {
            return usage("--secret: each project has its own; lock the run on the page");
        }
        network.node()?;
        let scratch = projects.path().join(".scratch");
        // Only a killed server leaves something there.
        let _ = fs::remove_dir_all(&scratch);
        create_private_folder(&scratch)
            .map_err(|error| CommandError::Failed(format!("{}: {error}", shown_path(&scratch))))?;
        let (changing, training, uploads, model) = Default::default();
        Ok(Self { projects, network, scratch, changing, training, uploads, model })
    }

    pub(super) fn projects(&self) -> &Projects {
        &self.projects
    }

    pub(super) fn network(&self) -> &NetworkArgs {
        &self.network
    }

    pub(super) fn scratch(&self) -> &Path {
        &self.scratch
    }

    /// The phase of a project's process, if it has one.
    pub(super) fn phase(&self, project: &str) -> Option<Phase> {
        locked(&self.training).as_ref().filter(|it| it.project() == project).map(Training::phase)
    }

    /// Changes a project.
    pub(super) fn change<T, E: Into<CommandError>>(
        &self,
        project: &str,
        change: impl FnOnce(&Project) -> Result<T, E>,
    ) -> Result<T, CommandError> {
        let _changing = locked(&self.changing);
        if self.phase(project) == Some(Phase::Training) {
            return usage("this project is training; wait for the end, or stop it");
        }
        change(&self.projects.open(project)?).map_err(Into::into)
    }

    pub(super) fn train(&self, project: &Project, afresh: bool) -> Result<(), CommandError> {
        let other = locked(&self.training)
            .as_ref()
            .filter(|it| it.phase() == Phase::Training)
            .map(|it| it.project().to_owned());
        if let Some(other) = other {
            return usage(format!("{} is training; wait for the end, or stop it", shown(&other)));
        }
        self.stop_training();
        let training = Training::start(project, afresh, &self.network)?;
        *locked(&self.training) = Some(training);
        Ok(())
    }

    pub(super) fn stop_training(&self) {
        let training = locked(&self.training).take();
        // Leaving takes a moment, during which the lock is free.
        drop(training);
    }

    /// Stops the project's process, if it has one.
    pub(super) fn release(&self, project: &str) {
        if self.phase(project).is_some() {
            self.stop_training();
        }
    }

    /// Returns the id of a new upload.
    pub(super) fn begin_upload(&self, files: u64, bytes: u64) -> Result<String, CommandError> {
        let upload = Arc::new(Upload::begin(&self.scratch, files, bytes)?);
        let id = random_text(PASSWORD_LENGTH)
            .map_err(|error| CommandError::Failed(error.to_string()))?;
        let mut uploads = locked(&self.uploads);
        uploads.truncate(MAX_UPLOADS - 1);
        uploads.push_front((id.clone(), upload));
        Ok(id)
    }

    pub(super) fn upload(&self, id: &str) -> Result<Arc<Upload>, CommandError> {
        let found = locked(&self.uploads).iter().find(|it| it.0 == id).map(|it| Arc::clone(&it.1));
        found.map_or_else(|| usage("the upload was cancelled; add the files again"), Ok)
    }

    pub(super) fn end_upload(&self, id: &str) -> Result<Arc<Upload>, CommandError> {
        let upload = self.upload(id)?;
        locked(&self.uploads).retain(|it| it.0 != id);
        Ok(upload)
    }

    /// A project's model, with its backbone. A camera asks several times a second, so the latest stays loaded.
    pub(super) fn model(&self, project: &Project) -> Result<Arc<Model>, CommandError> {
        let file = (
            project.model_path(),
            fs::metadata(project.model_path()).and_then(|it| it.modified()).ok(),
        );
        let mut loaded = locked(&self.model);
        if let Some(loaded) = loaded.as_ref().filter(|it| it.file == file) {
            return Ok(Arc::clone(&loaded.model));
        }
        let model = Arc::new(project.model()?);
        require_backbone(&model.spec, Some(&self.network.visitor()?))?;
        Ok(Arc::clone(&loaded.insert(LoadedModel { file, model }).model))
    }
}

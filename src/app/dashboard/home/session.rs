//! The state of the page's server: the training, the invitation, the uploads and the loaded model. Projects have theirs on disk.
//!
//! Rule: one change at a time, and none to a project while it trains.

use std::{
    collections::VecDeque,
    fs,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use ffp2p_files::create_private_folder;
use parking_lot::{Mutex, MutexGuard};

use super::{
    Host, PageError,
    access::PASSWORD_LENGTH,
    error::{failed, refused},
    sharing::Trainer,
    together::{helper::Helper, open_invitation::OpenInvitation, saved_invitation::forget_saved},
    training::Phase,
    uploads::Upload,
};
use crate::{
    app::dashboard::http::Server,
    env::Env,
    model::Model,
    node::joining::backbone::{NetworkSource, load_backbone},
    project::{Project, Projects},
    system::naming::random_text,
    text::shown_path,
};

/// A further upload replaces the oldest, which a closed tab has probably left.
const MAX_UPLOADS: usize = 8;

#[derive(Debug)]
pub(crate) struct Session {
    projects: Projects,
    host: Host,
    /// The folder for uploads and downloads.
    scratch: PathBuf,
    changing: Mutex<()>,
    /// The number of changes so far.
    changes: AtomicU64,
    trainer: Mutex<Trainer>,
    uploads: Mutex<VecDeque<(String, Arc<Upload>)>>,
    model: Mutex<Option<LoadedModel>>,
    invitation: Mutex<Option<Arc<OpenInvitation>>>,
    /// The server for guests, from the first invitation on.
    guest_server: Mutex<Option<Server>>,
    helper: Mutex<Option<Helper>>,
}

#[derive(Debug)]
struct LoadedModel {
    state: String,
    model: Arc<Model>,
}

impl Session {
    pub(crate) fn new(projects: Projects, host: Host) -> Result<Self, PageError> {
        let scratch = projects.path().join(".scratch");
        // Only a killed server leaves something there.
        let _ = fs::remove_dir_all(&scratch);
        create_private_folder(&scratch)
            .map_err(|error| PageError::Failed(format!("{}: {error}", shown_path(&scratch))))?;
        Ok(Self {
            projects,
            trainer: Mutex::new(Trainer::new(host.clone())),
            host,
            scratch,
            changing: Mutex::default(),
            changes: AtomicU64::new(0),
            uploads: Mutex::default(),
            model: Mutex::default(),
            invitation: Mutex::default(),
            guest_server: Mutex::default(),
            helper: Mutex::default(),
        })
    }

    /// Ends all that other machines see. The invitation goes first, so that its machines finish a training by themselves.
    pub(crate) fn close(&self) {
        if let Some(invitation) = self.invitation.lock().take() {
            invitation.suspend();
        }
        self.trainer().end("the page was closed");
        *self.helper() = None;
    }

    /// The invitation that is open.
    pub(super) fn invitation(&self) -> Option<Arc<OpenInvitation>> {
        self.invitation.lock().clone()
    }

    pub(super) fn invitation_of(&self, project: &Project) -> Option<Arc<OpenInvitation>> {
        self.invitation().filter(|invitation| invitation.is_of(project))
    }

    pub(super) fn replace_invitation(&self, new: Option<OpenInvitation>) {
        let old = std::mem::replace(&mut *self.invitation.lock(), new.map(Arc::new));
        if let Some(old) = old {
            old.end();
        }
    }

    /// Ends the invitation, and the sharing that it began.
    pub(super) fn end_invitation(&self) {
        forget_saved(&self.projects);
        self.replace_invitation(None);
        self.trainer().end_invited_sharing();
    }

    pub(super) fn guest_server(&self) -> MutexGuard<'_, Option<Server>> {
        self.guest_server.lock()
    }

    pub(super) fn helper(&self) -> MutexGuard<'_, Option<Helper>> {
        self.helper.lock()
    }

    pub(super) fn is_training(&self, project: &Project) -> bool {
        self.trainer().state(project).process == Some(Phase::Training)
    }

    pub(super) fn projects(&self) -> &Projects {
        &self.projects
    }

    /// The project with this id; without an id, the project of this name.
    pub(super) fn project(&self, name: &str, id: Option<&str>) -> Result<Project, PageError> {
        Ok(id.map_or_else(|| self.projects.open(name), |id| self.projects.with_id(id, name))?)
    }

    pub(super) fn host(&self) -> &Host {
        &self.host
    }

    pub(super) fn scratch(&self) -> &Path {
        &self.scratch
    }

    pub(crate) fn trainer(&self) -> MutexGuard<'_, Trainer> {
        self.trainer.lock()
    }

    pub(super) fn changes(&self) -> u64 {
        self.changes.load(Ordering::Relaxed)
    }

    /// Makes a change while no other is made.
    pub(super) fn change<T>(&self, change: impl FnOnce() -> T) -> T {
        let _changing = self.changing.lock();
        let result = change();
        self.trainer().check_anew(&self.projects);
        self.changes.fetch_add(1, Ordering::Relaxed);
        result
    }

    pub(super) fn require_idle(&self, project: &Project) -> Result<(), PageError> {
        if self.is_training(project) {
            return refused("this project is training; wait for the end, or stop it");
        }
        Ok(())
    }

    /// Returns the id of a new upload.
    pub(super) fn begin_upload(&self, files: u64, bytes: u64) -> Result<String, PageError> {
        let upload = Arc::new(Upload::begin(&self.scratch, files, bytes)?);
        let id = random_text(PASSWORD_LENGTH).map_err(failed)?;
        let mut uploads = self.uploads.lock();
        uploads.truncate(MAX_UPLOADS - 1);
        uploads.push_front((id.clone(), upload));
        Ok(id)
    }

    pub(super) fn upload(&self, id: &str) -> Result<Arc<Upload>, PageError> {
        match self.uploads.lock().iter().find(|(known, _)| known == id) {
            Some((_, upload)) => Ok(Arc::clone(upload)),
            None => refused("the upload was cancelled; add the files again"),
        }
    }

    pub(super) fn end_upload(&self, id: &str) -> Result<Arc<Upload>, PageError> {
        let upload = self.upload(id)?;
        self.uploads.lock().retain(|(known, _)| known != id);
        Ok(upload)
    }

    /// A project's model, with its backbone. A camera asks several times a second, so the latest stays loaded.
    pub(super) fn model(&self, project: &Project) -> Result<Arc<Model>, PageError> {
        let state = project.model_stamp();
        let mut loaded = self.model.lock();
        if let Some(loaded) = &*loaded
            && loaded.state == state
        {
            return Ok(Arc::clone(&loaded.model));
        }

        let model = Arc::new(project.model()?);
        for spec in model.specs() {
            load_backbone(
                Env::process(),
                &spec,
                NetworkSource::on(&self.host.network(None)?, self.host.may_download),
                &mut |_: &_| (),
            )?;
        }
        Ok(Arc::clone(&loaded.insert(LoadedModel { state, model }).model))
    }
}

//! What opens an invitation again after a restart, under the same addresses.
//!
//! Rule: it is on disk only until the user ends the invitation, and counts only for a day.

use std::{
    fs,
    path::PathBuf,
    time::{Duration, SystemTime},
};

use ffp2p_files::atomic_file::replace_private;
use serde::{Deserialize, Serialize};

use crate::{
    app::dashboard::home::{PageError, access::PASSWORD_LENGTH, error::failed},
    project::{Project, Projects},
    system::naming::random_text,
};

/// Who starts ffp2p later than this has forgotten the invitation.
const MAX_AGE: Duration = Duration::from_secs(24 * 3600);

/// The letters of the address that people type.
pub(super) const CODE_LENGTH: usize = 6;

#[derive(Clone, Debug, Deserialize, Serialize)]
pub(super) struct SavedInvitation {
    pub(super) project_id: String,
    /// The project's name when it began.
    pub(super) project_name: String,
    /// The end of the link.
    pub(super) token: String,
    /// The end of the short address, which leads to the link.
    pub(super) code: String,
    /// Whether guests see the score and may try the model.
    pub(super) shows_model: bool,
    began: SystemTime,
}

fn path(projects: &Projects) -> PathBuf {
    projects.path().join(".invitation")
}

impl SavedInvitation {
    pub(super) fn new(project: &Project) -> Result<Self, PageError> {
        Ok(Self {
            project_id: project.id(),
            project_name: project.name().to_owned(),
            token: random_text(PASSWORD_LENGTH).map_err(failed)?,
            code: random_text(CODE_LENGTH).map_err(failed)?,
            shows_model: true,
            began: SystemTime::now(),
        })
    }

    pub(super) fn load(projects: &Projects) -> Option<Self> {
        let saved: Self = serde_json::from_slice(&fs::read(path(projects)).ok()?).ok()?;
        let is_whole = saved.token.len() == PASSWORD_LENGTH && saved.code.len() == CODE_LENGTH;
        (is_whole && saved.began.elapsed().is_ok_and(|age| age < MAX_AGE)).then_some(saved)
    }

    /// If that fails, the invitation only ends with ffp2p.
    pub(super) fn save(&self, projects: &Projects) {
        let json = serde_json::to_vec(self).unwrap_or_default();
        if let Err(error) = replace_private(&path(projects), &json) {
            tracing::warn!(%error, "the invitation will not outlive a restart");
            forget(projects);
        }
    }
}

pub(in crate::app::dashboard::home) fn forget(projects: &Projects) {
    // There may be none.
    let _ = fs::remove_file(path(projects));
}

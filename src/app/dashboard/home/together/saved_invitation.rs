//! What opens an invitation again after a restart, with the same addresses and keys.
//!
//! Rule: it is on disk only until the user ends the invitation, and counts only for a day.

use std::{
    fs,
    path::PathBuf,
    time::{Duration, SystemTime},
};

use ffp2p_files::atomic_file::replace_private;
use ffp2p_net::{Room, claim_private_folder, runtime_folder};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::sealing::HostKey;
use crate::{
    app::dashboard::home::{PageError, access::PASSWORD_LENGTH, error::failed},
    project::{Project, Projects},
    system::naming::random_text,
};

/// A saved invitation that is older is not opened again: its host has forgotten it.
const MAX_SAVED_AGE: Duration = Duration::from_hours(24);

/// The letters of the address that people type.
pub(super) const SHORT_LENGTH: usize = 6;

#[derive(Clone, Debug, Deserialize, Serialize)]
pub(super) struct SavedInvitation {
    pub(super) project_id: String,
    /// The project's name when the invitation began.
    pub(super) project_name: String,
    /// The end of the link.
    pub(super) token: String,
    /// The end of the short address, which leads to the link.
    #[serde(rename = "code")]
    pub(super) short: String,
    pub(super) key: HostKey,
    /// What lets a machine in.
    pub(super) guest_code: String,
    /// Whether guests see the score and may try the model.
    pub(super) shows_model: bool,
    began: SystemTime,
}

fn saved_path(projects: &Projects) -> PathBuf {
    projects.path().join(".invitation")
}

impl SavedInvitation {
    pub(super) fn new(project: &Project) -> Result<Self, PageError> {
        Ok(Self {
            project_id: project.id(),
            project_name: project.name().to_owned(),
            token: random_text(PASSWORD_LENGTH).map_err(failed)?,
            short: random_text(SHORT_LENGTH).map_err(failed)?,
            key: HostKey::new().map_err(failed)?,
            guest_code: Room::new_guest_code()?,
            shows_model: true,
            began: SystemTime::now(),
        })
    }

    pub(super) fn load(projects: &Projects) -> Option<Self> {
        let mut fields: Map<String, Value> =
            serde_json::from_slice(&fs::read(saved_path(projects)).ok()?).ok()?;
        // Invitations before version 0.9 lack these.
        fields.entry("key").or_insert(json!(HostKey::new().ok()?));
        fields.entry("guest_code").or_insert(json!(Room::new_guest_code().ok()?));

        let saved: Self = serde_json::from_value(fields.into()).ok()?;
        let is_whole = saved.token.len() == PASSWORD_LENGTH && saved.short.len() == SHORT_LENGTH;
        (is_whole && saved.began.elapsed().is_ok_and(|age| age < MAX_SAVED_AGE)).then_some(saved)
    }

    /// Writes the invitation to disk. If that fails, it only lasts until ffp2p ends.
    pub(super) fn save(&self, projects: &Projects) {
        let json = serde_json::to_vec(self).unwrap_or_default();
        if let Err(error) = replace_private(&saved_path(projects), &json) {
            tracing::warn!(%error, "the invitation will not outlive a restart");
            forget_saved(projects);
        }
        if let Some(folder) = runtime_folder() {
            // Without it, a command with another home asks for the code.
            let _ = claim_private_folder(&folder).and_then(|()| {
                replace_private(&folder.join(INVITATION_CODE), self.guest_code.as_bytes())
            });
        }
    }
}

/// The file in the runtime folder that has the code for this user's commands with another home.
pub(crate) const INVITATION_CODE: &str = "invitation-code";

/// The code of the invitation that this user's page has open, or had when it ended.
pub(crate) fn saved_code() -> Option<String> {
    let folder = Projects::usual_path().filter(|folder| folder.is_dir());
    match folder.and_then(|folder| SavedInvitation::load(&Projects::at(folder).ok()?)) {
        Some(saved) => Some(saved.guest_code),
        None => fs::read_to_string(runtime_folder()?.join(INVITATION_CODE)).ok(),
    }
}

pub(in crate::app::dashboard::home) fn forget_saved(projects: &Projects) {
    // There may be none.
    let _ = fs::remove_file(saved_path(projects));
    if let Some(folder) = runtime_folder() {
        let _ = fs::remove_file(folder.join(INVITATION_CODE));
    }
}

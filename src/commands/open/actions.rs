//! The requests of the page, and the library calls that carry them out.

use serde::Deserialize;
use serde_json::{Value, json};

use super::{access::PASSWORD_LENGTH, listing, session::Session};
use crate::{
    commands::shared::{error::CommandError, naming::random_text},
    project::Project,
};

/// A request. Most concern the project that it names.
#[derive(Debug, Deserialize)]
pub(super) struct Request {
    #[serde(default)]
    project: String,
    #[serde(flatten)]
    action: Action,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Action {
    Overview {},
    Runs {},
    Create { name: String },
    Show {},
    Estimate {},
    Events { from: u64 },
    Review {},
    Stop {},
    BeginUpload { files: u64, bytes: u64 },
    CancelUpload { upload: String },
    Change(Change),
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Change {
    Rename { name: String },
    Remove {},
    AddClass { name: String },
    RenameClass { class: String, name: String },
    RemoveClass { class: String },
    Add { upload: String, class: Option<String> },
    MovePhoto { photo: String, class: String },
    RemovePhoto { photo: String },
    SetLabel { column: String },
    Lock { locked: bool },
    Train { afresh: bool },
}

pub(super) fn answer(session: &Session, request: Request) -> Result<Value, CommandError> {
    let project = || session.projects().open(&request.project);
    Ok(match request.action {
        Action::Overview {} => listing::overview(session),
        Action::Runs {} => listing::runs(session)?,
        Action::Create { name } => session.projects().create(&name)?.name().into(),
        Action::Show {} => listing::project(session, &project()?),
        Action::Estimate {} => listing::estimate(&project()?)?,
        Action::Events { from } => listing::events(session, &project()?, from),
        Action::Review {} => {
            let project = project()?;
            session.model(&project)?;
            json!(project.review()?)
        }
        Action::Stop {} => json!(session.release(&request.project)),
        Action::BeginUpload { files, bytes } => session.begin_upload(files, bytes)?.into(),
        Action::CancelUpload { upload } => session.end_upload(&upload).is_ok().into(),
        Action::Change(change) => {
            session.change(&request.project, |project| apply(session, project, change))?
        }
    })
}

fn apply(session: &Session, project: &Project, change: Change) -> Result<Value, CommandError> {
    // A node that still serves the model has the old name, or the old secret.
    if matches!(change, Change::Rename { .. } | Change::Remove {} | Change::Lock { .. }) {
        session.release(project.name());
    }
    Ok(match change {
        Change::Rename { name } => session.projects().rename(project, &name)?.name().into(),
        Change::Remove {} => json!(session.projects().remove(project)?),
        Change::AddClass { name } => project.add_class(&name)?.into(),
        Change::RenameClass { class, name } => project.rename_class(&class, &name)?.into(),
        Change::RemoveClass { class } => json!(project.remove_class(&class)?),
        Change::Add { upload, class } => {
            let upload = session.end_upload(&upload)?;
            let added = project.add(&upload.sources(), class.as_deref());
            json!(
                added.map_err(|error| CommandError::Usage(
                    upload.without_folder(&error.to_string())
                ))?
            )
        }
        Change::MovePhoto { photo, class } => json!(project.move_photo(&photo, &class)?),
        Change::RemovePhoto { photo } => json!(project.remove_photo(&photo)?),
        Change::SetLabel { column } => json!(project.set_label(&column)?),
        Change::Lock { locked } => {
            let secret = locked.then(|| random_text(PASSWORD_LENGTH)).transpose();
            json!(
                project
                    .set_secret(secret.map_err(|error| CommandError::Failed(error.to_string()))?)?
            )
        }
        Change::Train { afresh } => json!(session.train(project, afresh)?),
    })
}

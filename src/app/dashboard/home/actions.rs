//! The requests of the page, and the library calls that carry them out.

use std::sync::Arc;

use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    PageError,
    error::refused,
    listing,
    session::Session,
    together::{inviting, joining},
};
use crate::{
    backbone::NetworkChoice,
    data::Task,
    project::{Init, Inputs, Project, Step},
};

/// A request. Most concern the project that it names.
#[derive(Debug, Deserialize)]
pub(super) struct Request {
    #[serde(default)]
    project: String,
    /// The project's id. With it, a tab that is out of date cannot act on another project of the same name.
    id: Option<String>,
    /// The id of the class that a change names, which guards against a stale tab as `id` does.
    class_id: Option<String>,
    /// The id of the class in which the tab shows the photo that a change names.
    within: Option<String>,
    #[serde(flatten)]
    action: Action,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Action {
    Overview {},
    Runs { secret: Option<String> },
    Join { run: String, photos: bool, secret: Option<String> },
    Enter { code: String },
    HelpAny { on: bool },
    Leave {},
    Example {},
    Scores {},
    Pulse {},
    UndoProject { step: u64 },
    PurgeProject { step: u64 },
    Create { name: String },
    Show {},
    Estimate {},
    Events { from: u64 },
    Review {},
    Importance {},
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
    SetTask { task: Task },
    SetIgnored { column: String, ignored: bool },
    SetInputs { inputs: Option<Inputs> },
    SetNetwork { network: NetworkChoice },
    Lock { locked: bool },
    Train { afresh: bool },
    Tune { minutes: Option<u16> },
    Share { train: bool },
    Unshare {},
    Invite {},
    Uninvite {},
    ShowModel { on: bool },
    RemoveContributor { contributor: String },
    Undo { step: u64 },
    Purge { step: u64 },
}

fn outdated<T>() -> Result<T, PageError> {
    refused("the list of changes is out of date; look at it again")
}

fn deleted_project(session: &Session, id: u64) -> Result<Step, PageError> {
    session.projects().steps().into_iter().find(|step| step.id() == id).map_or_else(outdated, Ok)
}

pub(super) fn answer(session: &Arc<Session>, request: Request) -> Result<Value, PageError> {
    let Request { project: name, id, class_id, within, action } = request;
    let projects = session.projects();
    let project = || session.project(&name, id.as_deref());
    Ok(match action {
        Action::Overview {} => listing::overview(session),
        Action::Runs { secret } => joining::runs(session, secret.as_deref())?,
        Action::Join { run, photos, secret } => joining::join(session, run, photos, secret)?.into(),
        Action::Enter { code } => joining::enter(session, &code)?,
        Action::HelpAny { on } => joining::help_with_any(session, on)?.into(),
        Action::Leave {} => joining::help_with_any(session, false)?.into(),
        Action::Example {} => session.change(|| projects.create_example())?.name().into(),
        Action::Scores {} => json!(project()?.scores()?),
        Action::Pulse {} if name.is_empty() => listing::pulse(session, &projects.list()).into(),
        Action::Pulse {} => listing::pulse(session, project().ok().as_slice()).into(),
        Action::UndoProject { step } => session.change(|| -> Result<_, PageError> {
            Ok(json!(projects.undo(&deleted_project(session, step)?)?.name()))
        })?,
        Action::PurgeProject { step } => session.change(|| -> Result<_, PageError> {
            Ok(json!(deleted_project(session, step)?.purge()?))
        })?,
        Action::Create { name } => session.change(|| projects.create(&name))?.name().into(),
        Action::Show {} => listing::project(session, &project()?),
        Action::Estimate {} => listing::estimate(&project()?)?,
        Action::Events { from } => listing::events(session, &project()?, from),
        Action::Review {} => {
            let project = project()?;
            session.model(&project)?;
            json!(project.review()?)
        }
        Action::Importance {} => {
            let project = project()?;
            session.model(&project)?;
            json!(project.importance()?)
        }
        Action::Stop {} => {
            if let Ok(project) = project() {
                session.trainer().release(&project, "the training was stopped");
            }
            Value::Null
        }
        Action::BeginUpload { files, bytes } => session.begin_upload(files, bytes)?.into(),
        Action::CancelUpload { upload } => session.end_upload(&upload).is_ok().into(),
        Action::Change(mut change) => session.change(|| {
            let project = project()?;
            if let Some((class, id)) = change.class().zip(class_id) {
                *class = project.class_with_id(&id)?;
            }
            apply(session, &project, change, within.as_deref())
        })?,
    })
}

impl Change {
    /// The existing class that the change names.
    fn class(&mut self) -> Option<&mut String> {
        let (Self::RenameClass { class, .. }
        | Self::RemoveClass { class }
        | Self::MovePhoto { class, .. }
        | Self::Add { class: Some(class), .. }) = self
        else {
            return None;
        };
        Some(class)
    }
}

/// Drops the project's own secret. What is shared under it is then shared with the room.
fn use_room(session: &Session, project: &Project) -> Result<(), PageError> {
    let mut trainer = session.trainer();
    project.set_secret(None)?;
    let state = trainer.state(project);
    if state.shared && !state.invited { trainer.share(project, false) } else { Ok(()) }
}

/// Refuses a change that the project's processes rule out, and ends those that it would break.
fn make_way(session: &Session, project: &Project, change: &Change) -> Result<(), PageError> {
    use Change::{Invite, Lock, Remove, Rename, Share, ShowModel, Train, Tune, Uninvite, Unshare};
    if !matches!(
        change,
        Lock { .. } | Share { .. } | Unshare {} | Invite {} | Uninvite {} | ShowModel { .. }
    ) {
        session.require_idle(project)?;
    }

    if matches!(change, Rename { .. } | Remove {}) {
        session.trainer().release(project, "the project was renamed or deleted");
        session.helper().take_if(|helper| helper.uses(project));
    }

    let is_joined =
        session.helper().as_ref().is_some_and(|helper| helper.joined(project).is_some());
    if is_joined && matches!(change, Train { .. } | Tune { .. } | Share { .. } | Invite {}) {
        let text =
            "these photos go to another machine's project, which trains them; leave that first";
        return refused(text);
    }
    Ok(())
}

fn apply(
    session: &Arc<Session>,
    project: &Project,
    change: Change,
    within: Option<&str>,
) -> Result<Value, PageError> {
    make_way(session, project, &change)?;
    Ok(match change {
        Change::Rename { name } => session.projects().rename(project, &name)?.name().into(),
        Change::Remove {} => json!(session.projects().remove(project)?),
        Change::AddClass { name } => project.add_class(&name)?.into(),
        Change::RenameClass { class, name } => project.rename_class(&class, &name)?.into(),
        Change::RemoveClass { class } => json!(project.remove_class(&class)?),
        Change::Add { upload, class } => {
            let upload = session.end_upload(&upload)?;
            let added = project.add(&upload.sources(class.is_some()), class.as_deref());
            json!(
                added
                    .map_err(|error| PageError::Usage(upload.without_folder(&error.to_string())))?
            )
        }
        Change::MovePhoto { photo, class } => json!(project.move_photo_of(within, &photo, &class)?),
        Change::RemovePhoto { photo } => json!(project.remove_photo_of(within, &photo)?),
        Change::SetLabel { column } => json!(project.set_label(&column)?),
        Change::SetTask { task } => json!(project.set_task(task)?),
        Change::SetIgnored { column, ignored } => json!(project.set_ignored(&column, ignored)?),
        Change::SetInputs { inputs } => {
            session.trainer().release(project, "the project's settings were changed");
            json!(project.set_inputs(inputs)?)
        }
        Change::SetNetwork { network } => {
            session.trainer().release(project, "the project's settings were changed");
            json!(project.set_network(network)?)
        }
        Change::Lock { locked: false } => json!(use_room(session, project)?),
        Change::Lock { locked: true } => refused("the room's code locks it; reload the page")?,
        Change::Train { afresh } => {
            let beginning = if afresh { Init::Afresh } else { Init::Continue };
            json!(inviting::train(session, project, |_| Ok(beginning))?)
        }
        Change::Tune { minutes } => {
            json!(inviting::train(session, project, |company| inviting::tuning(
                project, company, minutes
            ))?)
        }
        Change::Invite {} if session.invitation_of(project).is_some() => Value::Null,
        Change::Invite {} => json!(inviting::invite(session, project)?),
        Change::Uninvite {} => {
            if session.invitation_of(project).is_some() {
                session.end_invitation();
            }
            Value::Null
        }
        Change::ShowModel { on } => {
            if let Some(open) = session.invitation_of(project) {
                open.show_model(on, session.projects());
            }
            Value::Null
        }
        Change::RemoveContributor { contributor } => {
            json!(project.remove_contributor(&contributor)?)
        }
        Change::Share { train } => json!(session.trainer().share(project, train)?),
        Change::Unshare {} => json!(session.trainer().unshare(project)?),
        Change::Undo { step } | Change::Purge { step }
            if project.steps().first().map(Step::id) != Some(step) =>
        {
            outdated()?
        }
        Change::Undo { .. } => project.undo()?.in_words().into(),
        Change::Purge { .. } => json!(project.purge()?),
    })
}

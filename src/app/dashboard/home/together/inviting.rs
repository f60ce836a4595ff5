//! The host's side of an invitation on the page: beginning it, training with its machines, and what is shown of it.

use std::sync::Arc;

use ffp2p_net::{Config, DEFAULT_PORT, Listen, lan_address};
use serde_json::{Value, json};

use super::{guests, open_invitation::OpenInvitation, saved_invitation::SavedInvitation};
use crate::{
    app::dashboard::{
        home::{PageError, session::Session},
        http::or_loopback,
    },
    node::joining::network::on_any_port,
    project::{Init, Project},
    text::shown,
};

/// Opens a new invitation.
pub(in crate::app::dashboard::home) fn invite(
    session: &Arc<Session>,
    project: &Project,
) -> Result<(), PageError> {
    open(session, project, SavedInvitation::new(project)?, true)
}

/// Opens the invitation that was open when ffp2p last ended, if any. Returns a sentence for the user.
pub(crate) fn reopen(session: &Arc<Session>) -> Option<String> {
    let saved = SavedInvitation::load(session.projects())?;
    let project = session.projects().with_id(&saved.project_id, &saved.project_name).ok()?;
    let name = shown(project.name());
    Some(match open(session, &project, saved, false) {
        Ok(()) => format!("the invitation to {name} is open again; end it on its page"),
        Err(error) => format!("the invitation to {name} could not be opened again: {error}"),
    })
}

/// Opens an invitation. `is_asked_for` is false after a restart, when guests without photos are still in the room.
fn open(
    session: &Arc<Session>,
    project: &Project,
    saved: SavedInvitation,
    is_asked_for: bool,
) -> Result<(), PageError> {
    if project.has_table() {
        return Err(PageError::Usage(
            "others can add only photos; invite them to a project of photos".to_owned(),
        ));
    }

    let code = (!session.host().has_secret).then(|| saved.guest_code.clone());
    let mut network = session.host().network(code.as_deref())?;
    // A training may need the addresses that the user named.
    network = match network.listen {
        Listen::Everywhere(_) => Config { listen: Listen::Everywhere(DEFAULT_PORT), ..network },
        Listen::At(_) => on_any_port(&network),
    };
    let at = or_loopback(lan_address(guests::serve(session)?));

    if is_asked_for {
        session.end_invitation();
        project.forget_idle_contributors();
    }
    saved.save(session.projects());
    let opened = OpenInvitation::open(project, network, code, at, saved);
    session.replace_invitation(Some(opened.inspect_err(|_| session.end_invitation())?));
    Ok(())
}

/// The ids of the machines that are connected to the project's invitation, and were not taken out.
pub(in crate::app::dashboard::home) fn company(
    session: &Session,
    project: &Project,
) -> Vec<String> {
    let members =
        session.invitation_of(project).map(|invitation| invitation.members()).unwrap_or_default();
    members
        .into_iter()
        .map(|member| member.id)
        .filter(|id| project.contributor(id).is_some())
        .collect()
}

/// Trains on all that has arrived, together with the machines that are present.
pub(in crate::app::dashboard::home) fn train(
    session: &Session,
    project: &Project,
    beginning: impl FnOnce(&[String]) -> Result<Init, PageError>,
) -> Result<(), PageError> {
    project.admit_staged()?;
    let company = company(session, project);
    let invitation = session.invitation_of(project).filter(|_| !company.is_empty());
    session.trainer().train(project, beginning(&company)?, invitation.map(|open| open.audience()))
}

/// How a tuning begins. It is federated if any photo stayed on its machine.
pub(in crate::app::dashboard::home) fn tuning(
    project: &Project,
    company: &[String],
    minutes: Option<u16>,
) -> Result<Init, PageError> {
    match (project.has_remote_photos(), minutes) {
        (false, None) => Ok(Init::Tune(None)),
        (false, Some(minutes)) => Ok(Init::TuneWithin { minutes }),
        (true, None) => Ok(Init::Tune(Some(project.federation(company)?))),
        (true, Some(_)) => Err(PageError::Usage(
            "some photos stayed on other machines, so tune for the usual time".to_owned(),
        )),
    }
}

pub(in crate::app::dashboard::home) fn contributors(
    session: &Session,
    project: &Project,
) -> Vec<Value> {
    let mut photos = project.contributed();
    let present = company(session, project);
    let contributors = project.contributors();
    let listed = contributors.iter().map(|contributor| {
        json!({
            "id": contributor.id(), "name": contributor.name(), "kind": contributor.kind(), "photos": photos.remove(contributor.id()).unwrap_or_default(),
            "waiting": project.waiting(contributor), "present": present.iter().any(|id| id == contributor.id()),
        })
    });
    listed.collect()
}

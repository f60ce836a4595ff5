//! The host's side of an invitation on the page: beginning it, training with its machines, and what is shown of it.

use std::sync::Arc;

use ffp2p_net::{Config, DEFAULT_PORT, Listen, lan_address};
use serde_json::{Value, json};

use super::{guests, open_invitation::OpenInvitation};
use crate::{
    app::dashboard::{
        home::{PageError, access::PASSWORD_LENGTH, error::failed, session::Session},
        http::or_loopback,
    },
    node::{description::invitation::contributing_line, joining::network::defaults::on_any_port},
    project::{Contributor, Init, Project},
    system::naming::random_text,
};

/// Opens the invitation, or restarts it under the project's present lock with the same link.
pub(in crate::app::dashboard::home) fn invite(
    session: &Arc<Session>,
    project: &Project,
) -> Result<(), PageError> {
    if project.has_table() {
        return Err(PageError::Usage(
            "others can add only photos; invite them to a project of photos".to_owned(),
        ));
    }
    let mut network = session.host().with_secret(project.read_secret()?.as_deref())?;
    // A training may need the addresses that the user named.
    network = match network.listen {
        Listen::Everywhere(_) => Config { listen: Listen::Everywhere(DEFAULT_PORT), ..network },
        Listen::At(_) => on_any_port(&network),
    };
    let at = or_loopback(lan_address(guests::serve(session)?));
    let token = if let Some(open) = session.invitation_of(project) {
        // Its port is needed again. Guests go on with it until it is replaced.
        open.end();
        open.token().to_owned()
    } else {
        session.end_invitation();
        project.forget_idle_contributors();
        random_text(PASSWORD_LENGTH).map_err(failed)?
    };
    let opened = OpenInvitation::open(project, network, format!("http://{at}/{token}"), token);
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
    session.trainer().train(project, beginning(&company)?, !company.is_empty())
}

/// Tuning is federated if any photo stayed on its machine.
pub(in crate::app::dashboard::home) fn tuning(
    project: &Project,
    company: &[String],
) -> Result<Init, PageError> {
    Ok(Init::Tune(project.has_remote_photos().then(|| project.federation(company)).transpose()?))
}

/// The link for browsers and the line for machines, while the invitation is open.
pub(in crate::app::dashboard::home) fn ways_in(
    session: &Session,
    project: &Project,
) -> Option<(String, String)> {
    session
        .invitation_of(project)
        .map(|invitation| (invitation.link().to_owned(), contributing_line(invitation.name())))
}

pub(in crate::app::dashboard::home) fn contributors(
    session: &Session,
    project: &Project,
) -> Vec<Value> {
    let mut photos = project.contributed();
    let present = company(session, project);
    let shown = |contributor: &Contributor| {
        json!({
            "id": contributor.id(), "name": contributor.name(), "kind": contributor.kind(), "photos": photos.remove(contributor.id()).unwrap_or_default(),
            "waiting": project.waiting(contributor), "present": present.iter().any(|id| id == contributor.id()),
        })
    };
    project.contributors().iter().map(shown).collect()
}

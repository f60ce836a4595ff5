//! The runs and invitations on this network, as the page lists and joins them.

use ffp2p_net::Room;
use ffp2p_proto::Hash;
use serde_json::{Value, json};

use super::helper::{Helper, JoinTarget};
use crate::{
    app::dashboard::home::{PageError, error::refused, session::Session},
    data::counted,
    env::Env,
    node::{
        JoinError, Network,
        description::{Invitation, contributing_line, is_invitation},
        invitation::Member,
        joining::{
            discovery::{Discovery, FoundRun},
            network::{on_any_port, runtime},
            search::discover_runs,
        },
        room::has_members_nearby,
    },
    project::Project,
    store::kept::choice::check_id_prefix,
};

/// Runs `work` on a thread of its own, which is outside the server's runtime.
fn on_network<T: Send>(
    work: impl AsyncFnOnce() -> Result<T, JoinError> + Send,
) -> Result<T, PageError> {
    let done = std::thread::scope(|scope| scope.spawn(|| runtime()?.block_on(work())).join());
    Ok(done.unwrap_or_else(|panic| std::panic::resume_unwind(panic))?)
}

fn of_run(run: &FoundRun) -> Value {
    let state = match run.about.as_ref().map(|about| about.progress.permille / 10) {
        Some(100..) | None => "has been trained".to_owned(),
        Some(percent) => format!(
            "is being trained by {}: {percent} % done",
            counted(run.workers().into(), "machine")
        ),
    };
    let words = format!("{} {state}", run.name().unwrap_or_else(|| "A model".to_owned()));
    json!({
        "about": run.in_words(), "join": format!("ffp2p join --run {}", run.id.short()), "kind": "run", "name": run.name(),
        "run": run.run_id().to_string(), "words": words, "finished": !run.is_unfinished(),
    })
}

/// The runs and invitations on the network. Listening takes a few seconds. This machine's own invitation is left out.
pub(in crate::app::dashboard::home) fn runs(
    session: &Session,
    secret: Option<&str>,
) -> Result<Value, PageError> {
    let network = on_any_port(&session.host().network(secret)?);
    let Discovery { runs, locked, invitations, .. } =
        on_network(async || discover_runs(Env::process(), &network).await)?;

    let own = session.invitation().and_then(|invitation| invitation.node());
    let others = invitations.iter().filter(|invitation| Some(invitation.host) != own);
    let invited = others.map(|invitation| {
        json!({
            "about": invitation.to_string(), "join": contributing_line(&invitation.name), "kind": "invitation", "name": invitation.name,
            "host": invitation.host_name,
            "run": invitation.id.to_string(), "words": format!("{} invites you to add photos to {}", invitation.host_name, invitation.name), "finished": false,
        })
    });
    let apart = runs.iter().filter(|run| {
        invitations.iter().all(|invitation| Some(&invitation.name) != run.name().as_ref())
    });
    // The same form serves all, and a classroom has dozens.
    let locked = locked.first().map(|at| {
        json!({
            "about": format!("another room at {at}"), "join": "ffp2p room join", "kind": "locked", "name": null,
            "run": null, "words": format!("The machine at {at} is in a room or has an invitation. Type its code to join"), "finished": false,
        })
    });
    Ok(invited.chain(apart.map(of_run)).chain(locked).collect())
}

/// Moves this machine to the room of a code that another machine answers to. An invitation's code is only checked.
pub(in crate::app::dashboard::home) fn enter(
    session: &Session,
    code: &str,
) -> Result<Value, PageError> {
    let network = session.host().network(Some(code))?;
    let room = network.room.clone();
    if !on_network(async || has_members_nearby(Env::process(), &network, room.clone()).await)? {
        return refused("no other machine answers to that code; check it, and try again");
    }

    // While the environment has a secret, a remembered code has no effect.
    let is_remembered = !room.is_for_guests() && !session.host().has_secret;
    if is_remembered && Room::default().code().ok() != Some(room.code()?) {
        session.change(|| session.trainer().end_sharing_with_room());
        Room::remember(code)?;
    }
    Ok(json!({ "remembered": is_remembered }))
}

/// A project with the invitation's classes. The same one serves later invitations of this name and host.
fn project_for(
    session: &Session,
    invitation: &Invitation,
    network: &Network,
) -> Result<Project, PageError> {
    let classes = on_network(async || {
        let mut member =
            Member::connect(Env::process(), invitation.clone(), network.clone(), None, |_| false)
                .await?;
        let classes = member.classes().await;
        member.leave().await;
        Ok(classes)
    })?;
    let classes = classes.ok_or_else(gone)?;

    session.change(|| {
        let key = format!("{} {}", invitation.host_name, invitation.name);
        let project = session.projects().for_invitation(&invitation.name, &key)?;
        session.require_idle(&project)?;
        project.follow_host_classes(&classes)?;
        Ok(project)
    })
}

fn gone() -> PageError {
    PageError::Usage("that is not on this network any more; look again".to_owned())
}

/// Joins a run or an invitation. Returns the name of the project whose photos are contributed, if any.
pub(in crate::app::dashboard::home) fn join(
    session: &Session,
    id: String,
    with_photos: bool,
    secret: Option<String>,
) -> Result<Option<String>, PageError> {
    check_id_prefix(&id)?;
    let network = on_any_port(&session.host().network(secret.as_deref())?);
    let mut target = JoinTarget::Run { id: id.clone() };
    let mut name = None;
    if Hash::from_hex(&id).is_some_and(is_invitation) {
        let around = on_network(async || discover_runs(Env::process(), &network).await)?;
        let invitation = around.invitation(Some(&id))?.ok_or_else(gone)?;
        let project =
            if with_photos { Some(project_for(session, &invitation, &network)?) } else { None };
        name = project.as_ref().map(|project| project.name().to_owned());
        target = JoinTarget::Invitation { id, host: invitation.host_name, project };
    }

    replace(session, Some(target), secret)?;
    Ok(name)
}

pub(in crate::app::dashboard::home) fn help_with_any(
    session: &Session,
    is_on: bool,
) -> Result<(), PageError> {
    replace(session, is_on.then_some(JoinTarget::AnyRun), None)
}

fn replace(
    session: &Session,
    target: Option<JoinTarget>,
    secret: Option<String>,
) -> Result<(), PageError> {
    let mut helper = session.helper();
    *helper = None;
    if let Some(target) = target {
        *helper = Some(Helper::start(target, secret, session.host())?);
    }
    Ok(())
}

//! Several people on one project: its invitation, the guests' server, and this machine as a helper of others.
//!
//! Rule: nothing listens for guests or announces a project until its owner presses Invite.

mod guest_limits;
mod guests;
pub(super) mod helper;
pub(super) mod inviting;
pub(super) mod joining;
pub(super) mod open_invitation;
pub(super) mod saved_invitation;
mod sealing;

use std::{sync::Arc, thread, time::Duration};

use super::session::Session;
use crate::project::Project;

pub(crate) use inviting::reopen;
pub(crate) use saved_invitation::{INVITATION_CODE, saved_code};

const WATCH_INTERVAL: Duration = Duration::from_millis(250);

/// Starts the thread that follows other programs and other machines, even if no page is open.
pub(crate) fn watch(session: &Arc<Session>) {
    let session = Arc::downgrade(session);
    thread::spawn(move || {
        // Photos may still be waiting when the invitation ends.
        let mut invited = None;
        while let Some(session) = session.upgrade() {
            session.trainer().check(session.projects());
            if let Some(helper) = session.helper().as_mut() {
                helper.keep_going();
            }
            invited = follow_invitation(&session).or(invited);
            if let Some(project) = &invited {
                admit(&session, project);
            }
            thread::sleep(WATCH_INTERVAL);
        }
    });
}

fn follow_invitation(session: &Session) -> Option<Project> {
    let Some(invitation) = session.invitation() else {
        session.trainer().release_hold();
        return None;
    };
    let Some(project) =
        invitation.project(session.projects()).ok().filter(|project| !project.has_table())
    else {
        session.change(|| session.end_invitation());
        return None;
    };

    invitation.collect(&project, &|change| session.change(change));
    // The machines learn that their photos have arrived only when a training would have them.
    admit(session, &project);
    invitation.announce(&project, session.trainer().training(&project));
    Some(project)
}

fn admit(session: &Session, project: &Project) {
    if !project.has_staged() || session.is_training(project) {
        return;
    }
    // A training may have begun meanwhile.
    let error = session
        .change(|| if session.is_training(project) { None } else { project.admit_staged().err() });
    if let Some(error) = error {
        if let Some(invitation) = session.invitation_of(project) {
            invitation.note_fault(&error);
        }
        tracing::warn!(%error, "contributed photos are still waiting");
    }
}

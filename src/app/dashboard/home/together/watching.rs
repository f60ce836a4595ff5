//! The thread that follows other programs and other machines, even if no page is open.

use std::{sync::Arc, thread, time::Duration};

use crate::{app::dashboard::home::session::Session, project::Project};

const INTERVAL: Duration = Duration::from_millis(250);

pub(crate) fn watch(session: &Arc<Session>) {
    let session = Arc::downgrade(session);
    thread::spawn(move || {
        // Photos may still be waiting when the invitation ends.
        let mut invited = None;
        while let Some(session) = session.upgrade() {
            session.trainer().check(session.projects());
            session.helper().iter_mut().for_each(|helper| helper.keep_going());
            invited = follow_invitation(&session).or(invited);
            invited.iter().for_each(|project| admit(&session, project));
            thread::sleep(INTERVAL);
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
    let admitted =
        session.change(|| (!session.is_training(project)).then(|| project.admit_staged()));
    if let Some(Err(error)) = admitted {
        session.invitation_of(project).inspect(|invitation| invitation.note_fault(&error));
        tracing::warn!(%error, "contributed photos are still waiting");
    }
}

//! The process with which this machine joins the run or the invitation of another: an `ffp2p join`.

use std::{
    ffi::OsString,
    io::{BufRead as _, BufReader},
    process::ChildStdout,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::{
    app::{
        child_process::{self, ChildProcess, SECRET_VARIABLE},
        dashboard::{
            Logged,
            home::{Host, PageError, error::failed, training::complaint},
        },
        view::error_in,
    },
    events::{Event, EventSink as _, Note, NoteKind},
    project::{Project, Room},
};

/// The time that the process has to hand over its work.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(3);
/// The pause before a helper looks for the next run.
const PAUSE: Duration = Duration::from_secs(3);

/// What is joined.
#[derive(Clone, Debug)]
pub(super) enum JoinTarget {
    AnyRun,
    Run {
        id: String,
    },
    /// With a project, its photos are contributed and it gets the models.
    Invitation {
        id: String,
        host: String,
        project: Option<Project>,
    },
}

#[derive(Debug, Default)]
struct Status {
    /// The latest sentence about the process.
    words: String,
    ended: Option<Instant>,
}

#[derive(Debug)]
pub(in crate::app::dashboard::home) struct Helper {
    target: JoinTarget,
    host: Host,
    secret: Option<String>,
    child: ChildProcess,
    status: Arc<Mutex<Status>>,
}

impl JoinTarget {
    fn flags(&self) -> Vec<OsString> {
        let mut flags: Vec<OsString> = match self {
            Self::AnyRun => vec!["--wait".into(), "--exit-when-done".into()],
            Self::Run { id } => vec![format!("--run={id}").into(), "--exit-when-done".into()],
            Self::Invitation { id, .. } => vec![format!("--run={id}").into()],
        };
        if let Some(project) = self.project() {
            flags.extend(["--data".into(), project.source().to_string().into()]);
            flags.extend(["--out".into(), project.model_path().into()]);
        }
        flags
    }

    fn project(&self) -> Option<&Project> {
        let Self::Invitation { project, .. } = self else { return None };
        project.as_ref()
    }
}

/// The sentence for an event, if it tells news. Most notes are for a terminal.
#[expect(clippy::wildcard_enum_match_arm, reason = "other events tell no news")]
fn in_words(event: &Event, kind: Option<NoteKind>, steps: &mut Option<u64>) -> Option<String> {
    match event {
        Event::Ready { steps: all, .. } => *steps = Some(*all),
        Event::Done { .. } | Event::Stopped(_) => *steps = None,
        _ => {}
    }
    match event {
        Event::Note { message } if steps.is_none() && kind == Some(NoteKind::Status) => {
            Some(message.clone())
        }
        Event::Stage(progress) if steps.is_none() => Some(progress.stage.to_string()),
        Event::Fetching { .. } => Some("fetching the examples".to_owned()),
        Event::Progress { shards, .. } => {
            let percent = (100 * shards.iter().min()?).checked_div((*steps)?)?;
            Some(format!("training together: {percent} % done"))
        }
        Event::Done { .. } => {
            Some("the training is complete, and this machine has the model".to_owned())
        }
        _ => None,
    }
}

/// Notes in a contributed project whose model it has got, and then how the host has judged it.
fn note_room(target: &JoinTarget, event: &Event, room: &mut Option<Room>) {
    let JoinTarget::Invitation { host, project: Some(project), .. } = target else { return };
    if let Event::Done { model, .. } = event {
        *room = Some(Room {
            model: model.clone(),
            host: host.clone(),
            scores: None,
            missed: Vec::new(),
        });
    } else if let Event::InvitationScores { summary, missed } = event
        && let Some(room) = room
    {
        room.scores = Some(summary.clone());
        room.missed = project.find_missed(missed);
    } else {
        return;
    }

    if let Some(room) = room
        && let Err(error) = project.note_room(room)
    {
        tracing::warn!(%error, "the origin of the model is not noted");
    }
}

fn follow(stdout: ChildStdout, target: &JoinTarget, status: &Mutex<Status>) {
    let project = target.project();
    let mut room = None;
    let mut log = None::<Logged>;
    let mut steps = None;
    let mut is_over = false;
    for line in BufReader::new(stdout).lines().map_while(Result::ok) {
        let Ok(event) = serde_json::from_str::<Event>(&line) else { continue };
        if let (Some(project), Event::Ready { .. }) = (project, &event) {
            // Without a log, the page only shows less.
            log = project
                .restart_log()
                .ok()
                .and_then(|()| Logged::appending(&project.log_path()).ok());
        }
        if let (Some(project), Event::InvitationClasses { classes }) = (project, &event)
            && let Err(error) = project.follow_host_classes(classes)
        {
            tracing::warn!(%error, "the classes do not follow those of the host");
        }
        note_room(target, &event, &mut room);

        if let Some(log) = &mut log {
            log.on_event(&event);
        }
        if matches!(event, Event::Done { .. } | Event::Stopped(_)) {
            log = None;
        }

        let kind = serde_json::from_str(&line).ok().and_then(|note: Note| note.kind);
        if let Some(words) = in_words(&event, kind, &mut steps)
            && !is_over
        {
            status.lock().words = words;
        }
        // Only an invitation goes on after its run. Elsewhere a late note would hide the outcome.
        is_over |=
            matches!(event, Event::Done { .. }) && !matches!(target, JoinTarget::Invitation { .. });
    }
}

impl Helper {
    pub(super) fn start(
        target: JoinTarget,
        secret: Option<String>,
        host: &Host,
    ) -> Result<Self, PageError> {
        let mut command =
            child_process::command(&["join", "--json", "--stop-on-eof"]).map_err(failed)?;
        command.args(target.flags()).args(&host.flags);
        if let Some(secret) = &secret {
            command.env(SECRET_VARIABLE, secret);
        }

        let words = if matches!(target, JoinTarget::AnyRun) {
            "waiting for a run"
        } else {
            "looking around"
        };
        let status = Arc::new(Mutex::new(Status { words: words.to_owned(), ended: None }));
        let shared = Arc::clone(&status);
        let followed = target.clone();
        let child = ChildProcess::start(command, complaint, move |stdout, complaints| {
            follow(stdout, &followed, &shared);
            let last = complaints.join().unwrap_or_default();
            let mut status = shared.lock();
            if let Some(failure) = error_in(&last) {
                failure.clone_into(&mut status.words);
            }
            status.ended = Some(Instant::now());
        })
        .map_err(|error| failed(format!("cannot join: {error}")))?;
        Ok(Self { target, host: host.clone(), secret, child, status })
    }

    /// Restarts the ended process of a machine that helps with any run, so that it joins the next.
    pub(super) fn keep_going(&mut self) {
        let is_due = self.status.lock().ended.is_some_and(|at| at.elapsed() >= PAUSE);
        if is_due && matches!(self.target, JoinTarget::AnyRun) {
            match Self::start(JoinTarget::AnyRun, self.secret.clone(), &self.host) {
                Ok(next) => *self = next,
                Err(error) => {
                    *self.status.lock() =
                        Status { words: error.to_string(), ended: Some(Instant::now()) }
                }
            }
        }
    }

    pub(in crate::app::dashboard::home) fn uses(&self, project: &Project) -> bool {
        self.target.project().is_some_and(|own| own.name() == project.name())
    }

    /// What the start page shows.
    pub(in crate::app::dashboard::home) fn overview(&self) -> Value {
        let status = self.status.lock();
        let is_any = matches!(self.target, JoinTarget::AnyRun);
        json!({
            "any": is_any, "project": self.target.project().map(Project::name), "words": status.words,
            "ended": status.ended.is_some() && !is_any,
        })
    }

    /// What a project shows while it is being contributed.
    pub(in crate::app::dashboard::home) fn joined(&self, project: &Project) -> Option<Value> {
        let JoinTarget::Invitation { host, .. } = &self.target else { return None };
        let status = self.status.lock();
        (self.uses(project) && status.ended.is_none())
            .then(|| json!({ "host": host, "words": status.words }))
    }
}

impl Drop for Helper {
    fn drop(&mut self) {
        self.child.stop(LEAVE_TIMEOUT);
    }
}

//! The process that trains a project: a private worker, or `ffp2p join` if it is shared.
//! Its events go to the project's log, where the page reads them.
//!
//! In a process of its own, a failed run cannot take the page down. The private worker and `join` use the same store.

use std::{
    io::{self, BufRead as _, BufReader, Read as _},
    path::PathBuf,
    process::{ChildStderr, ChildStdout, Command},
    sync::Arc,
    thread,
    time::Duration,
};

use ffp2p_net::to_node_name;
use parking_lot::Mutex;
use serde::Serialize;

use super::{Host, PageError, fetches::note_fetch};
use crate::{
    app::{
        child_process::{self, ChildProcess, GO, SECRET_VARIABLE},
        dashboard::Logged,
    },
    events::{Event, EventSink as _, progress::JobProgress},
    project::{Examples, Project, TrainingJob},
};

/// The time that the process has to save its work. Checkpoints and features survive the kill that follows.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(4);
/// The time that a node has to say goodbye.
const GOODBYE_TIMEOUT: Duration = Duration::from_secs(1);
/// The part of a process's standard error that is kept.
const MAX_COMPLAINT_BYTES: u64 = 64 << 10;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "phase", content = "reason", rename_all = "kebab-case")]
pub(super) enum Phase {
    Training,
    /// The model is saved, and the page answers with it.
    Serving,
    Failed(String),
}

/// Who can reach a training.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Audience {
    Nobody,
    /// The machine's room, or that of the environment's secret.
    Room,
    /// Those who have an invitation's code, or the project's own secret.
    Secret(String),
}

/// What a process says of itself once it has read the data.
#[derive(Clone, Debug)]
pub(super) struct Announced {
    pub(super) peer: String,
    pub(super) run: String,
    pub(super) listen: Vec<String>,
}

#[derive(Debug)]
struct Status {
    phase: Phase,
    is_running: bool,
    node: Option<Announced>,
    /// Why the process ended after the model was saved.
    complaint: Option<String>,
}

#[derive(Debug)]
pub(super) struct Training {
    job: TrainingJob,
    project_id: String,
    audience: Audience,
    /// Whether the process takes no work until [`Training::release`].
    is_held: bool,
    child: ChildProcess,
    status: Arc<Mutex<Status>>,
}

/// The last line of a standard error, which has the reason for a failure.
pub(super) fn last_line(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes);
    text.lines().last().unwrap_or("it was ended from outside; try again").to_owned()
}

/// The name under which other machines find a project's run.
pub(super) fn run_name(project: &Project) -> String {
    to_node_name(project.name())
}

fn command(job: &TrainingJob, audience: &Audience) -> io::Result<Command> {
    if *audience == Audience::Nobody {
        return child_process::command(&["open", &format!("--train={}", job.project().name())]);
    }
    let mut command = child_process::command(&["join", "--new", "--json", "--leave-on-eof"])?;
    command.arg(format!("--name={}", run_name(job.project())));
    command.arg("--store").arg(job.store()).args(job.given().to_flags());
    command.args(job.time().map(|time| format!("--time={}s", time.as_secs())));
    if !job.is_finished() {
        command.arg("--out").arg(job.out());
    }
    if let Audience::Secret(secret) = audience {
        command.env(SECRET_VARIABLE, secret);
    } else {
        job.unlock();
    }
    Ok(command)
}

pub(super) fn complaint(stderr: ChildStderr) -> String {
    let mut stderr = stderr.take(MAX_COMPLAINT_BYTES);
    let mut kept = Vec::new();
    // A broken pipe only shortens the message.
    let _ = stderr.read_to_end(&mut kept).and_then(|_| io::copy(stderr.get_mut(), &mut io::sink()));
    last_line(&kept)
}

/// Reads the events to their end, and returns whether the training got that far. A run that is only served has no `log`.
fn follow(
    stdout: ChildStdout,
    mut job: TrainingJob,
    mut log: Option<Logged>,
    status: &Arc<Mutex<Status>>,
) -> bool {
    let mut saved = None;
    let mut progress = None;
    for line in BufReader::new(stdout).lines().map_while(Result::ok) {
        note_fetch(job.project(), &line);
        let Ok(event) = serde_json::from_str::<Event>(&line) else { continue };
        if let Event::Ready { peer, run, listen, .. } = event.clone() {
            status.lock().node = Some(Announced { peer, run, listen });
        }
        if let Event::Saved { file, .. } = &event {
            saved = Some(PathBuf::from(file));
        }
        if let Some(log) = &mut log {
            log.on_event(&event);
        }
        if let Event::Stage(latest) = event {
            progress = Some(latest);
        }

        let Some(log) = log.take_if(|_| matches!(event, Event::Done { .. })) else { continue };
        if let Err(error) = job.finish(saved.as_deref()) {
            status.lock().phase = Phase::Failed(error.to_string());
            continue;
        }
        let project = job.project().clone();
        let status = Arc::clone(status);
        thread::spawn(move || {
            // The photos may be changed as soon as the phase does. The page asks again, and shows any error.
            drop(
                project.review_with_progress(&mut JobProgress::for_review(Box::new(log), progress)),
            );
            status.lock().phase = Phase::Serving;
        });
    }
    log.is_none()
}

fn cannot_start(error: io::Error) -> PageError {
    PageError::Failed(format!("cannot start the training: {error}"))
}

impl Training {
    pub(super) fn start(
        job: TrainingJob,
        audience: Audience,
        is_held: bool,
        host: &Host,
    ) -> Result<Self, PageError> {
        let project = job.project();
        let mut log = None;
        if !job.is_finished() {
            let opened = Logged::appending(&project.log_path())
                .map_err(|error| PageError::Usage(error.to_string()))?;
            log.insert(opened).on_run_name(&run_name(project));
        }

        let mut command = command(&job, &audience).map_err(cannot_start)?;
        command.args(&host.flags).args(is_held.then_some("--hold"));

        let phase = if log.is_some() { Phase::Training } else { Phase::Serving };
        let status = Status { phase, is_running: true, node: None, complaint: None };
        let status = Arc::new(Mutex::new(status));
        let shared = Arc::clone(&status);
        let followed = job.clone();
        let child = ChildProcess::start(command, complaint, move |stdout, complaints| {
            let is_done = follow(stdout, followed, log, &shared);
            let complaint = complaints.join().unwrap_or_default();
            let mut status = shared.lock();
            status.is_running = false;
            if is_done {
                status.complaint = Some(complaint);
            } else {
                status.phase = Phase::Failed(complaint);
            }
        })
        .map_err(cannot_start)?;
        Ok(Self { project_id: project.id(), job, audience, is_held, child, status })
    }

    pub(super) fn project(&self) -> &Project {
        self.job.project()
    }

    pub(super) fn project_id(&self) -> &str {
        &self.project_id
    }

    pub(super) fn examples(&self) -> &Examples {
        self.job.examples()
    }

    pub(super) fn audience(&self) -> &Audience {
        &self.audience
    }

    pub(super) fn phase(&self) -> Phase {
        self.status.lock().phase.clone()
    }

    pub(super) fn is_shared(&self) -> bool {
        self.audience != Audience::Nobody && self.status.lock().is_running
    }

    pub(super) fn is_listening(&self) -> bool {
        self.status.lock().node.is_some()
    }

    /// What the node has announced; `None` unless it is shared and has read its data.
    pub(super) fn announced(&self) -> Option<Announced> {
        if self.is_shared() { self.status.lock().node.clone() } else { None }
    }

    pub(super) fn job(&self) -> &TrainingJob {
        &self.job
    }

    pub(super) fn is_held(&self) -> bool {
        self.is_held
    }

    pub(super) fn release(&mut self) {
        if self.is_held {
            self.child.send_line(GO);
        }
        self.is_held = false;
    }

    /// Why a node that had a finished run to serve has ended. Only the first call gets the reason.
    pub(super) fn take_failure_to_serve(&self) -> Option<String> {
        let complaint = self.status.lock().complaint.take();
        if self.audience == Audience::Nobody { None } else { complaint }
    }
}

impl Drop for Training {
    fn drop(&mut self) {
        let patience = match self.audience {
            Audience::Nobody => LEAVE_TIMEOUT,
            Audience::Room | Audience::Secret(_) if self.is_listening() => GOODBYE_TIMEOUT,
            Audience::Room | Audience::Secret(_) => Duration::ZERO,
        };
        self.child.stop(patience);
        // Its last events may still be on their way, and may bring a model.
        self.child.wait_for_output(LEAVE_TIMEOUT);
    }
}

//! The `ffp2p join` process that trains a project. Its events go to the project's log, where the page reads them.
//!
//! Rule: the process leaves when its standard input closes, so it never outlives the page for long.

use std::{
    fs,
    io::{self, BufRead as _, BufReader, Read as _},
    process::{Child, Command, Stdio},
    sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc},
    thread,
    time::Duration,
};

use ffp2p_net::to_node_name;
use serde::Serialize;

use crate::{
    cli::NetworkArgs,
    commands::shared::{
        error::CommandError, network::access::SECRET_VARIABLE, storage::run_summary::SummaryWriter,
    },
    dashboard::Logged,
    events::{Event, EventSink as _},
    project::Project,
    store::StateDir,
};

/// The time to hand over its work. Checkpoints and features survive the kill that follows.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(4);
/// The part of its standard error that is kept.
const MAX_COMPLAINT_BYTES: u64 = 64 << 10;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "phase", content = "reason", rename_all = "kebab-case")]
pub(super) enum Phase {
    Training,
    /// The model is saved, and the node stays for other machines.
    Serving,
    Failed(String),
}

#[derive(Debug)]
pub(super) struct Training {
    project: String,
    child: Child,
    phase: Arc<Mutex<Phase>>,
    /// Disconnected when the process has ended.
    ended: mpsc::Receiver<()>,
}

pub(super) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// This program with these arguments.
pub(super) fn ffp2p(args: &[&str]) -> io::Result<Command> {
    let mut command = crate::commands::shared::own_program::command()?;
    command.args(args);
    Ok(command)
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

impl Training {
    pub(super) fn start(
        project: &Project,
        afresh: bool,
        network: &NetworkArgs,
    ) -> Result<Self, CommandError> {
        let failed =
            |error: io::Error| CommandError::Failed(format!("cannot start the training: {error}"));
        // There may be none.
        let _ = fs::remove_file(project.log_path());
        let log = Logged::to_file(Box::new(|_: &Event| ()), &project.log_path())?;
        let mut log = SummaryWriter::new(Box::new(log), StateDir::of_user()?);
        log.on_run_name(&run_name(project));
        let mut command = ffp2p(&["join", "--new", "--json", "--leave-on-eof"]).map_err(failed)?;
        command.arg(format!("--name={}", run_name(project))).arg("--out").arg(project.model_path());
        command.args(project.given(afresh).to_flags()).args(network.to_flags());
        command.env(SECRET_VARIABLE, project.secret().unwrap_or_default());
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(failed)?;
        let (stdout, stderr) = child
            .stdout
            .take()
            .zip(child.stderr.take())
            .ok_or_else(|| failed(io::ErrorKind::BrokenPipe.into()))?;
        let complaints = thread::spawn(move || {
            let (mut stderr, mut kept) = (stderr.take(MAX_COMPLAINT_BYTES), Vec::new());
            // A broken pipe only shortens the message.
            let _ = stderr
                .read_to_end(&mut kept)
                .and_then(|_| io::copy(stderr.get_mut(), &mut io::sink()));
            last_line(&kept)
        });
        let (phase, (end, ended)) = (Arc::new(Mutex::new(Phase::Training)), mpsc::sync_channel(0));
        let shared = Arc::clone(&phase);
        thread::spawn(move || {
            let lines = BufReader::new(stdout).lines().map_while(Result::ok);
            let mut events = lines.filter_map(|line| serde_json::from_str::<Event>(&line).ok());
            let is_done = events.any(|event| {
                log.on_event(&event);
                matches!(event, Event::Done { .. })
            });
            *locked(&shared) = if is_done {
                Phase::Serving
            } else {
                Phase::Failed(complaints.join().unwrap_or_default())
            };
            events.for_each(drop);
            drop(end);
        });
        Ok(Self { project: project.name().to_owned(), child, phase, ended })
    }

    pub(super) fn project(&self) -> &str {
        &self.project
    }

    pub(super) fn phase(&self) -> Phase {
        locked(&self.phase).clone()
    }
}

impl Drop for Training {
    fn drop(&mut self) {
        drop(self.child.stdin.take());
        // Each step fails if the process has ended already.
        let _ = self.ended.recv_timeout(LEAVE_TIMEOUT);
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

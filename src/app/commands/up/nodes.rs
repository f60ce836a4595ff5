//! The child processes of `up`. Their output goes into one bounded queue.

use std::{
    io::{BufRead as _, BufReader, Read},
    path::{Path, PathBuf},
    process::{Command, ExitStatus},
};

use tokio::sync::mpsc;

use crate::{
    app::{
        child_process::{self, ChildProcess, SECRET_VARIABLE},
        cli::{NetworkArgs, NodeArgs},
        commands::{
            join::HAS_SIBLINGS,
            shared::{error::CommandError, event_sinks::PREPARED_VARIABLE},
        },
    },
    events::{Event, Note, progress::Prepared},
    store::kept::opening::NONE,
    system::naming::{host_name, numbered},
};

const QUEUE_CAPACITY: usize = 1024;

pub(super) enum Output {
    /// An event of the node with this number.
    Event(usize, Box<Event>),
    Note(Note),
    /// A line of a node's standard error.
    Line(String),
    /// The last item of the node with this number.
    Ended(usize),
}

/// The arguments that all nodes share.
pub(super) struct Launch<'a> {
    pub(super) args: &'a NodeArgs,
    /// The flags that give the spec.
    pub(super) spec: Vec<String>,
    pub(super) room: &'a ffp2p_net::Room,
    pub(super) prepared: Prepared,
}

pub(super) struct Nodes {
    children: Vec<ChildProcess>,
    output: mpsc::Receiver<Output>,
}

impl Nodes {
    pub(super) fn start(launch: &Launch<'_>, count: usize) -> Result<Self, CommandError> {
        let (sender, output) = mpsc::channel(QUEUE_CAPACITY);
        let mut children = Vec::new();
        for number in 0..count {
            let lines = sender.clone();
            let events = sender.clone();
            let child = ChildProcess::start(
                command(launch, number)?,
                move |stderr| forward(stderr, &lines, |line| Some(Output::Line(line))),
                move |stdout, errors| {
                    forward(stdout, &events, |line| parse_event(number, &line));
                    if errors.join().is_ok() {
                        // Fails only during shutdown.
                        let _ = events.blocking_send(Output::Ended(number));
                    }
                },
            );
            children.push(child.map_err(cannot_start)?);
        }
        Ok(Self { children, output })
    }

    /// The next output of any node. `None` before all nodes have ended means that a reader has panicked.
    pub(super) async fn next(&mut self) -> Option<Output> {
        self.output.recv().await
    }

    pub(super) fn leave(&mut self) {
        for node in &mut self.children {
            node.ask_to_leave();
        }
    }

    pub(super) fn pause(&mut self, paused: bool) {
        for node in &mut self.children {
            node.pause(paused);
        }
    }

    pub(super) fn kill(&mut self) {
        for node in &mut self.children {
            node.kill();
        }
    }

    /// Waits for a node to exit. Returns its status if it failed.
    pub(super) fn end(&mut self, number: usize) -> Option<ExitStatus> {
        self.children[number].wait().filter(|status| !status.success())
    }
}

fn parse_event(number: usize, line: &str) -> Option<Output> {
    let event = serde_json::from_str(line).ok()?;
    if matches!(event, Event::Note { .. }) {
        // The event has no room for the headlines.
        return serde_json::from_str(line).ok().map(Output::Note);
    }
    Some(Output::Event(number, Box::new(event)))
}

fn cannot_start(error: std::io::Error) -> CommandError {
    CommandError::Failed(format!("cannot start a node: {error}"))
}

/// The `--store` of the node with this number.
pub(super) fn store_of(args: &NodeArgs, number: usize) -> Option<PathBuf> {
    let dir = args.store.as_ref()?;
    Some(if dir == Path::new(NONE) { dir.clone() } else { dir.join(format!("node-{number}")) })
}

fn command(launch: &Launch<'_>, number: usize) -> Result<Command, CommandError> {
    let Launch { args, spec, room, prepared } = launch;
    let mut command = child_process::command(&["join"]).map_err(cannot_start)?;
    command.args(["--new", "--json", "--exit-when-done", "--leave-on-eof"]);
    command.env(HAS_SIBLINGS, "1");
    command.env(PREPARED_VARIABLE, prepared.permille().to_string());
    // Nodes cannot prompt, and must not download what the user has declined.
    command.env("HF_HUB_OFFLINE", "1");

    if let Some(name) = &args.name {
        command.arg("--name").arg(name);
    }
    command.args(spec);
    command.args(args.keep.to_flags());
    if args.nice {
        command.arg("--nice");
    }
    command.arg("--threads").arg(args.threads.unwrap_or(1).to_string());
    let name = args.node_name.clone().unwrap_or_else(host_name);
    command.arg("--node-name").arg(numbered(&name, number));

    command.args(NetworkArgs { listen: Vec::new(), ..args.network.clone() }.to_flags());
    for mut at in args.network.listen()? {
        if number > 0 {
            // One port serves one node.
            at.set_port(0);
        }
        command.arg("--listen").arg(at.to_string());
    }
    // Other users can read a command line.
    if room.is_given() || !room.is_remembered() {
        command.env(SECRET_VARIABLE, room.code()?);
    }

    if let Some(store) = store_of(args, number) {
        command.arg("--store").arg(store);
    }
    if let Some(out) = &args.output.out {
        command.arg("--out").arg(out);
    }
    Ok(command)
}

/// Parses each line and queues it, until the stream or the queue closes.
fn forward(
    stream: impl Read,
    queue: &mpsc::Sender<Output>,
    parse: impl Fn(String) -> Option<Output>,
) {
    for output in BufReader::new(stream).lines().map_while(Result::ok).filter_map(parse) {
        if queue.blocking_send(output).is_err() {
            return;
        }
    }
}

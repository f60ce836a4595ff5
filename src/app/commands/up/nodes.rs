//! The child processes of `up`. Their output goes into one bounded queue.

use std::{
    path::Path,
    process::{ExitStatus, Stdio},
};

use tokio::{
    io::{AsyncBufReadExt, AsyncRead, AsyncWriteExt as _, BufReader},
    process::{Child, Command},
    sync::mpsc,
    task::JoinSet,
};

use crate::{
    app::{
        cli::{NetworkArgs, NodeArgs},
        commands::{
            join::{HAS_SIBLINGS, SIBLING},
            shared::error::CommandError,
        },
        own_program::{self, SECRET_VARIABLE},
    },
    events::Event,
    store::kept::opening::NONE,
    system::naming::{host_name, numbered},
};

const QUEUE_CAPACITY: usize = 1024;

pub(super) enum Output {
    Event(Box<Event>),
    /// A line of its standard error.
    Line(String),
    /// The last item of the node with this number.
    Ended(usize),
}

/// The arguments that all nodes share.
pub(super) struct Launch<'a> {
    pub(super) args: &'a NodeArgs,
    /// The flags that give the spec.
    pub(super) spec: Vec<String>,
    pub(super) secret: Option<String>,
}

pub(super) struct Nodes {
    children: Vec<Child>,
    output: mpsc::Receiver<Output>,
    readers: JoinSet<()>,
}

impl Nodes {
    pub(super) fn start(launch: &Launch<'_>, count: usize) -> Result<Self, CommandError> {
        let (sender, output) = mpsc::channel(QUEUE_CAPACITY);
        let mut nodes = Self { children: Vec::new(), output, readers: JoinSet::new() };
        for number in 0..count {
            let mut child = command(launch, number)?.spawn().map_err(cannot_start)?;
            let (stdout, stderr) = (child.stdout.take(), child.stderr.take());
            nodes.children.push(child);
            let sender = sender.clone();
            nodes.readers.spawn(async move {
                let event = |line: String| Some(Output::Event(serde_json::from_str(&line).ok()?));
                let (events, lines) = (
                    read(stdout, &sender, event),
                    read(stderr, &sender, |line| Some(Output::Line(line))),
                );
                tokio::join!(events, lines);
                // Fails only during shutdown.
                let _ = sender.send(Output::Ended(number)).await;
            });
        }
        Ok(nodes)
    }

    pub(super) async fn next(&mut self) -> Option<Output> {
        loop {
            let output = self.output.recv().await?;
            if let Output::Line(line) = &output
                && line.starts_with(SIBLING)
            {
                self.introduce(line).await;
            } else {
                return Some(output);
            }
        }
    }

    /// Passes a node's key on to all nodes, so that they need not verify it.
    async fn introduce(&mut self, line: &str) {
        let line = format!("{}\n", line.trim_end());
        for input in self.children.iter_mut().filter_map(|node| node.stdin.as_mut()) {
            // All lines together fit into a pipe. A node may have exited already.
            let _ = input.write_all(line.as_bytes()).await;
        }
    }

    /// Asks all nodes to leave: they do when their standard input closes.
    pub(super) fn leave(&mut self) {
        self.children.iter_mut().for_each(|node| drop(node.stdin.take()));
    }

    /// Pauses or resumes all nodes.
    pub(super) fn pause(&self, paused: bool) {
        #[cfg(unix)]
        {
            use rustix::process::{Pid, Signal, kill_process};
            let signal = if paused { Signal::USR1 } else { Signal::USR2 };
            let ids = self.children.iter().filter_map(Child::id);
            let ids = ids.filter_map(|id| Pid::from_raw(i32::try_from(id).ok()?));
            // A node may have exited already.
            ids.for_each(|id| _ = kill_process(id, signal));
        }
        // There only `ffp2p pause` pauses, and each node notices that by itself.
        #[cfg(not(unix))]
        let _ = paused;
    }

    pub(super) fn kill(&mut self) {
        // A node may have exited already.
        self.children.iter_mut().for_each(|node| drop(node.start_kill()));
    }

    /// Waits for a node to exit. Returns its status if it failed.
    pub(super) async fn end(&mut self, number: usize) -> Option<ExitStatus> {
        self.children[number].wait().await.ok().filter(|status| !status.success())
    }

    /// Joins the reader tasks, once all nodes have exited.
    ///
    /// # Errors
    /// If one of them panicked.
    pub(super) async fn close(mut self) -> Result<(), CommandError> {
        while let Some(ended) = self.readers.join_next().await {
            ended.map_err(|error| {
                CommandError::Failed(format!("the output of a node was not read: {error}"))
            })?;
        }
        Ok(())
    }
}

fn cannot_start(error: std::io::Error) -> CommandError {
    CommandError::Failed(format!("cannot start a node: {error}"))
}

fn command(launch: &Launch<'_>, number: usize) -> Result<Command, CommandError> {
    let Launch { args, spec, secret } = launch;
    let mut command = Command::from(own_program::command().map_err(cannot_start)?);
    command.args(["join", "--new", "--json", "--exit-when-done", "--leave-on-eof"]);
    command.env(HAS_SIBLINGS, "1");
    command.args(args.name.iter().flat_map(|name| ["--name", name]));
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
    command.envs(secret.iter().map(|secret| (SECRET_VARIABLE, secret)));
    let store = args.store.as_ref().map(|dir| match dir == Path::new(NONE) {
        true => dir.clone(),
        false => dir.join(format!("node-{number}")),
    });
    for (flag, path) in [("--store", &store), ("--out", &args.output.out)] {
        command.args(path.iter().flat_map(|path| [Path::new(flag), path]));
    }
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    Ok(command)
}

/// Parses each line with `item` and queues it, until the stream or the queue closes.
async fn read(
    stream: Option<impl AsyncRead + Unpin>,
    sender: &mpsc::Sender<Output>,
    item: impl Fn(String) -> Option<Output>,
) {
    let Some(stream) = stream else { return };
    let mut lines = BufReader::new(stream).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        let Some(item) = item(line) else { continue };
        if sender.send(item).await.is_err() {
            return;
        }
    }
}

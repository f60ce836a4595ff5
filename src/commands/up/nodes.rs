//! The nodes of `up`: child processes, and what they print.
//!
//! Rule: a node is an ordinary `ffp2p join`; what it prints goes into one bounded queue, its end last.

use std::{
    path::Path,
    process::{ExitStatus, Stdio},
};

use tokio::{
    io::{AsyncBufReadExt, AsyncRead, BufReader},
    process::{Child, Command},
    sync::mpsc,
    task::JoinSet,
};

use crate::{
    cli::NodeArgs,
    commands::{
        door::VARIABLE,
        error::CommandError,
        keeping::NOTHING,
        naming::{host_name, numbered},
    },
    events::Event,
};

/// Lines of the nodes that wait to be shown.
const LINES: usize = 1024;

/// An item of a node's output.
pub(super) enum Said {
    Event(Box<Event>),
    /// A line of its standard error.
    Line(String),
    /// The node of this number prints no more.
    Ended(usize),
}

/// What every node is told.
pub(super) struct Words<'a> {
    pub(super) args: &'a NodeArgs,
    /// The flags that give the spec.
    pub(super) spec: Vec<String>,
    /// The secret of the run.
    pub(super) secret: Option<String>,
}

/// Running nodes, and the tasks that read what they print.
pub(super) struct Nodes {
    children: Vec<Child>,
    said: mpsc::Receiver<Said>,
    readers: JoinSet<()>,
}

impl Nodes {
    /// Starts `count` nodes.
    pub(super) fn start(words: &Words<'_>, count: usize) -> Result<Self, CommandError> {
        let (say, said) = mpsc::channel(LINES);
        let mut nodes = Self { children: Vec::new(), said, readers: JoinSet::new() };
        for number in 0..count {
            let mut child = command(words, number)?.spawn().map_err(cannot_start)?;
            let (stdout, stderr) = (child.stdout.take(), child.stderr.take());
            nodes.children.push(child);
            let say = say.clone();
            nodes.readers.spawn(async move {
                let event = |line: String| Some(Said::Event(serde_json::from_str(&line).ok()?));
                let (events, lines) =
                    (read(stdout, &say, event), read(stderr, &say, |line| Some(Said::Line(line))));
                tokio::join!(events, lines);
                // The reader of the queue is gone only when the program is.
                let _ = say.send(Said::Ended(number)).await;
            });
        }
        Ok(nodes)
    }

    /// Waits for what a node prints.
    pub(super) async fn next(&mut self) -> Option<Said> {
        self.said.recv().await
    }

    /// Asks all nodes to leave: they do when their standard input closes.
    pub(super) fn leave(&mut self) {
        self.children.iter_mut().for_each(|node| drop(node.stdin.take()));
    }

    /// Has all nodes pause, or go on.
    pub(super) fn pause(&self, paused: bool) {
        #[cfg(unix)]
        {
            use rustix::process::{Pid, Signal, kill_process};
            let signal = if paused { Signal::USR1 } else { Signal::USR2 };
            let ids = self.children.iter().filter_map(Child::id);
            let ids = ids.filter_map(|id| Pid::from_raw(i32::try_from(id).ok()?));
            // One may have ended by itself meanwhile.
            ids.for_each(|id| _ = kill_process(id, signal));
        }
        #[cfg(not(unix))]
        let _ = paused;
    }

    /// Kills all nodes.
    pub(super) fn kill(&mut self) {
        // One may have ended by itself meanwhile.
        self.children.iter_mut().for_each(|node| drop(node.start_kill()));
    }

    /// Waits for the end of a node. Returns how it ended, unless that is well.
    pub(super) async fn end(&mut self, number: usize) -> Option<ExitStatus> {
        self.children[number].wait().await.ok().filter(|status| !status.success())
    }

    /// Waits for the end of the tasks, once all nodes have ended.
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

/// The command line of a node.
fn command(words: &Words<'_>, number: usize) -> Result<Command, CommandError> {
    let Words { args, spec, secret } = words;
    let program = std::env::current_exe().map_err(cannot_start)?;
    let mut command = Command::new(program);
    command.args(["join", "--new", "--json", "--exit-when-done", "--leave-on-eof"]);
    command.args(args.name.iter().flat_map(|name| ["--name", name]));
    command.args(spec);
    command.args(args.keep.to_flags());
    if args.nice {
        command.arg("--nice");
    }
    command.arg("--threads").arg(args.threads.unwrap_or(1).to_string());
    let name = args.node_name.clone().unwrap_or_else(host_name);
    command.arg("--node-name").arg(numbered(&name, number));
    command.arg("--swarm").arg(&args.network.swarm);
    for peer in &args.network.peer {
        command.arg("--peer").arg(peer);
    }
    for mut at in args.network.listen()? {
        if number > 0 {
            // One port serves one node.
            at.set_port(0);
        }
        command.arg("--listen").arg(at.to_string());
    }
    if args.network.no_mdns {
        command.arg("--no-mdns");
    }
    command.envs(secret.iter().map(|secret| (VARIABLE, secret)));
    let store = args.store.as_ref().map(|dir| match dir == Path::new(NOTHING) {
        true => dir.clone(),
        false => dir.join(format!("node-{number}")),
    });
    for (flag, path) in [
        ("--rendezvous", &args.network.rendezvous),
        ("--allow", &args.network.allow),
        ("--store", &store),
        ("--out", &args.output.out),
    ] {
        command.args(path.iter().flat_map(|path| [Path::new(flag), path]));
    }
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    Ok(command)
}

/// Reads the lines of a stream, each of which `item` makes an item, until it ends or nobody listens.
async fn read(
    stream: Option<impl AsyncRead + Unpin>,
    say: &mpsc::Sender<Said>,
    item: impl Fn(String) -> Option<Said>,
) {
    let Some(stream) = stream else { return };
    let mut lines = BufReader::new(stream).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        let Some(item) = item(line) else { continue };
        if say.send(item).await.is_err() {
            return;
        }
    }
}

//! Real nodes for tests: processes of the binary, read event by event.
//!
//! Rule: no test sleeps. It waits for an event, and the only clock is a bound after which a test
//! fails and prints what the processes said.

pub(crate) mod chance;
pub(crate) mod cluster;
pub(crate) mod inside;
pub(crate) mod lan;
pub(crate) mod limit;
pub(crate) mod machines;
pub(crate) mod mathematics;
pub(crate) mod process;
#[cfg(target_os = "linux")]
pub(crate) mod screen;

use std::{
    collections::VecDeque,
    io::{BufRead, BufReader},
    path::Path,
    process::{Child, Command, Stdio},
    sync::mpsc::{Receiver, channel},
    time::Duration,
};

use limit::Limit;
use serde_json::Value;

/// After this long without the awaited event a test fails.
const BOUND: Duration = Duration::from_secs(120);

/// Lines kept for the report of a failure.
const KEPT: usize = 40;

/// The secret that puts the machines of a test into one room.
pub(crate) const SECRET: &str = "the room of the tests";

/// Nothing is kept here.
const NO_HOME: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/nothing");

/// The binary with these arguments. It stores nothing unless the test names a store.
pub(crate) fn ffp2p(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ffp2p"));
    command
        .args(args)
        .stdin(Stdio::null())
        .env("XDG_STATE_HOME", NO_HOME)
        .env("FFP2P_SECRET", SECRET)
        .env("HF_HUB_OFFLINE", "1");
    let keeps = args.first().is_some_and(|first| ["join", "train", "up"].contains(first));
    if keeps && !args.iter().any(|arg| arg.starts_with("--store")) {
        command.arg("--store=none");
    }
    command
}

/// The binary as a user has it, with `home` for the user's state directory.
pub(crate) fn at_home(home: &Path, args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ffp2p"));
    command.args(args).stdin(Stdio::null()).env("XDG_STATE_HOME", home).env("HF_HUB_OFFLINE", "1");
    command.env("FFP2P_SECRET", SECRET);
    command
}

/// What a program that has ended left behind.
#[derive(Debug)]
pub(crate) struct Outcome {
    /// The exit code; -1 after a signal.
    pub(crate) code: i32,
    /// Standard output.
    pub(crate) out: String,
    /// Standard error.
    pub(crate) err: String,
}

/// Runs the program to the end.
pub(crate) fn run(args: &[&str]) -> Outcome {
    said(ffp2p(args))
}

/// Runs a command to the end, as [`run`].
pub(crate) fn said(mut command: Command) -> Outcome {
    let output = process::output(&mut command);
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
    Outcome {
        code: output.status.code().unwrap_or(-1),
        out: text(output.stdout),
        err: text(output.stderr),
    }
}

/// Runs a command that must succeed, and returns the model's hash from the last `done` event.
pub(crate) fn model_of(args: &[&str]) -> String {
    let Outcome { code, out, err } = run(args);
    assert_eq!(code, 0, "{args:?}\n{out}\n{err}");
    assert!(!err.contains("ERROR"), "an error was logged by {args:?}:\n{err}");
    let mut done = out.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let done = done.rfind(|event| event["event"] == "done");
    done.unwrap_or_else(|| panic!("no done event from {args:?}:\n{out}"))["model"]
        .as_str()
        .unwrap()
        .to_owned()
}

/// The lines of JSON output.
pub(crate) fn events(out: &str) -> Vec<Value> {
    out.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// Matches a note with this text.
pub(crate) fn says(text: &str) -> impl Fn(&Value) -> bool {
    move |event| event["message"].as_str().is_some_and(|message| message.contains(text))
}

/// A PNG file with `width` pixels in a row.
pub(crate) fn grey_png(width: u32, pixels: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut encoder = png::Encoder::new(&mut bytes, width, pixels.len() as u32 / width);
    encoder.set_color(png::ColorType::Grayscale);
    encoder.write_header().unwrap().write_image_data(pixels).unwrap();
    bytes
}

/// A running node.
pub(crate) struct Node {
    pub(crate) child: Child,
    lines: Receiver<String>,
    seen: VecDeque<String>,
}

impl Node {
    /// Starts `ffp2p join --json` with these arguments more.
    pub(crate) fn join(args: &[&str]) -> Self {
        Self::start(ffp2p(&[&["join", "--json"], args].concat()))
    }

    /// The same as host `number` of a LAN.
    pub(crate) fn join_in(lan: &lan::Lan, number: usize, args: &[&str]) -> Self {
        Self::start(lan.command(number, &ffp2p(&[&["join", "--json"], args].concat())))
    }

    /// Starts a command that ends in the binary and prints its events.
    pub(crate) fn start(mut command: Command) -> Self {
        command.stdout(Stdio::piped()).stderr(Stdio::inherit());
        let mut child = process::spawn(&mut command);
        let out = child.stdout.take().unwrap();
        // A node stalls if nobody reads its output, so it must never wait for this queue.
        #[expect(clippy::disallowed_methods, reason = "the test's time limit bounds it")]
        let (say, lines) = channel();
        std::thread::spawn(move || {
            for line in BufReader::new(out).lines().map_while(Result::ok) {
                if say.send(line).is_err() {
                    return;
                }
            }
        });
        Self { child, lines, seen: VecDeque::new() }
    }

    /// Starts a node that is paused before its first step, so that a short run cannot end before a helper has come.
    pub(crate) fn start_paused(mut command: Command) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let pipe = folder.path().join("spec");
        assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
        command.arg("--spec").arg(&pipe);
        let node = Self::start(command);

        // The signal comes while the node reads its empty spec file.
        let mut pause = Command::new("sh");
        pause.args(["-c", "kill -USR1 $0 >\"$1\"", &node.child.id().to_string()]).arg(&pipe);
        assert_eq!(said(pause).code, 0);
        node
    }

    /// Waits for a matching event, and discards earlier ones.
    pub(crate) fn wait_for(&mut self, what: &str, mut is_it: impl FnMut(&Value) -> bool) -> Value {
        let mut limit = Limit::new(BOUND);
        loop {
            let Ok(line) = limit.receive(&self.lines) else {
                let state = self.child.try_wait();
                panic!("no {what} from {:?} ({state:?}); last:\n{:#?}", self.child.id(), self.seen);
            };
            let event: Value = serde_json::from_str(&line).unwrap();
            self.seen.push_back(line);
            if self.seen.len() > KEPT {
                self.seen.pop_front();
            }
            if is_it(&event) {
                return event;
            }
        }
    }

    /// Waits for an event of this name.
    pub(crate) fn wait(&mut self, name: &str) -> Value {
        self.wait_for(name, |event| event["event"] == name)
    }

    /// Each stage gets the time limit of a wait, which all together could exceed on a busy machine.
    pub(crate) fn wait_across_stages(&mut self, is_it: impl Fn(&Value) -> bool) -> Value {
        let mut last = Value::Null;
        while !is_it(&last) {
            let is_new_stage =
                |event: &Value| event["event"] == "stage" && event["stage"] != last["stage"];
            last = self.wait_for("next stage", |event| is_it(event) || is_new_stage(event));
        }
        last
    }

    /// Sends a signal, as `kill` does.
    pub(crate) fn signal(&self, signal: &str) {
        let pid = self.child.id().to_string();
        assert!(Command::new("kill").args([signal, &pid]).status().unwrap().success());
    }

    /// Waits for the end; the exit code.
    pub(crate) fn end(mut self) -> i32 {
        let Self { child, lines, seen } = &mut self;
        let status = process::wait(child, || {
            seen.extend(lines.try_iter());
            seen.drain(..seen.len().saturating_sub(KEPT));
        });
        let status = status.unwrap_or_else(|| panic!("no end of {}; last:\n{seen:#?}", child.id()));
        status.code().unwrap_or(-1)
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // A test that failed must not leave its nodes behind.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

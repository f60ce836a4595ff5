//! Starts this program again as a child, and supervises it: reads what it writes, and ends it.
//!
//! Rule: a child leaves when its standard input closes, so it never outlives this process for long.

use std::{
    env,
    ffi::OsString,
    io::{self, Write as _},
    path::PathBuf,
    process::{Child, ChildStderr, ChildStdout, Command, ExitStatus, Stdio},
    sync::mpsc,
    thread::{self, JoinHandle},
    time::Duration,
};

pub(crate) use ffp2p_net::SECRET_VARIABLE;

use super::view::MESSAGES_VARIABLE;

/// A child that is killed when this is dropped. Once it has exited, requests to it do nothing.
#[derive(Debug)]
pub(super) struct ChildProcess {
    child: Child,
    /// Disconnected when the child's output has been read to the end.
    output_ended: mpsc::Receiver<()>,
}

impl ChildProcess {
    /// Starts the child, and a thread for each reader. `read_output` can join the thread of `read_errors` for its result.
    pub(super) fn start<E: Send + 'static>(
        mut command: Command,
        read_errors: impl FnOnce(ChildStderr) -> E + Send + 'static,
        read_output: impl FnOnce(ChildStdout, JoinHandle<E>) + Send + 'static,
    ) -> io::Result<Self> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let (end_output, output_ended) = mpsc::sync_channel(0);
        let mut process = Self { child: command.spawn()?, output_ended };
        let stdout = process.child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
        let stderr = process.child.stderr.take().ok_or(io::ErrorKind::BrokenPipe)?;

        let errors = thread::Builder::new().spawn(move || read_errors(stderr))?;
        thread::Builder::new().spawn(move || {
            read_output(stdout, errors);
            drop(end_output);
        })?;
        Ok(process)
    }

    pub(super) fn send_line(&mut self, line: &str) {
        if let Some(input) = &mut self.child.stdin {
            let _ = input.write_all(format!("{line}\n").as_bytes());
        }
    }

    /// Pauses or resumes the child. Without signals only `ffp2p pause` pauses, which a child notices by itself.
    #[cfg_attr(not(unix), expect(unused_variables, reason = "there are no signals"))]
    pub(super) fn pause(&mut self, paused: bool) {
        // The id of a child that has exited may be another process's.
        #[cfg(unix)]
        if matches!(self.child.try_wait(), Ok(None)) {
            use rustix::process::{Pid, Signal, kill_process};
            let signal = if paused { Signal::USR1 } else { Signal::USR2 };
            let _ = kill_process(Pid::from_child(&self.child), signal);
        }
    }

    pub(super) fn ask_to_leave(&mut self) {
        self.child.stdin = None;
    }

    pub(super) fn kill(&mut self) {
        let _ = self.child.kill();
    }

    pub(super) fn wait(&mut self) -> Option<ExitStatus> {
        self.child.wait().ok()
    }

    pub(super) fn wait_for_output(&self, timeout: Duration) {
        let _ = self.output_ended.recv_timeout(timeout);
    }

    /// Asks the child to leave, and kills it if that takes longer than `patience`.
    pub(super) fn stop(&mut self, patience: Duration) {
        self.ask_to_leave();
        self.wait_for_output(patience);
        self.kill();
        self.wait();
    }
}

impl Drop for ChildProcess {
    fn drop(&mut self) {
        self.stop(Duration::ZERO);
    }
}

/// The line on standard input that ends `join --hold`.
pub(crate) const GO: &str = "go";

/// The arguments that the loader took for itself: its options, and last the program.
#[cfg(target_os = "linux")]
fn loader_arguments() -> Vec<OsString> {
    use std::os::unix::ffi::OsStringExt as _;
    let line = std::fs::read("/proc/self/cmdline").unwrap_or_default();
    let words = line.trim_suffix(&[0]).split(|byte| *byte == 0);
    let taken = words.clone().count().saturating_sub(env::args_os().len());
    words.skip(1).take(taken).map(|word| OsString::from_vec(word.to_vec())).collect()
}

#[cfg(not(target_os = "linux"))]
fn loader_arguments() -> Vec<OsString> {
    Vec::new()
}

/// Whether the process was started through the dynamic loader, as `ld.so ffp2p`.
/// Bundles with their own glibc do that. The system then names the loader as the executable.
#[must_use]
pub fn is_started_by_a_loader() -> bool {
    !loader_arguments().is_empty()
}

/// The program's file.
pub(crate) fn program_path() -> io::Result<PathBuf> {
    loader_arguments().pop().map_or_else(env::current_exe, std::fs::canonicalize)
}

/// A command that starts the program with these arguments, the way this process was started.
pub(crate) fn command(args: &[&str]) -> io::Result<Command> {
    let mut command = Command::new(env::current_exe()?);
    // This process reads the child's errors as text.
    command.args(loader_arguments()).args(args).env_remove(MESSAGES_VARIABLE);
    Ok(command)
}

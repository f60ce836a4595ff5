//! Supervises a child `ffp2p`: reads what it writes, and ends it.
//!
//! Rule: a child leaves when its standard input closes, so it never outlives this process for long.

use std::{
    io::{self, Write as _},
    process::{Child, ChildStderr, ChildStdout, Command, ExitStatus, Stdio},
    sync::mpsc,
    thread::{self, JoinHandle},
    time::Duration,
};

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

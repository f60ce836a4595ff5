//! Child processes that hear signals, and that no test waits for without a limit.

use std::{
    fs::File,
    io::{Read as _, Seek as _},
    process::{Child, Command, ExitStatus, Output},
    sync::Once,
    time::Duration,
};

use super::limit::Limit;

/// A process that has not ended after this long is killed.
const BOUND: Duration = Duration::from_secs(300);

/// The standard library cannot wait for a process with a limit, so it is polled.
const POLL: Duration = Duration::from_millis(5);

/// Starts a process that hears SIGINT and SIGHUP, even if the tests run in the background or under `nohup`.
pub(crate) fn spawn(command: &mut Command) -> Child {
    static SIGNALS: Once = Once::new();
    #[cfg(unix)]
    SIGNALS.call_once(catch_ignored_signals);
    command.spawn().unwrap()
}

/// A child inherits that a signal is ignored, but not that it is caught.
#[cfg(unix)]
fn catch_ignored_signals() {
    use tokio::signal::unix::{SignalKind, signal};
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.map_or(0, |mask| u64::from_str_radix(mask.trim(), 16).unwrap());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    for kind in [SignalKind::interrupt(), SignalKind::hangup(), SignalKind::terminate()] {
        if mask >> (kind.as_raw_value() - 1) & 1 == 1 {
            let _inside = runtime.enter();
            // The handler stays for the life of the process.
            drop(signal(kind).unwrap());
        }
    }
    runtime.shutdown_background();
}

/// Waits for the end, and calls `meanwhile` now and then; `None` if the process had to be killed.
pub(crate) fn wait(child: &mut Child, mut meanwhile: impl FnMut()) -> Option<ExitStatus> {
    let mut limit = Limit::new(BOUND);
    while !limit.is_reached() {
        if let Some(status) = child.try_wait().unwrap() {
            return Some(status);
        }
        meanwhile();
        std::thread::park_timeout(POLL);
    }
    child.kill().unwrap();
    child.wait().unwrap();
    None
}

/// As [`Command::output`], with a limit. Files take the output: a grandchild could hold a pipe open.
pub(crate) fn output(command: &mut Command) -> Output {
    let [out, err] = [(); 2].map(|()| tempfile::tempfile().unwrap());
    command.stdout(out.try_clone().unwrap()).stderr(err.try_clone().unwrap());
    let status = wait(&mut spawn(command), || ());
    let [stdout, stderr] = [out, err].map(|mut file: File| {
        let mut bytes = Vec::new();
        file.rewind().and_then(|()| file.read_to_end(&mut bytes)).unwrap();
        bytes
    });
    let Some(status) = status else {
        let [out, err] = [&stdout, &stderr]
            .map(|bytes| String::from_utf8_lossy(&bytes[bytes.len().saturating_sub(4096)..]));
        panic!("no end of {command:?}; last:\n{out}\n{err}");
    };
    Output { status, stdout, stderr }
}

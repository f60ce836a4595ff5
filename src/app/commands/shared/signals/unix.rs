//! The signals of Unix.

use std::{process::Command, task::Poll};

use tokio::signal::unix::{Signal, SignalKind, signal};

use super::Request;

/// The handled signals.
#[derive(Debug)]
pub(super) struct Sources(Vec<(Signal, Request)>);

impl Sources {
    /// Must be called inside a runtime.
    pub(super) fn new() -> std::io::Result<Self> {
        let mask = ignored(&std::fs::read_to_string("/proc/self/status").unwrap_or_default());
        let mut sources = Vec::new();
        for (kind, name, request) in [
            (SignalKind::interrupt(), "INT", Request::Stop),
            (SignalKind::terminate(), "TERM", Request::Stop),
            (SignalKind::hangup(), "HUP", Request::Hangup),
            (SignalKind::user_defined1(), "USR1", Request::Pause),
            (SignalKind::user_defined2(), "USR2", Request::Resume),
        ] {
            let in_mask = mask.map(|mask| mask >> (kind.as_raw_value() - 1) & 1 == 1);
            if !in_mask.unwrap_or_else(|| is_ignored_by_a_child(name)) {
                sources.push((signal(kind)?, request));
            }
        }
        Ok(Self(sources))
    }

    pub(super) async fn next(&mut self) -> Option<Request> {
        std::future::poll_fn(|context| {
            let mut polls = self.0.iter_mut().map(|(signal, request)| {
                signal.poll_recv(context).map(|more| more.map(|()| *request))
            });
            polls.find(Poll::is_ready).unwrap_or(Poll::Pending)
        })
        .await
    }
}

/// By default the signals that pause and resume end a process, and `pkill` sends them to every `ffp2p`.
pub(crate) fn survive_pauses() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build();
    if let Ok(runtime) = runtime {
        let _inside = runtime.enter();
        // A handler stays installed after its listener is dropped.
        drop([SignalKind::user_defined1(), SignalKind::user_defined2()].map(signal));
    }
}

/// The mask of ignored signals in `/proc/self/status`: bit n - 1 is signal n.
fn ignored(status: &str) -> Option<u64> {
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"))?;
    u64::from_str_radix(mask.trim(), 16).ok()
}

/// The fallback without `/proc`: a shell inherits ignored signals and cannot trap them.
fn is_ignored_by_a_child(name: &str) -> bool {
    let script = format!("trap 'exit 7' {name}; kill -s {name} $$; exit 0");
    Command::new("sh").args(["-c", &script]).output().is_ok_and(|output| output.status.success())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignored_signals_are_read_from_the_mask() {
        let status =
            "SigBlk:\t0000000000000000\nSigIgn:\t0000000000001001\nSigCgt:\t0000000000004002\n";
        assert_eq!(ignored(status), Some(0x1001));
        assert_eq!(ignored(""), None);
        assert_eq!(ignored("SigIgn:\tmany"), None);
    }

    #[test]
    fn the_shell_probe_agrees_with_the_mask() {
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        let Some(mask) = ignored(&status) else { return };
        for (number, name) in [(1, "HUP"), (2, "INT"), (15, "TERM")] {
            assert_eq!(is_ignored_by_a_child(name), mask >> (number - 1) & 1 == 1, "{name}");
        }
        let ignoring = Command::new("sh")
            .args([
                "-c",
                "trap '' HUP; exec sh -c \"trap 'exit 7' HUP; kill -s HUP \\$\\$; exit 0\"",
            ])
            .status();
        assert!(ignoring.unwrap().success());
    }
}

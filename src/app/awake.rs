//! Keeps the computer from going to sleep for lack of input. The screen may still turn off.
//!
//! Where the system refuses, nothing is lost: a run goes on after the computer wakes.

use std::{sync::mpsc, thread};

use crate::events::{Event, EventSink, notes::READING_FILES};

/// The computer stays awake until this is dropped, or the process ends.
#[derive(Debug)]
pub(crate) struct Awake {
    _release: mpsc::SyncSender<()>,
}

impl Awake {
    pub(crate) fn new(reason: &'static str) -> Self {
        let (release, released) = mpsc::sync_channel(0);
        // On Windows the request belongs to the thread that made it.
        let holder = thread::Builder::new().spawn(move || {
            // The error says that the sender has gone.
            let wait = || _ = released.recv();
            if let Err(error) = hold(reason, wait) {
                tracing::debug!(%error, "the computer may go to sleep");
            }
        });
        // Without the thread, it may too.
        drop(holder);
        Self { _release: release }
    }
}

#[cfg(any(windows, target_os = "macos"))]
fn hold(reason: &str, wait: impl FnOnce()) -> Result<(), keepawake::Error> {
    let _request =
        keepawake::Builder::default().idle(true).reason(reason).app_name("ffp2p").create()?;
    wait();
    Ok(())
}

/// systemd's own tool spares the build a D-Bus library. `cat` ends with its input, even if this process is killed.
#[cfg(not(any(windows, target_os = "macos")))]
fn hold(reason: &str, wait: impl FnOnce()) -> std::io::Result<()> {
    use std::process::{Command, Stdio};

    let mut inhibitor = Command::new("systemd-inhibit")
        .args(["--what=idle:sleep", "--who=ffp2p", &format!("--why={reason}"), "cat"])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()?;
    let _input = inhibitor.stdin.take();
    // It exits at once where systemd refuses, and must not stay a zombie.
    thread::Builder::new().spawn(move || inhibitor.wait())?;
    wait();
    Ok(())
}

/// Passes events on, and keeps the computer awake from a long reading or the start of a run until its end.
pub(crate) struct AwakeWhileTraining {
    inner: Box<dyn EventSink>,
    awake: Option<Awake>,
}

impl AwakeWhileTraining {
    pub(crate) fn new(inner: Box<dyn EventSink>) -> Self {
        Self { inner, awake: None }
    }
}

impl EventSink for AwakeWhileTraining {
    fn on_event(&mut self, event: &Event) {
        let is_reading =
            matches!(event, Event::Note { message } if message.starts_with(READING_FILES));
        if is_reading || matches!(event, Event::Ready { .. }) {
            self.awake.get_or_insert_with(|| Awake::new("training"));
        } else if matches!(event, Event::Done { .. } | Event::Stopped(_)) {
            self.awake = None;
        }
        self.inner.on_event(event);
    }

    fn on_run_name(&mut self, name: &str) {
        self.inner.on_run_name(name);
    }
}

//! Keeps the computer from going to sleep for lack of input. The screen still locks and turns off.
//!
//! Where the system refuses, nothing is lost: a run goes on after the computer wakes.

use std::{sync::mpsc, thread, time::Duration};

use crate::{env::Env, system::activity::take_is_busy};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A gap in the work of up to this many polls does not let the computer sleep.
const IDLE_POLLS: u32 = 6;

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
            if let Err(error) = hold(reason, || _ = released.recv()) {
                tracing::debug!(%error, "the computer may go to sleep");
            }
        });
        // Without the thread, the computer may sleep.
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

/// The system's own tools spare the build a D-Bus library. Each holds its lock while `cat` runs, which ends with its
/// input, even if this process is killed.
#[cfg(not(any(windows, target_os = "macos")))]
fn hold(reason: &'static str, wait: impl FnOnce()) -> std::io::Result<()> {
    use std::{
        io::{self, PipeReader},
        process::{Command, ExitStatus, Stdio},
    };

    const NO_PASSWORD: &str = "--no-ask-password";

    fn run(program: &str, args: &[&str], input: PipeReader) -> io::Result<ExitStatus> {
        Command::new(program)
            .args(args)
            .stdin(input)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .status()
    }

    let (reader, _writer) = io::pipe()?;
    // A desktop suspends in the name of its user, and systemd lets that pass the user's own lock.
    let desktops = [
        (
            "gnome-session-inhibit",
            vec!["--inhibit", "suspend", "--app-id", "ffp2p", "--reason", reason, "cat"],
        ),
        // KDE's tool does not pass its input on, so `cat` opens it by name.
        ("/bin/sh", vec!["-c", "exec kde-inhibit --power cat /proc/$$/fd/0"]),
    ];
    for (program, args) in desktops {
        let input = reader.try_clone()?;
        // The tool of another desktop is missing, or has no effect.
        thread::Builder::new().spawn(move || drop(run(program, &args, input)))?;
    }

    let why = format!("--why={reason}");
    // Not `idle`, which keeps some desktops from locking the screen.
    let exit_code =
        move |args: &[&str]| run("systemd-inhibit", args, reader.try_clone().ok()?).ok()?.code();
    thread::Builder::new().spawn(move || {
        static WARNING: std::sync::Once = std::sync::Once::new();
        let lock = |flags: &[&str]| {
            exit_code(&[&["--what=sleep"], flags, &["--who=ffp2p", &why, "cat"]].concat())
        };
        // From systemd 257 on, `block` also stops the user's own suspend, and the tool would ask for an administrator's
        // password at the terminal. Earlier versions do neither, and fail on these two flags.
        let is_recent = || exit_code(&[NO_PASSWORD, "--version"]) == Some(0);
        let is_refused = lock(&["--mode=block-weak", NO_PASSWORD]) == Some(1)
            && (is_recent() || lock(&["--mode=block"]) == Some(1));
        // Where systemd does not run, as in a container, its tool cannot even list the locks, and nothing suspends.
        if is_refused && exit_code(&["--list", "--no-pager"]) == Some(0) {
            WARNING.call_once(|| {
                tracing::warn!(
                    "systemd does not let this process keep the computer awake, as in a service or over SSH; turn off \
                     its automatic suspend, or install the polkit rule docs/install/ffp2p.rules"
                );
            });
        }
    })?;

    wait();
    Ok(())
}

/// From now on, the computer stays awake whenever this process computes or transfers.
pub(crate) fn stay_awake_while_busy() {
    let watcher = thread::Builder::new().spawn(|| {
        let mut awake = None;
        let mut polls_left = 0;
        loop {
            thread::sleep(POLL_INTERVAL);
            polls_left = if take_is_busy(Env::process().is_paused()) {
                IDLE_POLLS
            } else {
                u32::saturating_sub(polls_left, 1)
            };
            if polls_left == 0 {
                awake = None;
            } else if awake.is_none() {
                awake = Some(Awake::new("training"));
            }
        }
    });
    // Without the thread, the computer may sleep.
    drop(watcher);
}

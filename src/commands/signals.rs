//! Requests to stop (Ctrl-C, SIGTERM, a terminal that closes), to pause (SIGUSR1) and to go on (SIGUSR2).
//!
//! Rule: a signal that was ignored when the program started (`nohup`, a background job of a script)
//! stays ignored. Every other one is a request that the command meets as soon as it can; before it
//! listens there is nothing to save, and a signal ends it.

use std::{
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    thread::JoinHandle,
    time::{Duration, Instant},
};

use tokio::sync::mpsc;

use super::error::CommandError;
use crate::node::Control;

/// Requests that can wait.
pub(super) const CONTROLS: usize = 16;

/// Requests that a node gets: to leave cleanly, then to go at once. One more ends the process.
const PASSED: u32 = 2;

/// Time within which signals are one request: `timeout` sends each twice, and so do shells whose
/// terminal closes.
const TOGETHER: Duration = Duration::from_millis(200);

/// The signals of this process, from [`Signals::listen`] on.
#[derive(Debug)]
pub(super) struct Signals {
    desk: Arc<Mutex<Desk>>,
    /// Waits for signals as long as the process lives.
    thread: JoinHandle<()>,
}

/// The receiver of requests.
#[derive(Debug)]
enum Listener {
    Nobody,
    Node(mpsc::Sender<Control>),
    Loop(Arc<AtomicBool>),
}

/// The request that a signal is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Request {
    /// To stop; asked again, to be quick about it.
    Stop,
    /// To stop, if nobody said so before: a terminal closes only once.
    Hangup,
    /// To take no work for a while.
    Pause,
    /// To take work again.
    Resume,
}

/// The state of the requests.
#[derive(Debug)]
struct Desk {
    listener: Listener,
    /// Requests that the listener got.
    passed: u32,
    /// Time of the last of them.
    last: Option<Instant>,
    /// Whether a node is to pause, also one that is still to start.
    paused: bool,
}

impl Desk {
    fn of(listener: Listener) -> Self {
        Self { listener, passed: 0, last: None, paused: false }
    }

    /// The same for another listener, which has still to be told of a pause.
    fn hand_to(&self, listener: Listener) -> Self {
        let mut next = Self::of(listener);
        if self.paused {
            next.pause(true);
        }
        next
    }

    /// Passes on whether the node is to pause; a training without a network goes on.
    fn pause(&mut self, paused: bool) {
        self.paused = paused;
        if let Listener::Node(control) = &self.listener {
            // A node that takes no more requests is on its way out.
            let _ = control.try_send(if paused { Control::Pause } else { Control::Resume });
        }
    }

    /// Passes on a request that comes `now`. False when the process has to end.
    fn ask(&mut self, request: Request, now: Instant) -> bool {
        if matches!(request, Request::Pause | Request::Resume) {
            self.pause(request == Request::Pause);
            return true;
        }
        let is_same = |last| request == Request::Hangup || now.duration_since(last) < TOGETHER;
        if self.last.is_some_and(is_same) {
            return true;
        }
        self.last = Some(now);
        self.passed += 1;
        match &self.listener {
            Listener::Nobody => false,
            Listener::Node(control) => {
                let _ = control.try_send(Control::Stop);
                self.passed <= PASSED
            }
            Listener::Loop(flag) => !flag.swap(true, Ordering::Relaxed),
        }
    }
}

impl Signals {
    /// Takes the process's signals, but for those that were ignored when it started.
    ///
    /// # Errors
    /// If the system refuses.
    pub(super) fn listen() -> Result<Self, CommandError> {
        let refused = |error| CommandError::Failed(format!("no signal handlers: {error}"));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(refused)?;
        let mut sources = {
            let _inside = runtime.enter();
            Sources::new().map_err(refused)?
        };
        let desk = Arc::new(Mutex::new(Desk::of(Listener::Nobody)));
        let shared = Arc::clone(&desk);
        let thread = std::thread::spawn(move || {
            runtime.block_on(async {
                while let Some(request) = sources.next().await {
                    let mut desk = shared.lock().unwrap_or_else(PoisonError::into_inner);
                    if !desk.ask(request, Instant::now()) {
                        end();
                    }
                }
            });
        });
        Ok(Self { desk, thread })
    }

    /// From now on requests go to a node.
    pub(super) fn watch(&self, control: mpsc::Sender<Control>) {
        self.hand_to(Listener::Node(control));
    }

    /// From now on a request ends the process.
    pub(super) fn unwatch(&self) {
        self.hand_to(Listener::Nobody);
    }

    /// From now on a request sets the flag; another one ends the process.
    pub(super) fn flag(&self) -> Arc<AtomicBool> {
        let flag = Arc::new(AtomicBool::new(false));
        self.hand_to(Listener::Loop(Arc::clone(&flag)));
        flag
    }

    fn hand_to(&self, listener: Listener) {
        let mut desk = self.desk.lock().unwrap_or_else(PoisonError::into_inner);
        *desk = desk.hand_to(listener);
    }
}

impl Drop for Signals {
    fn drop(&mut self) {
        if self.thread.is_finished() {
            crate::view::complain("the thread that waits for signals has failed");
        }
    }
}

/// Ends the process at once.
fn end() -> ! {
    let interrupted = CommandError::Interrupted;
    crate::view::complain(&interrupted.to_string());
    std::process::exit(interrupted.exit_code().into())
}

#[cfg(unix)]
use unix::Sources;

#[cfg(unix)]
mod unix {
    use std::{process::Command, task::Poll};

    use tokio::signal::unix::{Signal, SignalKind, signal};

    use super::Request;

    /// The signals that ask for something, where they are not ignored.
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

    /// The ignored signals in the status that Linux shows of a process: bit n - 1 is signal n.
    fn ignored(status: &str) -> Option<u64> {
        let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"))?;
        u64::from_str_radix(mask.trim(), 16).ok()
    }

    /// The same where the system shows no such status: a shell inherits what is ignored and cannot trap
    /// it.
    fn is_ignored_by_a_child(name: &str) -> bool {
        let script = format!("trap 'exit 7' {name}; kill -s {name} $$; exit 0");
        Command::new("sh").args(["-c", &script]).output().is_ok_and(|it| it.status.success())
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
        fn a_child_says_what_the_mask_says() {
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
}

#[cfg(not(unix))]
#[derive(Debug)]
struct Sources;

#[cfg(not(unix))]
impl Sources {
    fn new() -> std::io::Result<Self> {
        Ok(Self)
    }

    /// Waits for the next Ctrl-C, if there will be one.
    async fn next(&mut self) -> Option<Request> {
        tokio::signal::ctrl_c().await.ok().map(|()| Request::Stop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The answers to stop requests that come these milliseconds after the first.
    fn asked(listener: Listener, at: &[u64]) -> Vec<bool> {
        let (mut desk, start) = (Desk::of(listener), Instant::now());
        let ask = |ms: &u64| desk.ask(Request::Stop, start + Duration::from_millis(*ms));
        at.iter().map(ask).collect()
    }

    #[test]
    fn a_node_is_asked_twice_and_a_loop_once() {
        assert_eq!(asked(Listener::Nobody, &[0]), [false], "nothing to save yet");
        let (stop, mut stops) = mpsc::channel(CONTROLS);
        let node = || Listener::Node(stop.clone());
        assert_eq!(asked(node(), &[0, 500, 1000]), [true, true, false]);
        assert_eq!((stops.try_recv(), stops.try_recv()), (Ok(Control::Stop), Ok(Control::Stop)));
        drop(stops);
        assert_eq!(asked(node(), &[0, 500, 1000]), [true, true, false], "it ends by itself");
        let flag = Arc::new(AtomicBool::new(false));
        let looping = Listener::Loop(Arc::clone(&flag));
        assert_eq!(asked(looping, &[0, 500]), [true, false]);
        assert!(flag.load(Ordering::Relaxed));
    }

    #[test]
    fn signals_that_mean_the_same_are_one_request() {
        let (stop, mut stops) = mpsc::channel(CONTROLS);
        assert_eq!(asked(Listener::Node(stop.clone()), &[0, 0, 150]), [true; 3]);
        assert!(stops.try_recv().is_ok() && stops.try_recv().is_err());
        // A user who presses again and again is heard.
        let pressed = asked(Listener::Node(stop.clone()), &[0, 100, 200, 300, 400, 500]);
        assert_eq!(pressed, [true, true, true, true, false, true]);
        while stops.try_recv().is_ok() {}
        // A terminal that closes, after another request and before.
        let (mut desk, start) = (Desk::of(Listener::Node(stop)), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        assert!(desk.ask(Request::Hangup, at(0)) && desk.ask(Request::Hangup, at(10)));
        assert!(desk.ask(Request::Stop, at(20)) && desk.ask(Request::Hangup, at(30)));
        assert!(!desk.ask(Request::Stop, at(40)));
    }

    #[test]
    fn a_pause_is_no_request_to_stop_and_also_counts_before_the_node_starts() {
        let (control, mut controls) = mpsc::channel(CONTROLS);
        let (mut desk, now) = (Desk::of(Listener::Nobody), Instant::now());
        assert!(desk.ask(Request::Resume, now) && desk.ask(Request::Pause, now));
        desk = desk.hand_to(Listener::Node(control));
        assert!(desk.ask(Request::Resume, now) && desk.ask(Request::Stop, now));
        let told = std::iter::from_fn(|| controls.try_recv().ok()).collect::<Vec<_>>();
        assert_eq!(told, [Control::Pause, Control::Resume, Control::Stop]);
    }
}

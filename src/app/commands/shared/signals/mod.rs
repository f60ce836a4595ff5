//! Signals that stop (SIGINT, SIGTERM, SIGHUP), pause (SIGUSR1) and resume (SIGUSR2) a command.
//!
//! Rule: a signal that was ignored at start-up, as under `nohup`, stays ignored.

mod pause_file;
#[cfg_attr(unix, path = "unix.rs")]
#[cfg_attr(windows, path = "windows.rs")]
mod system;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::JoinHandle,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio::sync::mpsc;

use self::{pause_file::PauseFile, system::Sources};
use super::error::CommandError;
use crate::{
    app::view::{self, layout::StatusLine},
    env::Env,
    node::Control,
};
pub(crate) use pause_file::{ask_nodes, is_pause_file};
pub(crate) use system::survive_pauses;

pub(crate) const CONTROL_CAPACITY: usize = 16;

/// The first stop is graceful and the second immediate. A third exits the process.
const MAX_STOPS: u32 = 2;

/// Signals this close together count once: `timeout` and closing shells send each twice.
const DEBOUNCE: Duration = Duration::from_millis(200);

/// The signals of this process, from [`Signals::listen`] on.
#[derive(Debug)]
pub(crate) struct Signals {
    dispatcher: Arc<Mutex<Dispatcher>>,
    /// Waits for signals as long as the process lives.
    thread: JoinHandle<()>,
}

/// Without a listener there is nothing to save, so a stop exits the process.
#[derive(Debug)]
enum Listener {
    Nobody,
    Node(mpsc::Sender<Control>),
    Loop(Arc<AtomicBool>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Request {
    Stop,
    /// A stop that never escalates an earlier one.
    Hangup,
    Pause,
    Resume,
}

#[derive(Debug)]
struct Dispatcher {
    listener: Listener,
    stops: u32,
    /// The time of the last stop.
    last: Option<Instant>,
    /// A pause also applies to a node that starts later.
    paused: bool,
}

impl Dispatcher {
    fn of(listener: Listener) -> Self {
        Self { listener, stops: 0, last: None, paused: false }
    }

    /// Starts over with another listener, and carries a pause over.
    fn hand_to(&self, listener: Listener) -> Self {
        let mut next = Self::of(listener);
        if self.paused {
            next.pause(true);
        }
        next
    }

    /// Only nodes pause; `train` continues.
    fn pause(&mut self, paused: bool) {
        self.paused = paused;
        if let Listener::Node(control) = &self.listener {
            // The node may be shutting down.
            let _ = control.try_send(if paused { Control::Pause } else { Control::Resume });
        }
    }

    /// Returns false if the process must exit.
    fn dispatch(&mut self, request: Request, now: Instant) -> bool {
        if matches!(request, Request::Pause | Request::Resume) {
            self.pause(request == Request::Pause);
            return true;
        }
        if let Some(last) = self.last
            && (request == Request::Hangup || now.duration_since(last) < DEBOUNCE)
        {
            return true;
        }

        self.last = Some(now);
        self.stops += 1;
        match &self.listener {
            Listener::Nobody => false,
            Listener::Node(control) => {
                let _ = control.try_send(Control::Stop);
                self.stops <= MAX_STOPS
            }
            Listener::Loop(flag) => !flag.swap(true, Ordering::Relaxed),
        }
    }
}

impl Signals {
    /// Installs the signal handlers.
    ///
    /// # Errors
    /// If the system refuses.
    pub(crate) fn listen() -> Result<Self, CommandError> {
        Self::start(false)
    }

    /// Installs the handlers for a node. An earlier `ffp2p pause` holds for it, and a pause covers all work of the process.
    pub(crate) fn listen_as_node() -> Result<Self, CommandError> {
        Self::start(true)
    }

    fn start(is_node: bool) -> Result<Self, CommandError> {
        let refused = |error| CommandError::Failed(format!("no signal handlers: {error}"));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(refused)?;
        let mut sources = {
            let _inside = runtime.enter();
            Sources::new().map_err(refused)?
        };

        let dispatcher = Arc::new(Mutex::new(Dispatcher::of(Listener::Nobody)));
        let shared = Arc::clone(&dispatcher);
        let mut pauses = PauseFile::new(is_node);
        let starts_paused = is_node && pauses.is_paused();
        dispatcher.lock().pause(starts_paused);
        let control = Env::process().control().clone();
        control.set_paused(starts_paused);

        let thread = std::thread::spawn(move || {
            runtime.block_on(async {
                while let Some(request) = tokio::select! {
                    request = sources.next() => request,
                    request = pauses.next() => Some(request),
                } {
                    let mut dispatcher = shared.lock();
                    if !dispatcher.dispatch(request, Instant::now()) {
                        exit();
                    }
                    control.set_paused(is_node && dispatcher.paused);
                }
            });
        });
        Ok(Self { dispatcher, thread })
    }

    /// From now on requests go to a node.
    pub(crate) fn watch(&self, control: mpsc::Sender<Control>) {
        self.hand_to(Listener::Node(control));
    }

    /// From now on requests arrive in this queue.
    pub(crate) fn controls(&self) -> mpsc::Receiver<Control> {
        let (control, controls) = mpsc::channel(CONTROL_CAPACITY);
        self.watch(control);
        controls
    }

    /// Whether the present listener was asked to stop.
    pub(crate) fn was_stopped(&self) -> bool {
        self.dispatcher.lock().stops > 0
    }

    /// A way for another thread to request a stop, as SIGHUP does.
    pub(crate) fn stopper(&self) -> impl FnOnce() + Send + use<> {
        let dispatcher = Arc::clone(&self.dispatcher);
        move || {
            let mut dispatcher = dispatcher.lock();
            if !dispatcher.dispatch(Request::Hangup, Instant::now()) {
                exit();
            }
        }
    }

    /// Takes the end of standard input as a request to stop.
    pub(crate) fn stop_on_eof(&self) {
        let stop = self.stopper();
        std::thread::spawn(move || {
            // An error also means that the other side has gone.
            let _ = std::io::copy(&mut std::io::stdin().lock(), &mut std::io::sink());
            stop();
        });
    }

    /// From now on a request ends the process.
    pub(crate) fn unwatch(&self) {
        self.hand_to(Listener::Nobody);
    }

    /// From now on a request sets the flag; another one ends the process.
    pub(crate) fn flag(&self) -> Arc<AtomicBool> {
        let flag = Arc::new(AtomicBool::new(false));
        self.hand_to(Listener::Loop(Arc::clone(&flag)));
        flag
    }

    fn hand_to(&self, listener: Listener) {
        let mut dispatcher = self.dispatcher.lock();
        *dispatcher = dispatcher.hand_to(listener);
    }
}

impl Drop for Signals {
    fn drop(&mut self) {
        if self.thread.is_finished() {
            view::complain("the thread that waits for signals has failed");
        }
    }
}

static LAST_WORK: Mutex<Option<Box<dyn FnOnce() + Send>>> = Mutex::new(None);

/// Has [`exit`] do this first.
pub(crate) fn before_exit(last_work: Box<dyn FnOnce() + Send>) {
    *LAST_WORK.lock() = Some(last_work);
}

/// Ends the process as Ctrl-C does when there is nothing to save.
pub(crate) fn exit() -> ! {
    if let Some(last_work) = LAST_WORK.lock().take() {
        last_work();
    }
    let interrupted = CommandError::Interrupted;
    view::report(&interrupted.to_string(), &[StatusLine::warning("Stopped", "on request")]);
    std::process::exit(interrupted.exit_code().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Dispatches a stop at each of these times, in milliseconds.
    fn outcomes(listener: Listener, at: &[u64]) -> Vec<bool> {
        let mut dispatcher = Dispatcher::of(listener);
        let start = Instant::now();
        let dispatch =
            |ms: &u64| dispatcher.dispatch(Request::Stop, start + Duration::from_millis(*ms));
        at.iter().map(dispatch).collect()
    }

    #[test]
    fn a_node_is_asked_twice_and_a_loop_once() {
        assert_eq!(outcomes(Listener::Nobody, &[0]), [false], "nothing to save yet");
        let (stop, mut stops) = mpsc::channel(CONTROL_CAPACITY);
        let node = || Listener::Node(stop.clone());
        assert_eq!(outcomes(node(), &[0, 500, 1000]), [true, true, false]);
        assert_eq!((stops.try_recv(), stops.try_recv()), (Ok(Control::Stop), Ok(Control::Stop)));
        drop(stops);
        assert_eq!(outcomes(node(), &[0, 500, 1000]), [true, true, false], "it ends by itself");
        let flag = Arc::new(AtomicBool::new(false));
        let looping = Listener::Loop(Arc::clone(&flag));
        assert_eq!(outcomes(looping, &[0, 500]), [true, false]);
        assert!(flag.load(Ordering::Relaxed));
    }

    #[test]
    fn signals_that_mean_the_same_are_one_request() {
        let (stop, mut stops) = mpsc::channel(CONTROL_CAPACITY);
        assert_eq!(outcomes(Listener::Node(stop.clone()), &[0, 0, 150]), [true; 3]);
        assert!(stops.try_recv().is_ok() && stops.try_recv().is_err());
        // Rapid repeats still escalate.
        let pressed = outcomes(Listener::Node(stop.clone()), &[0, 100, 200, 300, 400, 500]);
        assert_eq!(pressed, [true, true, true, true, false, true]);
        while stops.try_recv().is_ok() {}
        // Hangups before and after a stop.
        let mut dispatcher = Dispatcher::of(Listener::Node(stop));
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        assert!(
            dispatcher.dispatch(Request::Hangup, at(0))
                && dispatcher.dispatch(Request::Hangup, at(10))
        );
        assert!(
            dispatcher.dispatch(Request::Stop, at(20))
                && dispatcher.dispatch(Request::Hangup, at(30))
        );
        assert!(!dispatcher.dispatch(Request::Stop, at(40)));
    }

    #[test]
    fn a_pause_is_remembered_until_the_node_starts() {
        let (control, mut controls) = mpsc::channel(CONTROL_CAPACITY);
        let mut dispatcher = Dispatcher::of(Listener::Nobody);
        let now = Instant::now();
        assert!(
            dispatcher.dispatch(Request::Resume, now) && dispatcher.dispatch(Request::Pause, now)
        );
        dispatcher = dispatcher.hand_to(Listener::Node(control));
        assert!(
            dispatcher.dispatch(Request::Resume, now) && dispatcher.dispatch(Request::Stop, now)
        );
        let received = std::iter::from_fn(|| controls.try_recv().ok()).collect::<Vec<_>>();
        assert_eq!(received, [Control::Pause, Control::Resume, Control::Stop]);
    }
}

//! Time limits that tell a hang from a crowded machine.
//!
//! Tests run side by side, each with several nodes, so a process may get a tenth of a core. A limit therefore counts
//! only the share of the time in which a thread that wants a core has one.

use std::{
    num::NonZero,
    pin::pin,
    sync::mpsc::{Receiver, RecvTimeoutError},
    time::{Duration, Instant},
};

/// The load is read this often.
const TICK: Duration = Duration::from_secs(1);

/// A limit lasts at most this many times its length, so that busy loops cannot keep it from ending.
const MAX_CROWDING: f64 = 8.0;

/// The time that is left for a wait.
pub(crate) struct Limit {
    left: Duration,
    last_tick: Instant,
}

impl Limit {
    pub(crate) fn new(length: Duration) -> Self {
        Self { left: length, last_tick: Instant::now() }
    }

    pub(crate) fn is_reached(&mut self) -> bool {
        let passed = self.last_tick.elapsed();
        if passed >= TICK {
            self.last_tick += passed;
            self.left = self.left.saturating_sub(passed.div_f64(crowding()));
        }
        self.left.is_zero()
    }

    /// The next item of a queue, unless the limit is reached first.
    pub(crate) fn receive<T>(&mut self, queue: &Receiver<T>) -> Result<T, RecvTimeoutError> {
        while !self.is_reached() {
            match queue.recv_timeout(TICK) {
                Err(RecvTimeoutError::Timeout) => {}
                received => return received,
            }
        }
        Err(RecvTimeoutError::Timeout)
    }
}

/// The output of `work`, unless a limit of this length is reached first.
pub(crate) async fn within<T>(length: Duration, work: impl Future<Output = T>) -> Option<T> {
    let mut limit = Limit::new(length);
    let mut work = pin!(work);
    while !limit.is_reached() {
        if let Ok(output) = tokio::time::timeout(TICK, &mut work).await {
            return Some(output);
        }
    }
    None
}

/// The one-minute load average per core. It is 1 where the system does not say.
fn crowding() -> f64 {
    let text = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    let load = text.split(' ').next().and_then(|load| load.parse().ok()).unwrap_or(0.0);
    let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
    (load / cores as f64).clamp(1.0, MAX_CROWDING)
}

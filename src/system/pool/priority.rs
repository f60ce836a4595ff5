//! `--nice`: how training gives way to other programs.
//!
//! Linux compares priorities only within one terminal session or cgroup. So there a thread also sleeps whenever it has
//! competed for a core with a program of ordinary priority.

use std::{
    cell::Cell,
    fs, thread,
    time::{Duration, Instant},
};

/// The highest `nice` value.
#[cfg(unix)]
pub(super) const LOWEST: i32 = 19;

/// The work between two checks. The kernel counts in steps of 10 ms.
const SLICE: Duration = Duration::from_millis(100);
const TICK: Duration = Duration::from_millis(10);

/// The sleep after a contested slice, which leaves the other program about 95 % of the core.
const REST: Duration = Duration::from_millis(900);

/// On Linux and Windows this affects only the calling thread; elsewhere it may affect the process.
pub(super) fn lower_priority(nice: bool) {
    #[cfg(unix)]
    let lower = || rustix::process::setpriority_process(None, LOWEST);
    #[cfg(windows)]
    let lower = || {
        use thread_priority::{ThreadPriority, WinAPIThreadPriority};
        ThreadPriority::Os(WinAPIThreadPriority::Idle.into()).set_for_current()
    };
    if nice && let Err(error) = lower() {
        tracing::warn!(%error, "--nice: the priority stays as it is");
    }
}

/// Running totals of the scheduler.
#[derive(Clone, Copy, Debug, Default)]
struct Load {
    /// This thread's wait for a core.
    waited: Duration,
    /// The time of all programs of ordinary priority.
    ordinary: Duration,
}

impl Load {
    fn read() -> Option<Self> {
        let number = |path, at| {
            fs::read_to_string(path).ok()?.split_whitespace().nth(at)?.parse::<u64>().ok()
        };
        Some(Self {
            waited: Duration::from_nanos(number("/proc/thread-self/schedstat", 1)?),
            ordinary: Duration::from_millis(number("/proc/stat", 1)?)
                .saturating_mul(TICK.as_millis() as u32),
        })
    }

    /// Both are needed: nice threads also wait for each other, and other programs may have cores of their own.
    fn is_contested(self, before: Self, elapsed: Duration) -> bool {
        let is_much = |now: Duration, then| now.saturating_sub(then) > elapsed / 4;
        is_much(self.waited, before.waited) && is_much(self.ordinary, before.ordinary)
    }
}

/// Sleeps if another program wants this thread's core. It is cheap enough to be called in every step.
pub(super) fn give_way() {
    thread_local!(static LAST: Cell<Option<(Instant, Option<Load>)>> = const { Cell::new(None) });
    let last = LAST.get();
    if !cfg!(target_os = "linux") || last.is_some_and(|(since, _)| since.elapsed() < SLICE) {
        return;
    }
    let mut load = Load::read();
    if let (Some((since, Some(before))), Some(now)) = (last, load)
        && now.is_contested(before, since.elapsed())
    {
        thread::sleep(REST);
        load = Load::read();
    }
    LAST.set(Some((Instant::now(), load)));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_wait_for_an_ordinary_program_is_a_contest() {
        let contested = |waited, ordinary| {
            let [waited, ordinary] = [waited, ordinary].map(Duration::from_millis);
            Load { waited, ordinary }.is_contested(Load::default(), SLICE)
        };
        assert!(contested(50, 50));
        assert!(!contested(50, 10) && !contested(2, 300));
    }
}

//! The browser tabs that have a page open, and whether each has got the job's last state. `page/presence.js` reports them.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    time::{Duration, Instant},
};

const MAX_TABS: usize = 64;

/// A browser opens only six connections to one server, and the pages need some for themselves.
const MAX_WAITING_PER_DEVICE: usize = 3;

/// Browsers run the timers of a hidden tab once a minute.
const SILENCE: Duration = Duration::from_secs(90);

/// A tab that leaves may only be reloading.
const RELOAD: Duration = Duration::from_secs(3);

/// The time that a busy machine may take from the request for a page to the first report of its scripts.
const LOADING: Duration = Duration::from_secs(30);

/// A script that has asked for the comparison is expected again within this time.
const POLLING: Duration = Duration::from_secs(3);

/// What a tab says of itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Report {
    Open,
    Leaving,
    /// It has the last state, and needs the server no more.
    Finished,
}

#[derive(Debug, Default)]
pub(super) struct Tabs {
    /// Each tab's random number, and the time at which it counts as closed.
    open: BTreeMap<u32, Instant>,
    loading_until: Option<Instant>,
    polled_until: Option<Instant>,
    was_opened: bool,
    /// The device of each request that waits for the end of the job.
    waiting: Vec<IpAddr>,
}

impl Tabs {
    /// A browser has asked for the page.
    pub(super) fn expect(&mut self, now: Instant) {
        self.loading_until = Some(now + LOADING);
        self.was_opened = true;
    }

    pub(super) fn report(&mut self, tab: u32, report: Report, now: Instant) {
        self.open.retain(|_, until| *until > now);
        let is_known = self.open.contains_key(&tab);
        if !is_known && report == Report::Open {
            self.loading_until = None;
            self.was_opened = true;
        }

        let patience = match report {
            Report::Open => SILENCE,
            Report::Leaving => RELOAD,
            Report::Finished => Duration::ZERO,
        };
        if is_known || self.open.len() < MAX_TABS {
            self.open.insert(tab, now + patience);
        }
    }

    /// Somebody has fetched the comparison. `is_last` means that it will not change any more.
    pub(super) fn note_poll(&mut self, is_last: bool, now: Instant) {
        self.polled_until = (!is_last).then(|| now + POLLING);
    }

    pub(super) fn was_opened(&self) -> bool {
        self.was_opened
    }

    pub(super) fn any(&self, now: Instant) -> bool {
        let mut ends = self.open.values().chain(&self.loading_until).chain(&self.polled_until);
        ends.any(|until| *until > now)
    }

    /// Whether a further request of this device may wait for the end of the job.
    pub(super) fn begin_waiting(&mut self, device: IpAddr) -> bool {
        let own = self.waiting.iter().filter(|other| **other == device).count();
        let has_place = own < MAX_WAITING_PER_DEVICE && self.waiting.len() < MAX_TABS;
        if has_place {
            self.waiting.push(device);
        }
        has_place
    }

    pub(super) fn end_waiting(&mut self, device: IpAddr) {
        if let Some(at) = self.waiting.iter().position(|other| *other == device) {
            self.waiting.swap_remove(at);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_is_open_until_its_last_tab_leaves_finishes_or_falls_silent() {
        let now = Instant::now();
        let mut tabs = Tabs::default();
        tabs.report(1, Report::Open, now);
        tabs.report(2, Report::Leaving, now);
        assert!(tabs.any(now + RELOAD) && !tabs.any(now + SILENCE));
        tabs.report(1, Report::Leaving, now);
        assert!(tabs.any(now) && !tabs.any(now + RELOAD));
        tabs.report(1, Report::Finished, now);
        tabs.report(2, Report::Finished, now);
        assert!(!tabs.any(now));
    }

    #[test]
    fn a_slow_reload_keeps_the_page_open() {
        let now = Instant::now();
        let mut tabs = Tabs::default();
        tabs.report(1, Report::Open, now);
        tabs.expect(now);
        tabs.report(1, Report::Leaving, now);
        let later = now + 3 * RELOAD;
        assert!(tabs.any(later));
        tabs.report(2, Report::Open, later);
        tabs.report(2, Report::Leaving, later);
        assert!(!tabs.any(later + RELOAD));
    }

    #[test]
    fn waiting_requests_leave_a_browser_some_connections() {
        let mut tabs = Tabs::default();
        let [one, other] = [[127, 0, 0, 1], [192, 0, 2, 1]].map(IpAddr::from);
        assert_eq!([(); 4].map(|()| tabs.begin_waiting(one)), [true, true, true, false]);
        assert!(tabs.begin_waiting(other));
        tabs.end_waiting(one);
        assert!(tabs.begin_waiting(one));
    }
}

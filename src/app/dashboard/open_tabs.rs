//! The browser tabs that have the page open. A hidden tab has no event stream, so each reports regularly.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

const MAX_TABS: usize = 64;

/// Browsers run the timers of a hidden tab once a minute.
const SILENCE: Duration = Duration::from_secs(90);

/// A tab that leaves may only be reloading.
const RELOAD: Duration = Duration::from_secs(3);

/// Each tab's random number, and the time at which it counts as closed.
#[derive(Debug, Default)]
pub(super) struct OpenTabs(BTreeMap<u32, Instant>);

impl OpenTabs {
    pub(super) fn report(&mut self, tab: u32, is_open: bool, now: Instant) {
        self.0.retain(|_, until| *until > now);
        if self.0.len() < MAX_TABS || self.0.contains_key(&tab) {
            self.0.insert(tab, now + if is_open { SILENCE } else { RELOAD });
        }
    }

    pub(super) fn any(&self, now: Instant) -> bool {
        self.0.values().any(|until| *until > now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_is_open_until_its_last_tab_leaves_or_falls_silent() {
        let now = Instant::now();
        let mut tabs = OpenTabs::default();
        tabs.report(1, true, now);
        tabs.report(2, false, now);
        assert!(tabs.any(now + RELOAD) && !tabs.any(now + SILENCE));
        tabs.report(1, false, now);
        assert!(tabs.any(now) && !tabs.any(now + RELOAD));
    }
}

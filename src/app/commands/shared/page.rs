//! Keeps the page of a finished job alive for a person who looks at it.

use std::{sync::atomic::Ordering, thread::sleep, time::Duration};

use super::signals::Signals;
use crate::app::{
    dashboard::Site,
    view::layout::{self, StatusLine},
};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The time that a person has to open an address after it was printed.
const OPENING_TIME: Duration = Duration::from_secs(60);

/// Returns when no browser has the page open, or on Ctrl-C. A script never waits.
///
/// If `is_wanted`, a page that nobody has opened yet also stays for a while. `purpose` says what it offers.
pub(crate) fn serve_while_watched(site: &Site, signals: &Signals, is_wanted: bool, purpose: &str) {
    let is_expected = || is_wanted && !site.was_opened() && site.age() < OPENING_TIME;
    if !layout::is_terminal() || signals.was_stopped() {
        return;
    }
    let text = if site.is_watched() {
        format!("the page, {purpose}; close it or press Ctrl-C")
    } else if is_expected() {
        "the page for up to a minute; open it, or press Ctrl-C".to_owned()
    } else {
        return;
    };

    let stop = signals.flag();
    StatusLine::new("Serving", text).print();
    while (is_expected() || site.is_watched()) && !stop.load(Ordering::Relaxed) {
        sleep(POLL_INTERVAL);
    }
}

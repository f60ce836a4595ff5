//! Keeps the page of a finished run alive for a person who is trying its model.

use std::{sync::atomic::Ordering, time::Duration};

use crate::app::{
    commands::shared::signals::Signals,
    dashboard::Site,
    view::layout::{self, StatusLine},
};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Returns when no browser has the page open, or on Ctrl-C. A script never waits.
pub(super) async fn serve(site: &Site, signals: &Signals) {
    if !layout::is_terminal() || !site.is_watched() || signals.was_stopped() {
        return;
    }
    let stop = signals.flag();
    StatusLine::new("Serving", "the page, where you can try the model; close it or press Ctrl-C")
        .print();
    while site.is_watched() && !stop.load(Ordering::Relaxed) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

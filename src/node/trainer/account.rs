//! Where a node's time goes, from its first step on.
//!
//! The compute gate runs one activity at a time, so the times add up. The network has threads of its own: on a busy
//! processor it makes each activity take longer.

use std::time::{Duration, Instant};

use ffp2p_net::Activity;

#[derive(Debug, Default)]
pub(crate) struct Account {
    /// `None` before the first step.
    current: Option<(Activity, Instant)>,
    spent: [Duration; Activity::ALL.len()],
}

impl Account {
    pub(crate) fn switch(&mut self, next: Activity, now: Instant) {
        if let Some((activity, since)) = self.current {
            self.spent[activity as usize] += now.saturating_duration_since(since);
        }
        if self.current.is_some() || next == Activity::Training {
            self.current = Some((next, now));
        }
    }

    /// The time of each of [`Activity::ALL`].
    pub(crate) fn spent(&mut self, now: Instant) -> Vec<Duration> {
        if let Some((activity, _)) = self.current {
            self.switch(activity, now);
        }
        self.spent.to_vec()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_second_since_the_first_step_is_counted_once() {
        let mut account = Account::default();
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        for (activity, second) in [
            (Activity::Merging, 0),
            (Activity::Training, 5),
            (Activity::Waiting, 8),
            (Activity::Training, 9),
        ] {
            account.switch(activity, at(second));
        }
        let seconds: Vec<u64> = account.spent(at(13)).iter().map(Duration::as_secs).collect();
        assert_eq!(seconds, [7, 0, 0, 0, 0, 1]);
    }
}

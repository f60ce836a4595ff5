//! Which helpers stay awake with a finished model, until the machine that asked for it returns.

use super::phases::{Standing, View};
use crate::Time;

/// The longest time for which a holder stays awake.
pub const MAX_WAIT_MS: u64 = 24 * 3_600_000;

/// The helpers that stay awake: two, in case somebody turns one off.
const HOLDERS: u16 = 2;

/// A requester that was in the run this recently is assumed to have the model.
const HEAD_START_MS: u64 = 5000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// This machine is to stay awake.
    Awaited,
    Done,
}

/// Follows one run.
#[derive(Debug, Default)]
pub struct DeliveryWatch {
    last_attended: Option<Time>,
    latest: Option<Delivery>,
}

impl DeliveryWatch {
    /// The state of the delivery, each time that it changes.
    pub fn observe(&mut self, view: &View, now: Time) -> Option<Delivery> {
        if view.demand.is_attended {
            self.last_attended = Some(now);
        }
        let is_over = view.standing == Standing::Complete
            || (view.standing == Standing::Needed && !view.demand.is_attended);
        if !is_over || self.latest == Some(Delivery::Done) {
            return None;
        }
        let is_wanted = view.demand.requests.requesters().next().is_some();
        let state = if self.last_attended.is_some_and(|at| now.since(at) < HEAD_START_MS) {
            Delivery::Done
        } else if is_wanted && view.seat?.turn < HOLDERS {
            Delivery::Awaited
        } else {
            return None;
        };
        (self.latest.replace(state) != Some(state)).then_some(state)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::{phases::Seat, requests::Request};

    /// What a helper learns in a run that ends after 100 s.
    fn states(turn: u16, is_attended: fn(u64) -> bool) -> Vec<Delivery> {
        let mut view = View { seat: Some(Seat { turn, ..Seat::default() }), ..View::default() };
        let request =
            Request { stamp: 1, is_withdrawn: false, allowed: None, signature: Vec::new() };
        Arc::make_mut(&mut view.demand.requests).insert([0; 32], request);
        let mut watch = DeliveryWatch::default();
        let observe = |second| {
            view.demand.is_attended = is_attended(second);
            view.standing = if second < 100 { Standing::Unfinished } else { Standing::Complete };
            watch.observe(&view, Time(second * 1000))
        };
        (0..200).filter_map(observe).collect()
    }

    #[test]
    fn two_helpers_wait_for_a_requester_that_has_left() {
        assert_eq!(
            [0, 1, 2].map(|turn| states(turn, |second| second < 10) == [Delivery::Awaited]),
            [true, true, false]
        );
        assert_eq!(states(0, |second| second == 150), [Delivery::Awaited, Delivery::Done]);
        assert_eq!(states(0, |second| second < 99), [Delivery::Done]);
    }
}

//! Which helpers stay awake with a finished model, until the machine that asked for it returns.

use super::phases::{Standing, View};

/// The longest time for which a holder stays awake.
pub const MAX_WAIT_MS: u64 = 24 * 3_600_000;

/// The helpers that stay awake: two, in case somebody turns one off.
const HOLDERS: u16 = 2;

/// Whether this machine is to stay awake with the model of its run.
pub fn stays_awake(view: &View) -> bool {
    matches!(view.standing, Standing::Needed | Standing::Complete)
        && !view.demand.is_attended
        && view.demand.requests.awaits_model()
        && view.seat.is_some_and(|seat| seat.turn < HOLDERS)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::phases::Seat;
    use crate::requests::{Request, Status};

    fn complete(turn: u16, status: Status) -> View {
        let seat = Some(Seat { turn, ..Seat::default() });
        let mut view = View { seat, standing: Standing::Complete, ..View::default() };
        let request = Request { status, ..Request::default() };
        Arc::make_mut(&mut view.demand.requests).insert([0; 32], request);
        view
    }

    #[test]
    fn two_helpers_wait_for_a_requester_that_has_left_without_the_model() {
        let awake = [0, 1, 2].map(|turn| stays_awake(&complete(turn, Status::Open)));
        assert_eq!(awake, [true, true, false]);
        assert!(!stays_awake(&complete(0, Status::Delivered)));
        assert!(!stays_awake(&View {
            standing: Standing::Unfinished,
            ..complete(0, Status::Open)
        }));
    }
}

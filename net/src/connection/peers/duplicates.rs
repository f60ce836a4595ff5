//! Chooses which of two connections with a peer is closed. Performs no I/O.
//!
//! Rule: only its dialer closes a duplicate, and of the two ends only one finds any.

use std::time::Duration;

use libp2p::swarm::ConnectionId;
use tokio::time::Instant;

/// By then the other end has both connections, too.
const DELAY: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    Accepted,
    Dialed,
    /// Dialed to move to another link. The move closes the older connection.
    Move,
}

/// A peer's connections, the newest last. libp2p allows two.
#[derive(Debug, Default)]
pub(crate) struct Open(Vec<(ConnectionId, Origin, Instant)>);

impl Open {
    pub(crate) fn add(&mut self, id: ConnectionId, origin: Origin, now: Instant) {
        self.0.push((id, origin, now));
    }

    pub(crate) fn remove(&mut self, id: ConnectionId) {
        self.0.retain(|(open, ..)| *open != id);
    }

    /// If both ends have dialed, the connection of the smaller id stays.
    pub(super) fn duplicate(&self, has_smaller_id: bool, now: Instant) -> Option<ConnectionId> {
        let [(older, first, _), (newer, second, since)] = self.0[..] else { return None };
        match (first, second) {
            _ if now < since + DELAY => None,
            (Origin::Dialed | Origin::Move, Origin::Dialed) => Some(newer),
            (Origin::Accepted, Origin::Dialed) if !has_smaller_id => Some(newer),
            (Origin::Dialed | Origin::Move, Origin::Accepted) if !has_smaller_id => Some(older),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Origin::{Accepted, Dialed, Move};

    /// The number of the connection that an end closes, which got them in this order.
    fn closed(all: [(usize, Origin); 2], has_smaller_id: bool) -> Option<ConnectionId> {
        let now = Instant::now();
        let mut open = Open::default();
        all.into_iter()
            .for_each(|(id, origin)| open.add(ConnectionId::new_unchecked(id), origin, now));
        assert_eq!(open.duplicate(has_smaller_id, now), None);
        open.duplicate(has_smaller_id, now + DELAY)
    }

    #[test]
    fn exactly_one_end_closes_one_of_two_connections() {
        for dials in [[true, true], [true, false], [false, true], [false, false]] {
            let seen = |is_smaller: bool| {
                [0, 1].map(|id| (id, if dials[id] == is_smaller { Dialed } else { Accepted }))
            };
            let [one, two] = seen(false);
            for order in [[one, two], [two, one]] {
                assert_ne!(closed(seen(true), true).is_some(), closed(order, false).is_some());
            }
        }
    }

    #[test]
    fn the_new_connection_of_a_move_stays() {
        for is_smaller in [false, true] {
            for (here, there) in [(Dialed, Accepted), (Accepted, Dialed), (Accepted, Move)] {
                assert_eq!(closed([(0, here), (1, Move)], is_smaller), None);
                let other_end = closed([(0, there), (1, Accepted)], !is_smaller);
                assert_ne!(other_end, Some(ConnectionId::new_unchecked(1)));
            }
        }
    }
}

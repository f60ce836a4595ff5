//! Chooses which of a peer's addresses to probe, and whether to migrate there. Performs no I/O.
//!
//! A link plugged in during the run wins unless it is slower. Any other link must be clearly faster.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use tokio::time::Instant;

use super::probe::Outcome;

/// Maximum migrations per peer.
const MAX_MOVES: u32 = 8;

/// The first pause before an unreachable address is tried again.
const FIRST_RETRY: Duration = Duration::from_secs(4);

/// The longest such pause.
const LONGEST_RETRY: Duration = Duration::from_secs(60);

/// Times that differ by less than this, plus a quarter, count as equal.
const NOISE: Duration = Duration::from_millis(2);

#[derive(Debug)]
struct Path {
    /// `None` once it is compared with the current path.
    due: Option<Instant>,
    is_new: bool,
    failures: u32,
    /// Its best time so far. A path in use looks slower than it is.
    best: Duration,
}

/// The paths to one peer, bounded by its number of addresses.
#[derive(Debug, Default)]
pub(super) struct Choice {
    paths: BTreeMap<SocketAddr, Path>,
    current: Option<IpAddr>,
    moves: u32,
}

impl Choice {
    /// Sets the peer's LAN addresses and the current one. Changes are probed after `due`.
    pub(super) fn update(&mut self, addresses: &[SocketAddr], current: IpAddr, due: Instant) {
        let before = self.current.replace(current);
        let due = Some(due);
        self.paths.retain(|at, _| addresses.contains(at));
        for at in addresses {
            let path = self.paths.entry(*at).or_insert(Path {
                due,
                is_new: true,
                failures: 0,
                best: Duration::MAX,
            });
            if before != self.current {
                path.due = due;
                path.is_new = false;
            }
        }
    }

    /// Whether the peer has several IPv4 addresses in our LANs, as with Wi-Fi and a cable to one router.
    pub(super) fn has_second_adapter(&self) -> bool {
        self.paths.keys().filter(|at| at.is_ipv4()).count() > 1
    }

    /// The address in use, and the one to compare it with now.
    pub(super) fn due(&self, now: Instant) -> Option<(SocketAddr, SocketAddr)> {
        let current = self.current.filter(|_| self.moves < MAX_MOVES)?;
        let due = self
            .paths
            .iter()
            .filter(|(at, path)| at.ip() != current && path.due.is_some_and(|due| due <= now));
        let (other, _) = due.min_by_key(|(_, path)| (path.failures, !path.is_new))?;
        Some((SocketAddr::new(current, other.port()), *other))
    }

    /// Records a probe's result. Returns whether to migrate.
    pub(super) fn should_move(
        &mut self,
        (from, to): (SocketAddr, SocketAddr),
        outcome: Outcome,
        now: Instant,
    ) -> bool {
        let is_in_use = self.current == Some(from.ip());
        let Some(path) = self.paths.get_mut(&to).filter(|_| is_in_use) else { return false };
        path.due = None;
        if outcome == Outcome::Unreachable {
            // The peer's cable may be plugged in later.
            path.is_new = true;
            path.failures = path.failures.saturating_add(1);
            path.due = Some(now + FIRST_RETRY.saturating_mul(path.failures).min(LONGEST_RETRY));
        }
        let Outcome::Times { current, other } = outcome else { return false };
        let is_new = path.is_new;
        let current = self.best(from, current);
        let other = self.best(to, other);
        let beats = |one: Duration, other| one + one / 4 + NOISE < other;
        let wins = if is_new { !beats(current, other) } else { beats(other, current) };
        self.moves += u32::from(wins);
        wins
    }

    fn best(&mut self, at: SocketAddr, time: Duration) -> Duration {
        let Some(path) = self.paths.get_mut(&at) else { return time };
        path.best = path.best.min(time);
        path.best
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses() -> [SocketAddr; 2] {
        ["10.0.1.2:1", "10.0.2.2:1"].map(|at| at.parse().unwrap())
    }

    fn times(current: u64, other: u64) -> Outcome {
        let [current, other] = [current, other].map(Duration::from_millis);
        Outcome::Times { current, other }
    }

    #[test]
    fn a_new_link_wins_a_tie_and_a_slower_one_never() {
        let all = addresses();
        let now = Instant::now();
        for (known, other, moves) in [(1, 21, true), (1, 40, false), (2, 19, false), (2, 5, true)] {
            let mut choice = Choice::default();
            choice.update(&all[..known], all[0].ip(), now);
            choice.update(&all, all[0].ip(), now);
            let pair = choice.due(now).unwrap();
            assert_eq!(choice.should_move(pair, times(20, other), now), moves, "{known} {other}");
            assert_eq!(choice.due(now + LONGEST_RETRY), None);
        }
    }

    #[test]
    fn a_dead_link_is_tried_again_and_load_does_not_undo_a_move() {
        let all = addresses();
        let now = Instant::now();
        let mut choice = Choice::default();
        choice.update(&all, all[0].ip(), now);
        assert!(!choice.should_move(all.into(), Outcome::Unreachable, now));
        assert_eq!((choice.due(now), choice.due(now + FIRST_RETRY)), (None, Some(all.into())));
        assert!(choice.should_move(all.into(), times(20, 5), now));
        choice.update(&all, all[1].ip(), now);
        assert!(!choice.should_move(choice.due(now).unwrap(), times(90, 20), now));
    }
}

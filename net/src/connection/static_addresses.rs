//! The dial schedule for static addresses, from `--peer` and the address book. Performs no I/O.
//!
//! A `--peer` address is retried for ever with backoff, and each error is reported once per outage. An
//! address book entry gets a few attempts.

use std::collections::HashMap;
use std::time::Duration;

use libp2p::swarm::ConnectionId;
use libp2p::{Multiaddr, PeerId};
use tokio::time::Instant;

use crate::address::Target;
use crate::connection::backoff::backoff;

/// Maximum number of `--peer` addresses.
pub(crate) const MAX_GIVEN: usize = 64;

/// Maximum size of the address book.
pub(crate) const MAX_REMEMBERED: usize = 64;

const MAX_STATIC: usize = MAX_GIVEN + MAX_REMEMBERED;

const REMEMBERED_ATTEMPTS: u32 = 3;

/// Different errors that are reported for one address in one outage.
const MAX_REPORTED: usize = 4;

const FIRST_BACKOFF: Duration = Duration::from_secs(2);

/// An address is retried after a refusal, because another node may take it over.
const BLOCKED_BACKOFF: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DialState {
    Idle,
    Dialing,
    Reached(PeerId),
    /// This node's own address, or an address book entry that never answered.
    Abandoned,
}

#[derive(Debug)]
struct Entry {
    text: String,
    target: Target,
    remembered: bool,
    error: Option<String>,
    /// The errors reported since it was last reached. Those of an unplugged host alternate.
    reported: Vec<String>,
    state: DialState,
    due: Instant,
    attempts: u32,
}

impl Entry {
    /// Whether another address may take its place.
    fn is_free(&self) -> bool {
        self.remembered && self.state == DialState::Abandoned
    }
}

#[derive(Debug)]
pub(crate) struct StaticAddresses {
    own: PeerId,
    all: Vec<Entry>,
    /// Pending dials, each with the index of its address.
    in_flight: HashMap<ConnectionId, usize>,
}

impl StaticAddresses {
    pub(crate) fn new(own: PeerId) -> Self {
        Self { own, all: Vec::new(), in_flight: HashMap::new() }
    }

    /// Adds an address, shown to the user as `text`.
    pub(crate) fn add(&mut self, text: String, target: Target, remembered: bool, now: Instant) {
        if self.all.iter().any(|entry| entry.text == text && !entry.is_free()) {
            return;
        }

        let entry = Entry {
            text,
            target,
            remembered,
            error: None,
            reported: Vec::new(),
            state: DialState::Idle,
            due: now,
            attempts: 0,
        };
        if let Some(free) = self.all.iter_mut().find(|entry| entry.is_free()) {
            *free = entry;
        } else if self.all.len() < MAX_STATIC {
            self.all.push(entry);
        }
    }

    /// Returns the addresses to dial now, and counts the attempts.
    pub(crate) fn due(
        &mut self,
        now: Instant,
        connected: impl Fn(&PeerId) -> bool,
    ) -> Vec<(usize, Target)> {
        let mut due = Vec::new();
        for (index, entry) in self.all.iter_mut().enumerate() {
            if let DialState::Reached(peer) = entry.state
                && !connected(&peer)
            {
                entry.state = DialState::Idle;
            }
            if entry.state == DialState::Idle && now >= entry.due {
                entry.state = DialState::Dialing;
                entry.attempts = entry.attempts.saturating_add(1);
                due.push((index, entry.target.clone()));
            }
        }
        due
    }

    /// Picks one of a host name's addresses, round robin.
    pub(crate) fn choose(&self, index: usize, addresses: &[Multiaddr]) -> Option<Multiaddr> {
        let attempts = self.all.get(index)?.attempts as usize;
        let turn = attempts.saturating_sub(1).checked_rem(addresses.len())?;
        addresses.get(turn).cloned()
    }

    pub(crate) fn begun(&mut self, connection: ConnectionId, index: usize) {
        self.in_flight.insert(connection, index);
    }

    /// Ends a pending dial. Returns the index of its address, if that is a static one.
    pub(crate) fn ended(&mut self, connection: ConnectionId) -> Option<usize> {
        self.in_flight.remove(&connection)
    }

    pub(crate) fn reached(&mut self, index: usize, peer: PeerId, now: Instant) {
        if let Some(entry) = self.all.get_mut(index) {
            entry.state = DialState::Reached(peer);
            entry.attempts = 0;
            entry.error = None;
            entry.reported.clear();
            entry.due = now + FIRST_BACKOFF;
        }
    }

    /// Records a failed dial. Returns the address if the error is new and should be reported.
    pub(crate) fn mark_failed(
        &mut self,
        index: usize,
        error: String,
        now: Instant,
    ) -> Option<String> {
        let entry = self.all.get_mut(index)?;
        let over = entry.remembered && entry.attempts >= REMEMBERED_ATTEMPTS;
        entry.state = if over { DialState::Abandoned } else { DialState::Idle };
        entry.due = now + backoff(FIRST_BACKOFF, entry.attempts, self.own, index);

        let is_new = entry.reported.len() < MAX_REPORTED && !entry.reported.contains(&error);
        if is_new {
            entry.reported.push(error.clone());
        }
        entry.error = Some(error);
        (is_new && !entry.remembered).then(|| entry.text.clone())
    }

    pub(crate) fn retry_now(&mut self, now: Instant) {
        for entry in self.all.iter_mut().filter(|entry| entry.state == DialState::Idle) {
            entry.due = now;
        }
    }

    pub(crate) fn mark_self(&mut self, index: usize) {
        if let Some(entry) = self.all.get_mut(index) {
            entry.state = DialState::Abandoned;
            entry.error = Some("this is the node itself".to_owned());
        }
    }

    pub(crate) fn block(&mut self, peer: PeerId, why: &str, now: Instant) {
        for entry in self.all.iter_mut().filter(|entry| entry.state == DialState::Reached(peer)) {
            entry.error = Some(why.to_owned());
            entry.state = if entry.remembered { DialState::Abandoned } else { DialState::Idle };
            entry.due = now + BLOCKED_BACKOFF;
        }
    }

    /// The addresses that the user gave, each with its last error.
    pub(crate) fn given(&self) -> Vec<(String, Option<String>)> {
        let given = self.all.iter().filter(|entry| !entry.remembered);
        given.map(|entry| (entry.text.clone(), entry.error.clone())).collect()
    }

    pub(crate) fn remembered(&self) -> usize {
        self.all.iter().filter(|entry| entry.remembered).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::backoff::MAX_BACKOFF;

    fn address() -> Multiaddr {
        "/ip4/127.0.0.1/tcp/4001".parse().unwrap()
    }

    fn one(remembered: bool, now: Instant) -> StaticAddresses {
        let mut table = StaticAddresses::new(PeerId::random());
        table.add("there:1".to_owned(), Target::Address(address()), remembered, now);
        table
    }

    fn is_due(table: &mut StaticAddresses, now: Instant) -> bool {
        !table.due(now, |_| false).is_empty()
    }

    #[test]
    fn a_given_address_is_dialed_for_ever_and_its_error_is_reported_once() {
        let mut now = Instant::now();
        let mut table = one(false, now);
        let mut reports = Vec::new();
        for _ in 0..100 {
            assert_eq!(table.due(now, |_| false), [(0, Target::Address(address()))]);
            assert!(!is_due(&mut table, now));
            reports.extend(table.mark_failed(0, "refused".to_owned(), now));
            now += 2 * MAX_BACKOFF;
        }
        assert_eq!(reports, ["there:1"]);
        assert_eq!(table.given(), [("there:1".to_owned(), Some("refused".to_owned()))]);
    }

    #[test]
    fn alternating_errors_are_reported_once_in_each_outage() {
        let now = Instant::now();
        let mut table = one(false, now);
        for _ in 0..2 {
            let errors = ["timed out", "no route to host"].into_iter().cycle().take(20);
            let reports = errors.filter_map(|why| table.mark_failed(0, why.to_owned(), now));
            assert_eq!(reports.count(), 2);
            table.reached(0, PeerId::random(), now);
        }
    }

    #[test]
    fn a_remembered_address_is_tried_a_few_times() {
        let mut now = Instant::now();
        let mut table = one(true, now);
        for _ in 0..REMEMBERED_ATTEMPTS {
            assert!(is_due(&mut table, now));
            assert_eq!(table.mark_failed(0, "refused".to_owned(), now), None);
            now += 2 * MAX_BACKOFF;
        }
        assert!(!is_due(&mut table, now));
        assert!(table.given().is_empty() && table.remembered() == 1);
    }

    #[test]
    fn a_reached_address_is_dialed_again_after_its_peer_is_lost() {
        let now = Instant::now();
        let mut table = one(false, now);
        assert!(is_due(&mut table, now));
        table.reached(0, PeerId::random(), now);
        let later = now + FIRST_BACKOFF;
        assert!(table.due(later, |_| true).is_empty());
        assert!(is_due(&mut table, later));
    }

    #[test]
    fn our_own_address_is_not_redialed() {
        let now = Instant::now();
        let mut table = one(false, now);
        assert!(is_due(&mut table, now));
        table.mark_self(0);
        assert!(!is_due(&mut table, now + 2 * MAX_BACKOFF));
    }

    #[test]
    fn the_address_of_a_refused_peer_is_tried_again_later() {
        let now = Instant::now();
        let peer = PeerId::random();
        let mut table = one(false, now);
        assert!(is_due(&mut table, now));
        table.reached(0, peer, now);
        table.block(peer, "other swarm", now);
        assert!(!is_due(&mut table, now + FIRST_BACKOFF));
        assert!(is_due(&mut table, now + BLOCKED_BACKOFF));
        assert_eq!(table.given()[0].1.as_deref(), Some("other swarm"));
    }

    #[test]
    fn each_attempt_at_a_name_takes_its_next_address() {
        let mut now = Instant::now();
        let mut table = one(false, now);
        let addresses =
            ["/ip4/10.0.0.1/tcp/1", "/ip4/10.0.0.2/tcp/1"].map(|address| address.parse().unwrap());
        let mut chosen = Vec::new();
        for _ in 0..3 {
            assert!(is_due(&mut table, now));
            chosen.extend(table.choose(0, &addresses));
            table.mark_failed(0, "refused".to_owned(), now);
            now += 2 * MAX_BACKOFF;
        }
        assert_eq!(chosen, [&addresses[0], &addresses[1], &addresses[0]].map(Clone::clone));
        assert_eq!(table.choose(0, &[]), None);
    }
}

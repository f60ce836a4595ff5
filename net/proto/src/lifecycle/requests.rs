//! Which machines want a run, and whom they let into it. The network checks the signatures.
//!
//! An allow list is part of the signed request, not of the spec: in the spec, admitting one more machine would start
//! another run.
//!
//! Rule: the result does not depend on the order in which requests arrive. A machine's later request replaces its
//! earlier one, and a withdrawal replaces the request that it names.

use std::collections::{BTreeMap, BTreeSet};

/// Machines that have asked for one run.
pub const MAX_REQUESTS: usize = 128;

/// Entries in all allow lists of one run.
pub const MAX_LISTED: usize = 12_000;

/// The permanent public key of a machine.
pub type MachineKey = [u8; 32];

/// The stamp after `last`, whatever the clock says. The number before it is left for the run's announcement.
pub fn next_stamp(last: u64, clock_ms: u64) -> u64 {
    clock_ms.max(last.saturating_add(2))
}

/// One machine's request. The greater one holds.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Request {
    /// It grows with each request of that machine, for any run. Normally it is the time in ms since 1970.
    pub stamp: u64,
    pub is_withdrawn: bool,
    /// The machine's allow list. It still binds the run after a withdrawal.
    pub allowed: Option<BTreeSet<MachineKey>>,
    pub signature: Vec<u8>,
}

impl Request {
    fn listed(&self) -> usize {
        self.allowed.as_ref().map_or(0, BTreeSet::len)
    }
}

/// The requests for one run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Requests {
    by_machine: BTreeMap<MachineKey, Request>,
    /// An allow list did not fit, so nobody can be admitted safely.
    lacks_a_list: bool,
}

impl Requests {
    pub fn get(&self, machine: &MachineKey) -> Option<&Request> {
        self.by_machine.get(machine)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&MachineKey, &Request)> {
        self.by_machine.iter()
    }

    pub fn is_news(&self, machine: &MachineKey, request: &Request) -> bool {
        Some(request) > self.get(machine)
    }

    pub fn insert(&mut self, machine: MachineKey, request: Request) {
        if !self.is_news(&machine, &request) {
            return;
        }
        let others = self.by_machine.iter().filter(|(other, _)| **other != machine);
        let listed: usize = others.clone().map(|(_, other)| other.listed()).sum();
        if others.count() < MAX_REQUESTS && listed + request.listed() <= MAX_LISTED {
            self.by_machine.insert(machine, request);
        } else {
            self.lacks_a_list |= request.allowed.is_some();
        }
    }

    /// The machines whose requests stand.
    pub fn requesters(&self) -> impl Iterator<Item = &MachineKey> {
        self.iter().filter(|(_, request)| !request.is_withdrawn).map(|(machine, _)| machine)
    }

    /// Whether the run had requests, and all are withdrawn. A full table may lack one, so it never counts.
    pub fn is_stopped(&self) -> bool {
        (1..MAX_REQUESTS).contains(&self.by_machine.len()) && self.requesters().next().is_none()
    }

    /// Whether all machines that still want this run, and at least one machine, have since asked for the `other`.
    pub fn is_superseded_by(&self, other: &Self) -> bool {
        let has_moved_on = |(machine, own): (&MachineKey, &Request)| {
            other.get(machine).is_some_and(|later| later.stamp > own.stamp)
        };
        self.iter().any(has_moved_on)
            && self.iter().filter(|(_, request)| !request.is_withdrawn).all(has_moved_on)
    }

    /// Whether another machine's allow list binds `me`.
    pub fn binds(&self, me: &MachineKey) -> bool {
        self.iter().any(|(machine, request)| machine != me && request.allowed.is_some())
    }

    /// Whether `me` may let `peer` take part in the run, or learn anything of it.
    ///
    /// A machine that has asked with a list follows that. Any other follows the lists of all that have asked.
    pub fn admits(&self, me: &MachineKey, peer: &MachineKey) -> bool {
        let allows = |(machine, request): (&MachineKey, &Request)| {
            machine == peer || request.allowed.as_ref().is_none_or(|list| list.contains(peer))
        };
        match self.get(me).filter(|own| own.allowed.is_some()) {
            Some(own) => allows((me, own)),
            None => me == peer || (!self.lacks_a_list && self.iter().all(allows)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(stamp: u64, allowed: Option<&[u8]>) -> Request {
        let allowed = allowed.map(|list| list.iter().map(|byte| [*byte; 32]).collect());
        Request { stamp, is_withdrawn: false, allowed, signature: Vec::new() }
    }

    fn admitted(requests: &Requests, me: u8) -> Vec<u8> {
        (0..6).filter(|peer| requests.admits(&[me; 32], &[*peer; 32])).collect()
    }

    #[test]
    fn a_helper_follows_all_lists_and_only_their_signers_change_them() {
        let mut requests = Requests::default();
        requests.insert([0; 32], request(1, Some(&[1, 2, 3])));
        requests.insert([5; 32], request(9, None));
        assert_eq!(admitted(&requests, 2), [0, 1, 2, 3]);
        requests.insert([1; 32], request(1, Some(&[0, 2, 4])));
        assert_eq!(admitted(&requests, 2), [0, 1, 2]);
        assert_eq!(admitted(&requests, 0), [0, 1, 2, 3]);
        requests.insert([0; 32], request(2, Some(&[1, 2, 4])));
        requests.insert([0; 32], request(0, None));
        assert_eq!(admitted(&requests, 2), [0, 1, 2, 4]);
    }

    #[test]
    fn a_list_that_does_not_fit_closes_the_run() {
        let mut requests = Requests::default();
        for byte in 0..MAX_REQUESTS as u8 {
            requests.insert([byte; 32], request(1, None));
        }
        assert_eq!(admitted(&requests, 2).len(), 6);
        requests.insert([255; 32], request(1, Some(&[2, 3])));
        assert_eq!(admitted(&requests, 2), [2]);
    }
}

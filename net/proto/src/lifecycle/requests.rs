//! Which machines want a run, and which of them still lack its model. The network checks the signatures.
//!
//! Rule: the result does not depend on the order in which requests arrive. A machine's later request replaces its
//! earlier one, and a request's later status replaces its earlier one.

use std::collections::BTreeMap;

/// Machines that have asked for one run.
pub const MAX_REQUESTS: usize = 128;

pub use crate::MachineKey;

/// The stamp after `last`, whatever the clock says. The number before it is left for the run's announcement.
pub fn next_stamp(last: u64, clock_ms: u64) -> u64 {
    clock_ms.max(last.saturating_add(2))
}

/// What has become of a request. It only moves down this list.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Status {
    #[default]
    Open,
    /// Another member of the room has stopped the run.
    StoppedBy(MachineKey),
    /// The machine has the finished model.
    Delivered,
    /// The machine itself has given the run up.
    Withdrawn,
}

/// One machine's request. The greater one holds.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Request {
    /// It grows with each request of that machine, for any run. Normally it is the time in ms since 1970.
    pub stamp: u64,
    pub status: Status,
    /// The machine's name, which others show after it has left.
    pub name: Option<String>,
    pub signature: Vec<u8>,
}

impl Request {
    /// Whether the machine still wants the run to be trained, or its model to be served.
    pub fn stands(&self) -> bool {
        matches!(self.status, Status::Open | Status::Delivered)
    }
}

/// The requests for one run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Requests {
    by_machine: BTreeMap<MachineKey, Request>,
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
        let has_room = self.by_machine.len() < MAX_REQUESTS || self.get(&machine).is_some();
        if has_room && self.is_news(&machine, &request) {
            self.by_machine.insert(machine, request);
        }
    }

    fn standing(&self) -> impl Iterator<Item = (&MachineKey, &Request)> {
        self.iter().filter(|(_, request)| request.stands())
    }

    /// The machines whose requests stand.
    pub fn requesters(&self) -> impl Iterator<Item = &MachineKey> {
        self.standing().map(|(machine, _)| machine)
    }

    /// The earliest request that stands.
    pub fn first(&self) -> Option<&Request> {
        self.standing().map(|(_, request)| request).min_by_key(|request| request.stamp)
    }

    /// Whether a machine has the finished model, so that the run is complete.
    pub fn is_delivered(&self) -> bool {
        self.iter().any(|(_, request)| request.status == Status::Delivered)
    }

    /// Whether a machine lacks the model, and has not given it up. A stop by another member gives up nothing.
    pub fn awaits_model(&self) -> bool {
        self.iter()
            .any(|(_, request)| matches!(request.status, Status::Open | Status::StoppedBy(_)))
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
        self.iter().any(has_moved_on) && self.standing().all(has_moved_on)
    }

    /// Whether all machines that want this run, and at least one, had asked for the `other` before and still want it.
    pub fn were_made_after(&self, other: &Self) -> bool {
        let was_there = |(machine, own): (&MachineKey, &Request)| {
            other.get(machine).is_some_and(|earlier| earlier.stands() && earlier.stamp < own.stamp)
        };
        self.first().is_some() && self.standing().all(was_there)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWNER: MachineKey = [0; 32];
    const STOPPED: Status = Status::StoppedBy([1; 32]);

    /// Whether the run is stopped, and whether its model is awaited, in either order of arrival.
    fn outcome(history: &[(u64, Status)]) -> (bool, bool) {
        let [mut forwards, mut backwards] = [Requests::default(), Requests::default()];
        let request = |&(stamp, status)| Request { stamp, status, ..Request::default() };
        history.iter().for_each(|step| forwards.insert(OWNER, request(step)));
        history.iter().rev().for_each(|step| backwards.insert(OWNER, request(step)));
        assert_eq!(forwards, backwards);
        (forwards.is_stopped(), forwards.awaits_model())
    }

    #[test]
    fn any_member_stops_a_run_but_only_its_owner_releases_the_model() {
        let asked = (1, Status::Open);
        assert_eq!(outcome(&[asked]), (false, true));
        assert_eq!(outcome(&[asked, (1, STOPPED)]), (true, true));
        assert_eq!(outcome(&[asked, (1, Status::Delivered)]), (false, false));
        assert_eq!(outcome(&[asked, (1, STOPPED), (1, Status::Withdrawn)]), (true, false));
        assert_eq!(outcome(&[asked, (1, STOPPED), (3, Status::Open)]), (false, true));
    }
}

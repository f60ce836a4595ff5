//! How many helpers a run takes, and which. The others wait outside, where they cost it nothing.
//!
//! A run announces two numbers of seats, of which helpers take the highest that they hear. The gradual number counts
//! the present trainers and the spare workers; it is for a helper on Wi-Fi, or one that has been surplus in this run.
//! The number for all other helpers counts every machine that the run could use on a perfect network, and equals the
//! gradual one once a worker is not needed, or two train on Wi-Fi. Helpers take the lowest announced number of members.
//! Members that are paused, late or only look take no seat.
//!
//! Rule: a run keeps the workers that its placement uses, and a few spare ones. Waiting machines form a queue that each can
//! compute, so that they do not all come at once.

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};

use crate::{Idle, NodeId, Pace};

/// The idle workers that a run keeps. They hold the replicas, and take over at once when a worker is lost.
pub const SPARE_WORKERS: u16 = 2;

/// Benchmarks of equal machines differ, so a machine needs this share of a worker's speed to displace it.
///
/// A waiting helper does not count the members that it would displace, nor the wireless ones while it is wired. An idle
/// helper leaves if the spare workers are better, and a machine that asked for the run is in it. A keeper of a tuning's
/// photos neither queues nor leaves.
const CLEARLY_FASTER_PERCENT: u64 = 150;

/// What a helper tells all peers about its machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    /// The machine's speed in a benchmark that is the same for all; 0 if unknown.
    pub speed: u32,
    pub is_wireless: bool,
    /// Drawn at random, to order equal machines.
    pub lot: u32,
}

impl Offer {
    fn is_clearly_better_than(self, other: Self) -> bool {
        let needed = u64::from(other.speed) * CLEARLY_FASTER_PERCENT / 100;
        let is_faster = other.speed > 0 && u64::from(self.speed) >= needed;
        is_faster || (other.is_wireless && !self.is_wireless)
    }
}

/// The number of members that a run wants, as one of them sees it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seats {
    /// Its present trainers and the spare ones. This grows for as long as each newcomer gets work.
    pub gradual: u16,
    /// All that it could use, unless it has shown that it needs no more. On Wi-Fi their downloads would only queue up.
    pub at_once: u16,
    /// Its present members. A helper outside may not reach them all.
    pub taken: u16,
    /// Whether a worker is idle because of the network.
    pub is_limited_by_link: bool,
}

impl Seats {
    /// The seats that a helper assumes until a member has announced them.
    pub fn assumed(useful_workers: u16) -> Self {
        let at_once = useful_workers + SPARE_WORKERS;
        Self { gradual: 1 + SPARE_WORKERS, at_once, taken: 0, is_limited_by_link: false }
    }

    /// What a helper makes of two announcements. A member that lies can thus keep nobody out.
    #[must_use]
    pub fn most_generous(self, other: Self) -> Self {
        Self {
            gradual: self.gradual.max(other.gradual),
            at_once: self.at_once.max(other.at_once),
            taken: self.taken.min(other.taken),
            is_limited_by_link: self.is_limited_by_link && other.is_limited_by_link,
        }
    }

    /// The seats of a run with these workers, this many `members` in all, and work for `useful_workers` on a perfect network.
    pub fn of(paces: &[Pace], members: usize, useful_workers: u16, spare_workers: u16) -> Self {
        let count = |idle| paces.iter().filter(|pace| pace.idle == idle).count() as u16;
        let trainers = count(None);
        let on_slow_links = count(Some(Idle::SlowLink));
        let not_needed = count(Some(Idle::NotNeeded));
        // A member that is paused, late or only looks must not keep a helper out.
        let absent = (members as u16).saturating_sub(trainers + on_slow_links + not_needed);
        let gradual = trainers.min(useful_workers) + spare_workers + absent;

        let wireless = paces.iter().filter(|pace| pace.is_wireless && pace.idle.is_none());
        let is_saturated = not_needed > 0 || wireless.count() > 1;
        let most = useful_workers + spare_workers + absent + on_slow_links;
        Self {
            gradual,
            at_once: if is_saturated { gradual } else { most },
            taken: members as u16,
            is_limited_by_link: on_slow_links > 0,
        }
    }
}

/// Whether `me` is idle, and `spare_workers` better ones are idle too.
pub fn is_surplus(paces: &[Pace], me: NodeId, spare_workers: u16) -> bool {
    let mut spare =
        paces.iter().filter(|pace| matches!(pace.idle, Some(Idle::NotNeeded | Idle::SlowLink)));
    let rank = |pace: &Pace| (pace.idle == Some(Idle::SlowLink), Reverse(pace.speed), pace.peer);
    let all = spare.clone();
    let Some(own) = spare.find(|pace| pace.peer == me) else { return false };
    let better = all.filter(|other| rank(other) < rank(own));
    better.count() >= spare_workers.into()
}

/// The machines in a run and before its door, as a helper outside sees them.
#[derive(Clone, Debug, Default)]
pub struct Crowd {
    pub seats: Seats,
    /// The run's members, including the ones that still fetch its data.
    pub members: Vec<Offer>,
    /// The other helpers without work.
    pub waiting: Vec<Offer>,
    /// This machine's offer; `None` if it joins in any case.
    pub own: Option<Offer>,
}

impl Crowd {
    /// The seats that this machine could take, if nobody else waited. One that `was_spare` there displaces nobody.
    pub(super) fn free_seats(&self, was_spare: bool) -> usize {
        let Some(own) = self.own else { return usize::MAX };
        let seats =
            if was_spare || own.is_wireless { self.seats.gradual } else { self.seats.at_once };
        let keeps_seat = |member: &&Offer| was_spare || !own.is_clearly_better_than(**member);
        let unseen = usize::from(self.seats.taken).saturating_sub(self.members.len());
        usize::from(seats).saturating_sub(unseen + self.members.iter().filter(keeps_seat).count())
    }

    /// The waiting machines that come before this one.
    pub(super) fn place(&self) -> usize {
        let rank = |offer: &Offer| (offer.is_wireless, Reverse(offer.speed), offer.lot);
        let Some(own) = self.own.as_ref().map(rank) else { return 0 };
        self.waiting.iter().filter(|other| rank(other) < own).count()
    }
}

#[cfg(test)]
#[path = "seats_tests.rs"]
mod tests;

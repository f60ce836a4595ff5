//! Tells the helpers outside a run how many machines it wants.
//!
//! Rule: only a few members say it, because each change goes to every waiting helper. The helpers take the highest number, so
//! a member that lies can only let more of them in.

use std::sync::OnceLock;

use ffp2p_net::Handle;
use ffp2p_proto::{
    Config, Pace, RunPlan,
    phases::Seat,
    seats::{SPARE_WORKERS, Seats},
};

use crate::train::sim::useful_machines;

/// The workers with the smallest keys that speak for the run, besides the machines that have asked for it.
const SPEAKERS: usize = 2;

#[derive(Debug)]
pub(crate) struct Seating {
    plan: RunPlan,
    /// Computed on first use, because that takes a while and most members never need it.
    useful_workers: OnceLock<u16>,
    spare_workers: u16,
    has_asked: bool,
}

impl Seating {
    pub(crate) fn new(plan: RunPlan, config: &Config, has_asked: bool) -> Self {
        let replicas = u8::try_from(config.replicas).unwrap_or(u8::MAX);
        let spare_workers = SPARE_WORKERS.max(replicas.into());
        Self { plan, useful_workers: OnceLock::new(), spare_workers, has_asked }
    }

    /// Announces the seats of a run with this many `members`, if that falls to this node. Returns its own seat.
    pub(crate) fn update(
        &self,
        net: &Handle,
        paces: &[Pace],
        members: usize,
        is_keeper: bool,
    ) -> Option<Seat> {
        let seat = Seat::among(paces, net.id(), self.spare_workers);
        let place = paces.iter().filter(|pace| pace.peer < net.id()).count();
        if self.has_asked || (seat.is_some() && place < SPEAKERS) {
            let useful = self.useful_workers.get_or_init(|| useful_machines(&self.plan) as u16);
            net.set_seats(Some(Seats::of(paces, members, *useful, self.spare_workers)));
        } else {
            net.set_seats(None);
        }
        seat.map(|seat| Seat { is_keeper, ..seat })
    }
}

//! Records the search for peers, for the report.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use libp2p::PeerId;

use crate::access::refusal::Refusal;
use crate::access::refusal::Rejection;
use crate::address;
use crate::connection::dialer::Dialer;
use crate::connection::peers::Peer;
use crate::discovery::report::{MdnsReport, Report};
use crate::wire::greeting::Greeting;

const MAX_HEARD: usize = 256;

const MAX_REFUSED: usize = 64;

#[derive(Debug)]
pub(crate) struct SearchLog {
    uses_mdns: bool,
    heard: BTreeSet<PeerId>,
    rendezvous: Option<(PathBuf, usize)>,

    /// The display address and latest reason, by IP.
    refused: BTreeMap<IpAddr, (String, Refusal)>,
    copies: BTreeSet<IpAddr>,
}

impl SearchLog {
    pub(crate) fn new(uses_mdns: bool, rendezvous: Option<PathBuf>) -> Self {
        Self {
            uses_mdns,
            heard: BTreeSet::new(),
            rendezvous: rendezvous.map(|folder| (folder, 0)),

            refused: BTreeMap::new(),
            copies: BTreeSet::new(),
        }
    }

    pub(crate) fn heard(&mut self, peer: PeerId) {
        if self.heard.len() < MAX_HEARD {
            self.heard.insert(peer);
        }
    }

    pub(crate) fn has_heard(&self, peer: &PeerId) -> bool {
        self.heard.contains(peer)
    }

    pub(crate) fn neighbours(&mut self, count: usize) {
        if let Some((_, files)) = &mut self.rendezvous {
            *files = count;
        }
    }

    /// Records a refusal in either direction; `at` is the address to display. Returns whether it is new.
    pub(crate) fn refused(&mut self, ips: &[IpAddr], at: String, why: &Refusal) -> bool {
        // Keep the more specific reason.
        if *why == Refusal::Handshake(Rejection::HungUp)
            && ips.iter().any(|ip| self.refused.contains_key(ip))
        {
            return false;
        }

        let known = ips.iter().find_map(|ip| self.refused.get(ip)).filter(|(_, old)| old == why);
        // Prefer a dialed address, which includes the port, and then IPv4.
        let rank = |at: &str| at.parse::<SocketAddr>().ok().map(|at| at.is_ipv4());
        let at = match known {
            Some((old, _)) if rank(old) > rank(&at) => old.clone(),
            _ => at,
        };
        let is_new = known.is_none();

        for ip in ips {
            if self.refused.len() < MAX_REFUSED || self.refused.contains_key(ip) {
                self.refused.insert(*ip, (at.clone(), why.clone()));
            }
        }
        is_new
    }

    /// Forgets that this peer was rejected before it had the code.
    pub(crate) fn admitted(&mut self, peer: &Peer) {
        let listens = Vec::from_iter(peer.addresses().iter().filter_map(address::socket));
        self.refused.retain(|ip, (at, why)| {
            // Another node of that host may still be in another room.
            let is_peer = match at.parse::<SocketAddr>() {
                Ok(at) => peer.is_at(ip) && listens.iter().any(|own| own.port() == at.port()),
                Err(_) => peer.is_at(ip),
            };
            !(is_peer && matches!(why, Refusal::Handshake(_)))
        });
    }

    /// Records another machine with our identity. Returns whether it is new.
    pub(crate) fn copied(&mut self, at: IpAddr) -> bool {
        self.copies.len() < MAX_REFUSED && self.copies.insert(at)
    }

    /// Forgets the refusals, which may be long past when the next run begins.
    pub(crate) fn forget_refusals(&mut self) {
        self.refused.clear();
    }

    pub(crate) fn report(
        &self,
        own: &Greeting,
        listening: Vec<SocketAddr>,
        everywhere: bool,
        dialer: &Dialer,
    ) -> Report {
        let mdns =
            if self.uses_mdns { MdnsReport::Heard(self.heard.len()) } else { MdnsReport::Off };
        let refused: BTreeMap<_, _> = self.refused.values().cloned().collect();
        Report {
            swarm: own.swarm.clone(),
            run: None,
            listening,
            everywhere,
            mdns,
            peers: dialer.given(),
            unreached: dialer.unreached(),
            rendezvous: self.rendezvous.clone(),
            remembered: dialer.remembered(),
            other_runs: Vec::new(),
            met: Vec::new(),
            refused: refused.into_iter().collect(),
            copies: self.copies.iter().copied().collect(),
        }
    }
}

//! Records the search for peers, for the report.
//!
//! A node reports being alone once, after [`ALONE_AFTER`], and again only after losing all its peers.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use ffp2p_proto::Hash;
use libp2p::PeerId;
use tokio::time::Instant;

use crate::access::refusal::Refusal;
use crate::access::rejection::Rejection;
use crate::connection::dialer::Dialer;
use crate::discovery::report::{MdnsReport, Report};
use crate::wire::greeting::Greeting;

pub(crate) const ALONE_AFTER: Duration = Duration::from_secs(10);

const MAX_HEARD: usize = 256;

const MAX_OTHER_RUNS: usize = 16;

const MAX_REFUSED: usize = 64;

#[derive(Debug)]
pub(crate) struct SearchLog {
    /// `None` without a run, while a peer is connected, or after the report.
    alone_since: Option<Instant>,
    /// Whether mDNS runs, or why not.
    mdns: Option<Result<(), String>>,
    heard: BTreeSet<PeerId>,
    rendezvous: Option<(PathBuf, usize)>,
    other_runs: BTreeSet<Hash>,
    /// The display address and latest reason, by IP.
    refused: BTreeMap<IpAddr, (String, Refusal)>,
    copies: BTreeSet<IpAddr>,
}

impl SearchLog {
    pub(crate) fn new(
        mdns: Option<Result<(), String>>,
        rendezvous: Option<PathBuf>,
        has_run: bool,
        now: Instant,
    ) -> Self {
        Self {
            alone_since: has_run.then_some(now),
            mdns,
            heard: BTreeSet::new(),
            rendezvous: rendezvous.map(|folder| (folder, 0)),
            other_runs: BTreeSet::new(),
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

    pub(crate) fn other_run(&mut self, run: Hash) {
        if self.other_runs.len() < MAX_OTHER_RUNS {
            self.other_runs.insert(run);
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
        // Prefer a dialed address, which includes the port.
        let at = match known {
            Some((old, _)) if old.len() > at.len() => old.clone(),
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

    /// Records another machine with our identity. Returns whether it is new.
    pub(crate) fn copied(&mut self, at: IpAddr) -> bool {
        self.copies.len() < MAX_REFUSED && self.copies.insert(at)
    }

    /// Records that a peer of our run has connected.
    pub(crate) fn found(&mut self) {
        self.alone_since = None;
    }

    /// Records that the last peer of our run has disconnected.
    pub(crate) fn lost_all(&mut self, now: Instant) {
        self.alone_since = Some(now);
    }

    /// Returns true once when the report is due.
    pub(crate) fn should_report_alone(&mut self, now: Instant) -> bool {
        let due = self.alone_since.is_some_and(|since| now >= since + ALONE_AFTER);
        if due {
            self.alone_since = None;
        }
        due
    }

    pub(crate) fn report(
        &self,
        own: &Greeting,
        listening: Vec<SocketAddr>,
        everywhere: bool,
        dialer: &Dialer,
    ) -> Report {
        let mdns = match &self.mdns {
            None => MdnsReport::Off,
            Some(Err(why)) => MdnsReport::Failed(why.clone()),
            Some(Ok(())) => MdnsReport::Heard(self.heard.len()),
        };
        let refused: BTreeMap<_, _> = self.refused.values().cloned().collect();
        Report {
            swarm: own.swarm.clone(),
            run: own.run,
            listening,
            everywhere,
            mdns,
            peers: dialer.given(),
            unreached: dialer.unreached(),
            rendezvous: self.rendezvous.clone(),
            remembered: dialer.remembered(),
            other_runs: self.other_runs.iter().copied().collect(),
            met: Vec::new(),
            refused: refused.into_iter().collect(),
            copies: self.copies.iter().copied().collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn being_alone_is_reported_once_and_again_after_a_loss() {
        let now = Instant::now();
        let later = now + ALONE_AFTER;
        let mut search = SearchLog::new(None, None, true, now);
        assert!(!search.should_report_alone(now));
        assert!(search.should_report_alone(later));
        assert!(!search.should_report_alone(later));
        search.lost_all(later);
        search.found();
        assert!(!search.should_report_alone(later + ALONE_AFTER));
        search.lost_all(later);
        assert!(search.should_report_alone(later + ALONE_AFTER));
    }

    #[test]
    fn a_node_that_looks_for_no_run_is_never_alone() {
        let now = Instant::now();
        let mut search = SearchLog::new(None, None, false, now);
        assert!(!search.should_report_alone(now + ALONE_AFTER));
    }
}

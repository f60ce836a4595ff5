//! The report of a node without peers: each discovery mechanism, its outcome, and what to do next.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use ffp2p_proto::Hash;

use crate::access::refusal::Refusal;
use crate::access::refusal::Rejection;
use crate::connection::unreachable::UnreachablePeer;

/// Maximum entries listed per section.
const MAX_SHOWN: usize = 8;

/// The reason in [`MdnsReport::Failed`] if the port cannot be shared. That released type keeps a reason as a string.
pub(crate) const PORT_TAKEN: &str = "another program holds UDP 5353, and does not share it";

/// Outcome of multicast DNS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MdnsReport {
    /// Disabled.
    Off,
    /// Running; this many peers were discovered.
    Heard(usize),
    /// Running, but this machine does not receive its own multicast.
    Deaf,
    /// Unavailable, for this reason.
    Failed(String),
}

/// A connected peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Met {
    /// Its name.
    pub name: String,
    /// The listen addresses that it advertises.
    pub listens: Vec<SocketAddr>,
    /// The run that it trains.
    pub run: Option<Hash>,
    /// Whether the connection is inbound.
    pub came: bool,
    /// Whether it was heard by multicast DNS.
    pub heard: bool,
}

/// Everything that was tried to find peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The swarm's name.
    pub swarm: String,
    /// The run that was looked for.
    pub run: Option<Hash>,
    /// The addresses at which other machines can reach this node, the likeliest first; loopback only
    /// if there is nothing else.
    pub listening: Vec<SocketAddr>,
    /// Whether it listens on every interface.
    pub everywhere: bool,
    /// The outcome of multicast DNS.
    pub mdns: MdnsReport,
    /// The `--peer` addresses, each with its last error.
    pub peers: Vec<(String, Option<String>)>,
    /// Discovered peers that are unreachable.
    pub unreached: Vec<UnreachablePeer>,
    /// The rendezvous folder, and the number of other nodes in it.
    pub rendezvous: Option<(PathBuf, usize)>,
    /// Number of address book entries dialed.
    pub remembered: usize,
    /// Runs that peers of this swarm train.
    pub other_runs: Vec<Hash>,
    /// Connected peers of this swarm, in any run.
    pub met: Vec<Met>,
    /// Refusals in either direction, by address.
    pub refused: Vec<(String, Refusal)>,
    /// Addresses of other machines with this machine's identity.
    pub copies: Vec<IpAddr>,
}

impl Report {
    /// Addresses of nodes in other rooms.
    pub fn locked(&self) -> Vec<String> {
        let locked =
            self.refused.iter().filter(|(_, why)| *why == Refusal::Handshake(Rejection::OtherRoom));
        // Prefer dialed addresses, which have a port; inbound ones are probably the same nodes.
        let (dialed, others): (Vec<_>, Vec<_>) =
            locked.map(|(at, _)| at.clone()).partition(|at| at.parse::<SocketAddr>().is_ok());
        if dialed.is_empty() { others } else { dialed }
    }

    /// Whether a discovered peer may still describe a run.
    #[doc(hidden)]
    pub fn expects_answers(&self) -> bool {
        let heard = if let MdnsReport::Heard(heard) = self.mdns { heard } else { 0 };
        let idle = self.met.iter().filter(|met| met.run.is_none()).count();
        self.awaits_a_peer()
            || heard.max(self.met.len()) > idle + self.unreached.len() + self.refused.len()
    }

    /// Whether a peer is known to be there that has a run, or that has neither answered nor failed yet.
    #[doc(hidden)]
    pub fn awaits_a_peer(&self) -> bool {
        self.met.iter().any(|met| met.run.is_some())
            || self.unreached.iter().any(|peer| peer.awaited_at().is_some())
    }

    /// An address another machine could dial.
    fn reachable(&self) -> Option<&SocketAddr> {
        self.listening.first().filter(|at| !at.ip().is_loopback())
    }

    fn tried(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let listening: Vec<_> = self.listening.iter().map(ToString::to_string).collect();
        let listening = if listening.is_empty() { "nowhere" } else { &listening.join(", ") };
        write!(f, "\n  listening:   {listening}")?;
        match &self.mdns {
            MdnsReport::Off => f.write_str("\n  mDNS:        not used")?,
            MdnsReport::Heard(1) => f.write_str("\n  mDNS:        1 peer heard")?,
            MdnsReport::Heard(heard) => write!(f, "\n  mDNS:        {heard} peers heard")?,
            MdnsReport::Failed(why) => write!(f, "\n  mDNS:        does not work here: {why}")?,
            MdnsReport::Deaf => f.write_str(
                "\n  mDNS:        this machine does not hear itself: a firewall keeps UDP 5353 out",
            )?,
        }
        for (peer, error) in &self.peers {
            let error = error.as_deref().unwrap_or("no answer yet");
            write!(f, "\n  --peer:      {peer}: {error}")?;
        }
        for peer in self.unreached.iter().take(MAX_SHOWN) {
            write!(f, "\n  not reached: {peer}")?;
        }
        if self.unreached.len() > MAX_SHOWN {
            write!(f, "\n  not reached: {} more", self.unreached.len() - MAX_SHOWN)?;
        }
        if let Some((folder, files)) = &self.rendezvous {
            write!(f, "\n  this host:   {files} other nodes in {}", folder.display())?;
        }
        if self.remembered > 0 {
            write!(f, "\n  remembered:  {} addresses of earlier peers dialed", self.remembered)?;
        }
        if !self.other_runs.is_empty() {
            let short: Vec<String> = self.other_runs.iter().map(Hash::short).collect();
            write!(f, "\n  other runs:  {}", short.join(", "))?;
        }
        for (at, why) in self.refused.iter().take(MAX_SHOWN) {
            write!(f, "\n  refused:     {at}: {why}")?;
        }
        for at in self.copies.iter().take(MAX_SHOWN) {
            write!(f, "\n  identity:    {at} has the same: a shared home or a cloned disk")?;
        }
        Ok(())
    }

    fn advice(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("\n  next:        ")?;
        let reachable = self.reachable();
        if !self.other_runs.is_empty() {
            f.write_str("to be in one run with others, start with the same settings as theirs")
        } else if let Some((_, why)) = self.refused.first() {
            f.write_str(match why {
                Refusal::Handshake(Rejection::HungUp) => "run `ffp2p doctor` on that machine",
                Refusal::OtherSwarm(_) => "give every node the same swarm name",
                Refusal::Handshake(Rejection::OtherRoom) => {
                    "to train with those machines, type `ffp2p room join` and enter their code"
                }
                Refusal::OtherVersion { .. }
                | Refusal::OtherProgram
                | Refusal::Handshake(Rejection::OtherVersion) => {
                    "run the same build on every machine"
                }
            })
        } else if reachable.is_none() && self.everywhere {
            f.write_str("no network interface but loopback is up: connect the machine; nodes of ")?;
            f.write_str("this host find each other without")
        } else if let Some(at) = self.unreached.iter().find_map(UnreachablePeer::without_route) {
            write!(
                f,
                "a node is there, but no route leads to {at}: put both machines in one network"
            )
        } else if let Some(port) = self.unreached.iter().find_map(UnreachablePeer::behind_firewall)
        {
            f.write_str("a node is there, but a firewall may keep connections out: ")?;
            write!(f, "on that machine let TCP {port} in")?;
            match reachable {
                Some(at) if self.run.is_some() => write!(f, ", or TCP {} on this one", at.port()),
                _ => Ok(()),
            }
        } else if let Some((peer, _)) = self.peers.iter().find(|(_, error)| error.is_some()) {
            write!(f, "see that a node runs at {peer} and that no firewall keeps connections out")
        } else if matches!(&self.mdns, MdnsReport::Failed(why) if why == PORT_TAKEN) {
            f.write_str("end that program, or name a node with --peer HOST:PORT")
        } else if let MdnsReport::Failed(_) | MdnsReport::Deaf = self.mdns {
            f.write_str("let UDP 5353 out and in, if a firewall here blocks it, or ")?;
            f.write_str("name a node with --peer HOST:PORT")
        } else if self.run.is_none() {
            f.write_str("see that a node runs, and that firewalls let TCP to its port ")?;
            f.write_str(if self.mdns == MdnsReport::Off { "in" } else { "and UDP 5353 (mDNS) in" })
        } else if let Some(at) = reachable {
            write!(f, "start another node with --peer {at}, and let the firewall here pass ")?;
            write!(f, "TCP {} (and UDP 5353 for mDNS)", at.port())
        } else {
            f.write_str("leave --listen out, so that other machines can connect")
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "no peer found in the swarm \"{}\"", self.swarm)?;
        if let Some(run) = &self.run {
            write!(f, " for run {}", run.short())?;
        }
        self.tried(f)?;
        self.advice(f)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::connection::unreachable::Via;

    pub(crate) fn report() -> Report {
        Report {
            swarm: "default".to_owned(),
            run: Some(Hash([0xab; 32])),
            listening: vec!["10.0.0.7:4477".parse().unwrap()],
            everywhere: true,
            mdns: MdnsReport::Heard(0),
            peers: vec![("lab:4001".to_owned(), Some("connection refused".to_owned()))],
            unreached: Vec::new(),
            rendezvous: Some(("/run/ffp2p".into(), 0)),
            remembered: 2,
            other_runs: Vec::new(),
            met: Vec::new(),
            refused: Vec::new(),
            copies: Vec::new(),
        }
    }

    #[test]
    fn answers_are_expected_from_peers_that_may_have_a_run() {
        let met = |run| Met {
            name: "attic".to_owned(),
            listens: Vec::new(),
            run,
            came: false,
            heard: true,
        };
        let one = Report { mdns: MdnsReport::Heard(1), ..report() };
        assert!(one.expects_answers() && !report().expects_answers());
        assert!(Report { met: vec![met(Some(Hash([1; 32])))], ..one.clone() }.expects_answers());
        // Another surveying node, then a locked node.
        assert!(!Report { met: vec![met(None)], ..one.clone() }.expects_answers());
        let locked = vec![("10.0.0.8:4477".to_owned(), Refusal::Handshake(Rejection::OtherRoom))];
        assert!(!Report { refused: locked, ..one }.expects_answers());
    }

    #[test]
    fn it_names_every_way_and_a_next_step() {
        let text = report().to_string();
        for part in [
            "abababab",
            "10.0.0.7",
            "0 peers heard",
            "lab:4001: connection refused",
            "/run/ffp2p",
            "2 addresses",
            "a node runs at lab:4001",
        ] {
            assert!(text.contains(part), "{part} is missing in:\n{text}");
        }
    }

    #[test]
    fn a_peer_that_is_heard_and_not_reached_seems_to_have_a_firewall() {
        let tried = vec![("10.0.0.8:4478".to_owned(), "timed out".to_owned())];
        let peer = UnreachablePeer { via: Via::Mdns, tried };
        let text = Report { unreached: vec![peer.clone(); 10], ..report() }.to_string();
        for part in [
            "10.0.0.8:4478: timed out; heard by mDNS",
            "2 more",
            "on that machine let TCP 4478 in, or TCP 4477 on this one",
        ] {
            assert!(text.contains(part), "{part} is missing in:\n{text}");
        }
        let tried = vec![("10.9.9.9:4477".to_owned(), "network is unreachable".to_owned())];
        let away = UnreachablePeer { tried, ..peer.clone() };
        let text = Report { unreached: vec![away], ..report() }.to_string();
        assert!(text.contains("no route leads to 10.9.9.9:4477"), "{text}");
        let met = UnreachablePeer { via: Via::Met, ..peer };
        let text = Report { unreached: vec![met], ..report() }.to_string();
        assert!(text.contains("timed out; was connected") && !text.contains("on that machine"));
    }

    #[test]
    fn the_advice_follows_what_was_seen() {
        let report = || Report { peers: Vec::new(), ..report() };
        let text = report().to_string();
        assert!(text.contains("--peer 10.0.0.7:4477") && text.contains("TCP 4477"), "{text}");
        let other = Report { other_runs: vec![Hash([1; 32])], ..report() };
        assert!(other.to_string().contains("same settings"));
        let why = Refusal::OtherSwarm("home".to_owned());
        let refused = Report { refused: vec![("10.0.0.9".to_owned(), why)], ..report() };
        assert!(refused.to_string().contains("same swarm name"));
        let why = Refusal::Handshake(Rejection::OtherRoom);
        let locked = Report { refused: vec![("10.0.0.9:4477".to_owned(), why)], ..report() };
        assert!(locked.to_string().contains("next:        to train with those machines"));
        assert_eq!((locked.locked(), refused.locked()), (vec!["10.0.0.9:4477".to_owned()], vec![]));
        let mdns = MdnsReport::Failed("operation not permitted at 10.0.0.7".to_owned());
        let text = Report { mdns, ..report() }.to_string();
        assert!(text.contains("not permitted") && text.contains("let UDP 5353 out"), "{text}");
        let text =
            Report { mdns: MdnsReport::Failed(PORT_TAKEN.to_owned()), ..report() }.to_string();
        assert!(text.contains("end that program") && !text.contains("firewall"), "{text}");
        let loopback = vec!["127.0.0.1:1".parse().unwrap()];
        let local = Report { listening: loopback.clone(), ..report() };
        assert!(local.to_string().contains("no network interface but loopback is up"));
        let chosen = Report { listening: loopback, everywhere: false, ..report() };
        assert!(chosen.to_string().contains("leave --listen out"));
    }
}

//! Multicast DNS: announces this endpoint, answers queries, and hears the others.
//!
//! Rule: the cost does not grow with the host's addresses. libp2p's own mDNS has a socket for each address, and each
//! answers and hears all the others, which starves a host with dozens of containers.
//!
//! Every node announces itself unasked, so only a newcomer sends queries.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6};
use std::task::{Context, Poll};
use std::time::Duration;

use libp2p::PeerId;
use socket2::{Domain, Socket, Type};
use tokio::io::ReadBuf;
use tokio::net::UdpSocket;
use tokio::time::Instant;

use crate::discovery::mdns_packet::{self, MAX_ANNOUNCED, Packet, QUERY, Record};
use crate::discovery::multicast::{GROUP_4, GROUP_6, MAX_PACKET, PORT, open_port};
use crate::paths::interfaces::Interfaces;

/// First pause between announcements, which then doubles. It is also the least pause between answers.
const FIRST_PAUSE: Duration = Duration::from_millis(500);

/// The longest pause grows with the room, between these bounds, so that its multicasts hardly do.
const PAUSE_PER_PEER: Duration = Duration::from_millis(500);
const MIN_PAUSE: Duration = Duration::from_secs(5);
const MAX_PAUSE: Duration = Duration::from_secs(15);

/// So many announcements come with a query, after the start and after a change of addresses.
const QUERIES: u32 = 3;

/// A record lives for this many of the longest pauses, so that it survives a few lost announcements.
const LIFETIME: u32 = 4;

/// Interfaces for each IP version, those of the LAN first. Linux lets a socket join 20 groups.
const MAX_LINKS: usize = 16;

const MAX_RECORDS: usize = 2048;

/// The longest pause between the announcements of a node with this many peers.
fn pause_among(peers: usize) -> Duration {
    PAUSE_PER_PEER.saturating_mul(peers as u32).clamp(MIN_PAUSE, MAX_PAUSE)
}

/// An interface, with our addresses of one IP version on it.
type Link = (u32, Vec<IpAddr>);

/// The sockets of one IP version.
#[derive(Debug)]
struct Channel {
    everywhere: IpAddr,
    links: Vec<Link>,
    /// `None` while another program holds the port. Others still hear this node.
    receiving: Option<UdpSocket>,
    announced: Option<Instant>,
    /// Whether a query has come since the last announcement.
    is_asked: bool,
}

impl Channel {
    fn new(everywhere: IpAddr) -> Self {
        Self { everywhere, links: Vec::new(), receiving: None, announced: None, is_asked: false }
    }

    /// Listens on the likeliest of these interfaces.
    fn follow(&mut self, all: &[Link]) {
        let mut links = all.to_vec();
        for (_, own) in &mut links {
            own.retain(|ip| ip.is_ipv4() == self.everywhere.is_ipv4());
        }
        links.retain(|(_, own)| !own.is_empty());
        links.truncate(MAX_LINKS);

        if links.is_empty() {
            self.receiving = None;
        } else if links != self.links || self.receiving.is_none() {
            let opened = listen(self.everywhere, &links);
            self.receiving = opened.inspect_err(|error| tracing::debug!("no mDNS: {error}")).ok();
        }
        self.links = links;
    }

    fn announce(&mut self, own: &Announcement, now: Instant) {
        self.announced = Some(now);
        self.is_asked = false;
        for (index, ips) in &self.links {
            let here = own.here.iter().copied().filter(|at| ips.contains(&at.ip()));
            let here: Vec<_> = here.take(MAX_ANNOUNCED).collect();
            // Over IPv4, the receiver takes the sender's address for the announced one.
            let together = if self.everywhere.is_ipv4() { 1 } else { MAX_ANNOUNCED };
            for some in here.chunks(together) {
                send(&mdns_packet::response(own.peer, some, own.lifetime), *index, some[0].ip());
            }
        }
    }

    /// One answer serves all the queries of a pause.
    fn answer_if_due(&mut self, own: &Announcement, now: Instant) {
        if self.is_asked && self.announced.is_none_or(|last| now >= last + FIRST_PAUSE) {
            self.announce(own, now);
        }
    }

    fn poll_packet(&mut self, context: &mut Context<'_>) -> Poll<Option<Packet>> {
        let Some(socket) = &self.receiving else { return Poll::Pending };
        let mut bytes = [const { std::mem::MaybeUninit::uninit() }; MAX_PACKET];
        let mut bytes = ReadBuf::uninit(&mut bytes);
        socket.poll_recv_from(context, &mut bytes).map(|from| match from {
            Ok(from) => mdns_packet::read(bytes.filled(), from.ip()),
            Err(error) => {
                tracing::debug!("the socket of mDNS is opened again later: {error}");
                self.receiving = None;
                None
            }
        })
    }
}

fn listen(everywhere: IpAddr, links: &[Link]) -> io::Result<UdpSocket> {
    let socket = open_port(everywhere)?;
    socket.set_nonblocking(true)?;
    for (index, own) in links {
        let joined = match own[0] {
            IpAddr::V4(ip) => socket.join_multicast_v4(&GROUP_4, &ip),
            IpAddr::V6(_) => socket.join_multicast_v6(&GROUP_6, *index),
        };
        if let Err(error) = joined {
            tracing::debug!(index, "no mDNS on this interface: {error}");
        }
    }
    UdpSocket::from_std(socket.into())
}

/// Sends to the group, on the interface with this index and address.
fn send(packet: &[u8], index: u32, own: IpAddr) {
    let sent =
        Socket::new(Domain::for_address((own, 0).into()), Type::DGRAM, None).and_then(|socket| {
            socket.set_nonblocking(true)?;
            let group = match own {
                IpAddr::V4(ip) => {
                    socket.bind(&SocketAddr::from((ip, 0)).into())?;
                    socket.set_multicast_if_v4(&ip)?;
                    SocketAddr::from((GROUP_4, PORT))
                }
                IpAddr::V6(_) => {
                    socket.set_multicast_hops_v6(255)?;
                    socket.set_multicast_if_v6(index)?;
                    SocketAddrV6::new(GROUP_6, PORT, 0, index).into()
                }
            };
            socket.send_to(packet, &group.into())
        });
    if let Err(error) = sent {
        tracing::debug!(%own, "no multicast is sent: {error}");
    }
}

/// What this endpoint says of itself.
#[derive(Debug)]
struct Announcement {
    peer: PeerId,
    here: Vec<SocketAddr>,
    lifetime: Duration,
}

/// An address of a peer.
pub(crate) type Sighting = (PeerId, SocketAddr);

/// When each record of another node expires.
#[derive(Debug, Default)]
struct Records(BTreeMap<Sighting, Instant>);

impl Records {
    /// Returns whether the record is new, and has found room.
    fn add(&mut self, record: &Record, now: Instant) -> bool {
        let key = (record.peer, record.at);
        let has_room = self.0.len() < MAX_RECORDS || self.0.contains_key(&key);
        has_room && self.0.insert(key, now + record.lifetime).is_none()
    }

    fn take_expired(&mut self, now: Instant) -> Vec<Sighting> {
        let expired = self.0.iter().filter(|(_, until)| now >= **until).map(|(key, _)| *key);
        let expired = expired.collect();
        self.0.retain(|_, until| now < *until);
        expired
    }
}

#[derive(Debug)]
pub(crate) struct Mdns {
    own: Announcement,
    channels: [Channel; 2],
    records: Records,
    /// When the last announcement was due, and how many there were since the addresses changed.
    last: Option<(Instant, u32)>,
}

impl Mdns {
    pub(crate) fn new(peer: PeerId) -> Self {
        Self {
            own: Announcement { peer, here: Vec::new(), lifetime: Duration::ZERO },
            channels: [Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()]
                .map(Channel::new),
            records: Records::default(),
            last: None,
        }
    }

    /// Sets our listen addresses. With new ones, this node is a newcomer again.
    pub(crate) fn listening(&mut self, here: Vec<SocketAddr>) {
        self.own.here = here;
        self.last = self.last.map(|(at, _)| (at, 0));
        // An adapter that was reset has left the group, although its address is the same.
        for channel in &mut self.channels {
            channel.links.clear();
        }
    }

    /// Sends what is due, and returns the records that have expired.
    pub(crate) fn on_tick(&mut self, peers: usize, now: Instant) -> Vec<Sighting> {
        let longest_pause = pause_among(peers);
        self.own.lifetime = LIFETIME * longest_pause;
        let rounds = self.last.map_or(0, |(_, rounds)| rounds);
        let pause = FIRST_PAUSE.saturating_mul(2_u32.saturating_pow(rounds.saturating_sub(1)));
        if self.last.is_none_or(|(at, _)| now >= at + pause.min(longest_pause)) {
            self.last = Some((now, rounds.saturating_add(1)));

            let links = Interfaces::read().links();
            for channel in &mut self.channels {
                channel.follow(&links);
                channel.announce(&self.own, now);
                if rounds < QUERIES {
                    for (index, own) in &channel.links {
                        send(QUERY, *index, own[0]);
                    }
                }
            }
        }

        for channel in &mut self.channels {
            channel.answer_if_due(&self.own, now);
        }
        self.records.take_expired(now)
    }

    /// Answers queries until it hears of an address that is new. It can be cancelled at any time.
    pub(crate) async fn heard(&mut self) -> Vec<Sighting> {
        std::future::poll_fn(|context| self.poll_heard(context)).await
    }

    fn poll_heard(&mut self, context: &mut Context<'_>) -> Poll<Vec<Sighting>> {
        for channel in &mut self.channels {
            // tokio's budget ends this loop during a flood.
            while let Poll::Ready(packet) = channel.poll_packet(context) {
                let now = Instant::now();
                match packet {
                    Some(Packet::Query) => {
                        channel.is_asked = true;
                        channel.answer_if_due(&self.own, now);
                    }
                    Some(Packet::Response(mut all)) => {
                        all.retain(|new| new.peer != self.own.peer && self.records.add(new, now));
                        if !all.is_empty() {
                            return Poll::Ready(all.iter().map(|new| (new.peer, new.at)).collect());
                        }
                    }
                    None => {}
                }
            }
        }
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_new_once_and_expires_unless_it_is_renewed() {
        let now = Instant::now();
        let lifetime = Duration::from_secs(20);
        let peer = PeerId::random();
        let record = |port| Record { peer, at: ([10, 0, 0, 2], port).into(), lifetime };
        let mut records = Records::default();
        assert!(records.add(&record(1), now) && records.add(&record(2), now));
        assert!(!records.add(&record(1), now + lifetime / 2));
        assert_eq!(records.take_expired(now + lifetime), [(peer, record(2).at)]);
        (3..3000).for_each(|port| _ = records.add(&record(port), now));
        assert_eq!(records.0.len(), MAX_RECORDS);
    }

    #[test]
    fn a_larger_room_announces_less_often() {
        assert_eq!([0, 10, 20, 256].map(|peers| pause_among(peers).as_secs()), [5, 5, 10, 15]);
    }
}

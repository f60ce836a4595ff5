//! The packets of multicast DNS, in the form that libp2p specifies.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use hickory_proto::op::{Message, MessageType};
use hickory_proto::rr::{Name, RData};
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};

use crate::address::{self, is_dialable, is_link_local};
use crate::wire::limits::MAX_ADDRESSES;

/// Addresses in one response.
pub(super) const MAX_ANNOUNCED: usize = 4;

/// A record that claims a longer life is kept this long.
const MAX_LIFETIME: Duration = Duration::from_secs(120);

const SERVICE: [&str; 3] = ["_p2p", "_udp", "local"];

/// Asks for the nodes of the service.
pub(super) const QUERY: &[u8] =
    b"\0\0\0\0\0\x01\0\0\0\0\0\0\x04_p2p\x04_udp\x05local\0\0\x0c\0\x01";

/// An address that a peer announces.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) peer: PeerId,
    pub(super) at: SocketAddr,
    pub(super) lifetime: Duration,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Packet {
    Query,
    Response(Vec<Record>),
}

/// `None` if the packet is damaged, or about another service.
pub(super) fn read(bytes: &[u8], sender: IpAddr) -> Option<Packet> {
    let message = Message::from_vec(bytes).ok()?;
    if message.metadata.message_type == MessageType::Query {
        return message
            .queries
            .iter()
            .any(|query| is_service(query.name()))
            .then_some(Packet::Query);
    }

    let pointer = message.answers.iter().find(|answer| is_service(&answer.name))?;
    let lifetime = Duration::from_secs(pointer.ttl.into()).min(MAX_LIFETIME);
    let texts = message.additionals.iter().flat_map(|record| {
        if let RData::TXT(text) = &record.data { &text.txt_data[..] } else { &[] }
    });
    let records = texts.filter_map(|text| read_record(text, sender, lifetime));
    Some(Packet::Response(records.take(MAX_ADDRESSES).collect()))
}

fn is_service(name: &Name) -> bool {
    name.iter().eq(SERVICE.map(str::as_bytes))
}

fn read_record(text: &[u8], sender: IpAddr, lifetime: Duration) -> Option<Record> {
    let text = std::str::from_utf8(text).ok()?.strip_prefix("dnsaddr=")?;
    let mut address: Multiaddr = text.parse().ok().filter(is_dialable)?;
    let Protocol::P2p(peer) = address.pop()? else { return None };
    let mut at = address::socket(&address)?;
    // The sender's own address is known to be on this network. A link-local one says nothing of its others.
    if !is_link_local(sender) {
        at.set_ip(sender);
    }
    Some(Record { peer, at, lifetime })
}

/// One PTR record, and a TXT record per address.
pub(super) fn response(peer: PeerId, announced: &[SocketAddr], lifetime: Duration) -> Vec<u8> {
    let ttl = lifetime.as_secs() as u32;
    let id = peer.to_base58();
    let own = name(&[&id]);
    let mut packet = vec![0, 0, 0x84, 0, 0, 0, 0, 1, 0, 0, 0];
    packet.push(announced.len() as u8);
    record(&mut packet, &name(&SERVICE), [0, 12, 0, 1], ttl, &own);
    for at in announced {
        let text = format!("dnsaddr={}/p2p/{id}", address::tcp(*at));
        let mut data = vec![text.len() as u8];
        data.extend_from_slice(text.as_bytes());
        record(&mut packet, &own, [0, 16, 0x80, 1], ttl, &data);
    }
    packet
}

/// Appends a record; `kind` is its type and class.
fn record(packet: &mut Vec<u8>, name: &[u8], kind: [u8; 4], ttl: u32, data: &[u8]) {
    packet.extend_from_slice(name);
    packet.extend_from_slice(&kind);
    packet.extend_from_slice(&ttl.to_be_bytes());
    packet.extend_from_slice(&(data.len() as u16).to_be_bytes());
    packet.extend_from_slice(data);
}

/// Encodes a DNS name as length-prefixed labels.
fn name(parts: &[&str]) -> Vec<u8> {
    let mut name = Vec::new();
    for part in parts {
        name.push(part.len() as u8);
        name.extend_from_slice(part.as_bytes());
    }
    name.push(0);
    name
}

#[cfg(test)]
mod tests {
    use libp2p::identity::Keypair;

    use super::*;
    use crate::wire::pinned;

    const LIFETIME: Duration = Duration::from_secs(20);

    #[test]
    fn the_bytes_of_an_announcement_are_pinned() {
        let peer = Keypair::ed25519_from_bytes([1; 32]).unwrap().public().to_peer_id();
        let at: SocketAddr = "[fd00::1]:4477".parse().unwrap();
        pinned::check("announcements.txt", &[("announcement", response(peer, &[at], LIFETIME))]);
    }

    #[test]
    fn the_longest_announcement_keeps_the_bounds_of_dns() {
        let peer = PeerId::random();
        let at: SocketAddr = "[2001:db8:ffff:ffff:ffff:ffff:ffff:ffff]:65535".parse().unwrap();
        let text = format!("dnsaddr={}/p2p/{}", address::tcp(at), peer.to_base58());
        assert!(text.len() <= 255 && peer.to_base58().len() < 64);
        let packet = response(peer, &[at; MAX_ANNOUNCED], LIFETIME);
        // Fits the minimum IPv6 MTU.
        assert!(packet.len() <= 1232, "{}", packet.len());
    }

    #[test]
    fn a_response_gives_the_address_of_its_sender_unless_that_is_link_local() {
        let peer = PeerId::random();
        for (announced, sender, found) in [
            ("172.17.0.1:4477", "10.0.0.2", "10.0.0.2:4477"),
            ("[fd00::1]:4477", "fe80::1", "[fd00::1]:4477"),
        ] {
            let packet = response(peer, &[announced.parse().unwrap()], 100 * LIFETIME);
            let record = Record { peer, at: found.parse().unwrap(), lifetime: MAX_LIFETIME };
            assert_eq!(
                read(&packet, sender.parse().unwrap()),
                Some(Packet::Response(vec![record]))
            );
        }
    }

    #[test]
    fn other_services_and_cut_packets_are_ignored() {
        let sender = IpAddr::from([10, 0, 0, 2]);
        assert_eq!(read(QUERY, sender), Some(Packet::Query));
        let printer = [&QUERY[..13], b"_ipp", &QUERY[17..]].concat();
        assert_eq!(read(&printer, sender), None);
        let packet = response(PeerId::random(), &[(sender, 1).into()], LIFETIME);
        assert!((0..packet.len()).all(|cut| read(&packet[..cut], sender).is_none()));
    }
}

//! A local multicast self-test.
//!
//! Packets sent to the group loop back through the sender's firewall. A machine that cannot hear
//! itself cannot hear others either.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6, UdpSocket};
use std::time::Duration;

use socket2::{Domain, Socket, Type};

use crate::discovery::mdns_packet::QUERY;
use crate::discovery::report::{MdnsReport, PORT_TAKEN, Report};
use crate::error::plain;

/// The port of multicast DNS.
pub(crate) const PORT: u16 = 5353;

pub(super) const GROUP_4: Ipv4Addr = Ipv4Addr::new(224, 0, 0, 251);

pub(crate) const GROUP_6: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 0xfb);

/// Timeout for the echo, which normally takes microseconds.
const ECHO: Duration = Duration::from_millis(250);

/// Addresses that are tested, the likeliest first. A host with containers has hundreds.
const MAX_TESTED: usize = 8;

/// Maximum unrelated packets to skip.
const MAX_OTHERS: usize = 64;

/// Bytes of an mDNS packet, at most. Windows fails a read into a buffer that is too short.
pub(super) const MAX_PACKET: usize = 9000;

/// Without its permission, macOS refuses every packet to the LAN as unreachable.
const LOCAL_NETWORK: &str =
    "on macOS, first allow your terminal in System Settings, Privacy & Security, Local Network";

/// The result of the multicast self-test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Echo {
    /// The packet looped back.
    Heard,
    /// The packet was sent but not received.
    Silent,
    /// A socket operation failed.
    Failed(String),
}

impl Echo {
    pub(crate) fn is_port_taken(&self) -> bool {
        matches!(self, Self::Failed(why) if why == PORT_TAKEN)
    }
}

/// The best result over our addresses; `None` if all are loopback. Blocks briefly.
pub(crate) fn echo(own: impl IntoIterator<Item = IpAddr>) -> Option<Echo> {
    let mut worst = None;
    for ip in own.into_iter().filter(|ip| !ip.is_loopback()).take(MAX_TESTED) {
        if is_port_taken(ip) {
            worst = Some(Echo::Failed(PORT_TAKEN.to_owned()));
            continue;
        }
        match echo_at(ip) {
            Ok(true) => return Some(Echo::Heard),
            Ok(false) => worst = Some(Echo::Silent),
            Err(error) => {
                worst.get_or_insert_with(|| Echo::Failed(failure(&error, ip)));
            }
        }
    }
    worst
}

fn failure(error: &io::Error, ip: IpAddr) -> String {
    let cause = format!("{} at {ip}", plain(error));
    if error.kind() == io::ErrorKind::HostUnreachable {
        format!("{cause}; {LOCAL_NETWORK}")
    } else {
        cause
    }
}

/// Adds the self-test to a report in which mDNS found no peer. Blocks briefly.
pub(crate) fn with_echo(mut report: Report) -> Report {
    if report.mdns == MdnsReport::Heard(0) {
        report.mdns = match echo(report.listening.iter().map(SocketAddr::ip)) {
            Some(Echo::Failed(why)) => MdnsReport::Failed(why),
            Some(Echo::Silent) => MdnsReport::Deaf,
            Some(Echo::Heard) | None => MdnsReport::Heard(0),
        };
    }
    report
}

fn everywhere(like: IpAddr) -> IpAddr {
    match like {
        IpAddr::V4(_) => IpAddr::V4(Ipv4Addr::UNSPECIFIED),
        IpAddr::V6(_) => IpAddr::V6(Ipv6Addr::UNSPECIFIED),
    }
}

/// Opens the port for the IP version of `like`, and shares it with other programs.
pub(super) fn open_port(like: IpAddr) -> io::Result<Socket> {
    let at = SocketAddr::new(everywhere(like), PORT);
    let socket = Socket::new(Domain::for_address(at), Type::DGRAM, None)?;
    if like.is_ipv6() {
        socket.set_only_v6(true)?;
    }
    socket.set_reuse_address(true)?;
    #[cfg(unix)]
    socket.set_reuse_port(true)?;
    socket.bind(&at.into())?;
    Ok(socket)
}

/// Whether another program holds the port for the IP version of `like`, and does not share it.
fn is_port_taken(like: IpAddr) -> bool {
    open_port(like).is_err_and(|error| {
        // That is how Windows refuses a port which is held exclusively.
        let is_denied = cfg!(windows) && error.kind() == io::ErrorKind::PermissionDenied;
        error.kind() == io::ErrorKind::AddrInUse || is_denied
    })
}

fn echo_at(ip: IpAddr) -> io::Result<bool> {
    let receiving = open_port(ip)?;
    let (from, group) = match ip {
        IpAddr::V4(own) => {
            receiving.join_multicast_v4(&GROUP_4, &own)?;
            (ip, SocketAddr::from((GROUP_4, PORT)))
        }
        IpAddr::V6(_) => {
            // An IPv6 group is scoped to an interface.
            let all = if_addrs::get_if_addrs()?;
            let link = all
                .iter()
                .find(|interface| interface.ip() == ip)
                .and_then(|interface| interface.index)
                .unwrap_or(0);
            receiving.join_multicast_v6(&GROUP_6, link)?;
            (everywhere(ip), SocketAddrV6::new(GROUP_6, PORT, 0, link).into())
        }
    };

    let sending = UdpSocket::bind((from, 0))?;
    let port = sending.local_addr()?.port();
    sending.send_to(QUERY, group)?;

    let receiving = UdpSocket::from(receiving);
    receiving.set_read_timeout(Some(ECHO))?;
    for _ in 0..MAX_OTHERS {
        match receiving.recv_from(&mut [0; MAX_PACKET]) {
            Ok((_, sender)) if sender.port() == port => return Ok(true),
            Err(error) if TIMED_OUT.contains(&error.kind()) => return Ok(false),
            // Some systems report a truncated packet as an error, without its sender.
            Ok(_) | Err(_) => {}
        }
    }
    Ok(false)
}

/// The error kind of a read timeout depends on the platform.
const TIMED_OUT: [io::ErrorKind; 2] = [io::ErrorKind::WouldBlock, io::ErrorKind::TimedOut];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_route_to_the_group_names_the_permission_of_macos() {
        let why = |kind: io::ErrorKind| failure(&kind.into(), IpAddr::from([10, 0, 0, 2]));
        assert!(why(io::ErrorKind::HostUnreachable).contains("Local Network"));
        assert!(!why(io::ErrorKind::PermissionDenied).contains("Local Network"));
    }

    #[test]
    fn loopback_says_nothing_about_multicast() {
        assert_eq!(echo([]), None);
        assert_eq!(echo([IpAddr::from([127, 0, 0, 1])]), None);
    }

    #[test]
    fn a_foreign_address_fails_with_a_cause() {
        let why = echo([IpAddr::from([192, 0, 2, 1])]);
        assert!(
            matches!(&why, Some(Echo::Failed(why)) if why.ends_with(" at 192.0.2.1")),
            "{why:?}"
        );
    }
}

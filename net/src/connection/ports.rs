//! Exclusive port reservations.
//!
//! libp2p listens with `SO_REUSEPORT`, so two nodes could share a port and get each other's
//! connections. A node therefore first binds the UDP port of the same number, and holds it as a
//! lock.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use socket2::{Domain, Socket, Type};

/// The default port, which no other service has registered.
pub const DEFAULT_PORT: u16 = 4477;

/// Taken when the default is, as by the host of an invitation, so that a firewall can let its training in too.
const SPARE_PORT: u16 = 4481;

/// Attempts to get a free port, which another program may take first.
const ATTEMPTS: usize = 16;

/// A listen address, reserved until this is dropped.
#[derive(Debug)]
pub(crate) struct Claim {
    /// The address, with the port that was claimed.
    pub(crate) at: SocketAddr,
    _held: Socket,
}

/// Claims `at`; with port 0, any free port.
pub(crate) fn claim(at: SocketAddr) -> io::Result<Claim> {
    retry(at.port(), || one(at))
}

/// Claims `port`, or else a free port, on every interface of each available IP version.
pub(crate) fn claim_everywhere(port: u16) -> io::Result<Vec<Claim>> {
    match claim_dual_stack(port) {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse && port == DEFAULT_PORT => {
            claim_everywhere(SPARE_PORT)
        }
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => retry(0, || claim_dual_stack(0)),
        claimed => claimed,
    }
}

/// Retries when an automatically chosen port turns out to be in use.
fn retry<T>(port: u16, mut claim: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let mut claimed = claim();
    for _ in 1..ATTEMPTS {
        match claimed {
            Err(error) if port == 0 && error.kind() == io::ErrorKind::AddrInUse => {
                claimed = claim()
            }
            other => return other,
        }
    }
    claimed
}

fn claim_dual_stack(mut port: u16) -> io::Result<Vec<Claim>> {
    let mut claims = Vec::new();
    let mut failed = None;
    for ip in [IpAddr::V4(Ipv4Addr::UNSPECIFIED), IpAddr::V6(Ipv6Addr::UNSPECIFIED)] {
        match one((ip, port).into()) {
            Ok(claim) => {
                port = claim.at.port();
                claims.push(claim);
            }
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => return Err(error),
            Err(error) => failed = Some(error),
        }
    }
    match failed {
        Some(error) if claims.is_empty() => Err(error),
        _ => Ok(claims),
    }
}

fn one(at: SocketAddr) -> io::Result<Claim> {
    let held = socket(at, Type::DGRAM)?;
    held.bind(&at.into())?;
    let port = held.local_addr()?.as_socket().map_or(0, |bound| bound.port());
    let at = SocketAddr::new(at.ip(), port);
    // Fails when another program has the port: libp2p would hide that.
    let probe = socket(at, Type::STREAM)?;
    #[cfg(unix)]
    probe.set_reuse_address(true)?;
    probe.bind(&at.into())?;
    probe.listen(1)?;
    Ok(Claim { at, _held: held })
}

fn socket(at: SocketAddr, kind: Type) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(at), kind, None)?;
    if at.is_ipv6() {
        socket.set_only_v6(true)?;
    }
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_claim_is_exclusive() {
        let first = claim("127.0.0.1:0".parse().unwrap()).unwrap();
        assert_ne!(first.at.port(), 0);
        let second = claim(first.at).unwrap_err();
        assert_eq!(second.kind(), io::ErrorKind::AddrInUse);
        let at = first.at;
        drop(first);
        assert_eq!(claim(at).unwrap().at, at);
    }

    #[test]
    fn a_port_of_another_program_cannot_be_claimed() {
        let other = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let error = claim(other.local_addr().unwrap()).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::AddrInUse);
    }

    #[test]
    fn several_nodes_of_a_host_listen_everywhere() {
        let one = claim_everywhere(0).unwrap();
        let other = claim_everywhere(one[0].at.port()).unwrap();
        assert_ne!(one[0].at.port(), other[0].at.port());
        for claims in [one, other] {
            assert!(claims.iter().all(|claim| claim.at.port() == claims[0].at.port()));
        }
    }
}

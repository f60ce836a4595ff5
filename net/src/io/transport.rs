//! The TCP transport.
//!
//! Rule: never dial from the listening port. With a firewall on one side, simultaneous dials would
//! merge into one connection on which both peers act as the handshake's initiator.
//!
//! Neither mDNS nor libp2p gives the scope of a link-local IPv6 address, so it is dialed on
//! several interfaces, those of the LAN first.

use std::io;
use std::net::{SocketAddr, SocketAddrV6};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::{FutureExt as _, select_ok};
use libp2p::core::transport::{
    DialOpts, ListenerId, PortUse, Transport, TransportError, TransportEvent,
};
use libp2p::{Multiaddr, tcp};
use tokio::net::TcpStream;

use crate::address::{self, is_link_local};
use crate::connection::dialer::failure::as_source;
use crate::paths::interfaces::Interfaces;

/// Connecting takes milliseconds on a LAN; without a timeout the system would retry for minutes.
pub(crate) const DIAL_TIMEOUT: Duration = Duration::from_millis(2_500);

/// Interfaces on which one link-local address is dialed.
const MAX_LINKS: usize = 8;

/// Wraps libp2p's transport, so that the rule also covers dials by its own protocols.
pub(crate) struct Tcp(tcp::tokio::Transport);

impl Tcp {
    pub(crate) fn new() -> Self {
        Self(tcp::tokio::Transport::new(tcp::Config::default().nodelay(true)))
    }
}

impl Transport for Tcp {
    type Output = tcp::tokio::TcpStream;
    type Error = io::Error;
    type ListenerUpgrade = <tcp::tokio::Transport as Transport>::ListenerUpgrade;
    type Dial = <tcp::tokio::Transport as Transport>::Dial;

    fn listen_on(
        &mut self,
        id: ListenerId,
        at: Multiaddr,
    ) -> Result<(), TransportError<io::Error>> {
        self.0.listen_on(id, at)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.0.remove_listener(id)
    }

    fn dial(
        &mut self,
        address: Multiaddr,
        options: DialOpts,
    ) -> Result<Self::Dial, TransportError<io::Error>> {
        let dial = match address::socket(&address) {
            Some(SocketAddr::V6(at)) if is_link_local((*at.ip()).into()) => {
                dial_on_links(at).boxed()
            }
            _ => self.0.dial(address, DialOpts { port_use: PortUse::New, ..options })?,
        };
        Ok(dial.map(|outcome| outcome.map_err(as_source)).boxed())
    }

    fn poll(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<TransportEvent<Self::ListenerUpgrade, io::Error>> {
        Pin::new(&mut self.0).poll(context)
    }
}

/// Opens a bare connection, outside the swarm.
pub(crate) async fn connect(to: SocketAddr) -> io::Result<tcp::tokio::TcpStream> {
    if let SocketAddr::V6(at) = to
        && is_link_local(to.ip())
    {
        return dial_on_links(at).await;
    }
    let stream = TcpStream::connect(to).await?;
    stream.set_nodelay(true)?;
    Ok(tcp::tokio::TcpStream(stream))
}

/// Dials a link-local address on all interfaces; the first success wins.
async fn dial_on_links(at: SocketAddrV6) -> io::Result<tcp::tokio::TcpStream> {
    let links = links();
    if links.is_empty() {
        return Err(io::ErrorKind::NetworkUnreachable.into());
    }
    let dial = |link| TcpStream::connect(SocketAddrV6::new(*at.ip(), at.port(), 0, link)).boxed();
    let (stream, _) = select_ok(links.into_iter().map(dial)).await?;
    stream.set_nodelay(true)?;
    Ok(tcp::tokio::TcpStream(stream))
}

/// The likeliest interfaces that have a link-local address.
fn links() -> Vec<u32> {
    let all = Interfaces::read().links().into_iter();
    let local = all.filter(|(_, own)| own.iter().copied().any(is_link_local));
    local.map(|(index, _)| index).take(MAX_LINKS).collect()
}

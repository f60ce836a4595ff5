//! The TCP transport, and the joining of its writes.
//!
//! Rule: never dial from the listening port. With a firewall on one side, simultaneous dials would
//! merge into one connection on which both peers act as the handshake's initiator.
//!
//! Neither mDNS nor libp2p gives the scope of a link-local IPv6 address, so it is dialed on
//! several interfaces, those of the LAN first.

use std::io;
use std::net::{SocketAddr, SocketAddrV6};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::future::{FutureExt as _, select_ok};
use futures::{AsyncRead, AsyncWrite};
use libp2p::core::transport::{
    DialOpts, ListenerId, PortUse, Transport, TransportError, TransportEvent,
};
use libp2p::{Multiaddr, tcp};
use tokio::net::TcpStream;

use crate::address;
use crate::address::is_link_local;
use crate::connection::unreachable::as_source;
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
    let dials = links
        .into_iter()
        .map(|link| TcpStream::connect(SocketAddrV6::new(*at.ip(), at.port(), 0, link)).boxed());
    let (stream, _) = select_ok(dials).await?;
    stream.set_nodelay(true)?;
    Ok(tcp::tokio::TcpStream(stream))
}

/// The likeliest interfaces that have a link-local address.
fn links() -> Vec<u32> {
    let all = Interfaces::read().links().into_iter();
    let local = all.filter(|(_, own)| own.iter().copied().any(is_link_local));
    local.map(|(index, _)| index).take(MAX_LINKS).collect()
}

/// A stream that buffers its writes, and is flushed only once they pause. Its own buffer bounds what is put off.
///
/// Yamux flushes after every frame, and makes a frame of every write to a stream. A request would otherwise take seven
/// packets, and each of them would wake the peer.
///
/// Rule: nothing waits for a timer or for further data. A flush is only put off until the next poll.
#[derive(Debug)]
pub(crate) struct Coalesced<S> {
    stream: S,
    /// Whether anything was written since the last call to flush.
    has_written: bool,
}

impl<S> Coalesced<S> {
    pub(crate) fn new(stream: S) -> Self {
        Self { stream, has_written: false }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Coalesced<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Coalesced<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.stream).poll_write(context, bytes))?;
        self.has_written = true;
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if std::mem::take(&mut self.has_written) {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_close(context)
    }
}

#[cfg(test)]
mod tests {
    use futures::{AsyncWriteExt as _, io::BufWriter};

    use super::*;

    #[tokio::test]
    async fn frames_in_a_row_are_sent_together_and_without_more_data() {
        let mut stream = Coalesced::new(BufWriter::new(Vec::new()));
        for frame in [b"one", b"two"] {
            stream.write_all(frame).await.unwrap();
            assert!(stream.flush().now_or_never().is_none());
        }
        stream.write_all(b"three").await.unwrap();
        assert_eq!(stream.stream.get_ref(), b"");
        stream.flush().await.unwrap();
        assert_eq!(stream.stream.get_ref(), b"onetwothree");
    }

    #[tokio::test]
    async fn closing_sends_the_rest() {
        let mut stream = Coalesced::new(BufWriter::new(Vec::new()));
        stream.write_all(b"goodbye").await.unwrap();
        stream.close().await.unwrap();
        assert_eq!(stream.stream.get_ref(), b"goodbye");
    }
}

//! Sends frames to connected peers, over a stream that stays open.
//!
//! The connection proves who sent a frame, so it needs no signature. It needs no stream of its own and no answer either, as a request does.
//!
//! Rule: sending never waits. A peer that is too far behind loses frames.

use std::collections::{HashMap, VecDeque};
use std::io;
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{AsyncWrite, AsyncWriteExt as _, FutureExt as _, StreamExt as _};
use libp2p::core::Endpoint;
use libp2p::core::transport::PortUse;
use libp2p::core::upgrade::ReadyUpgrade;
use libp2p::swarm::handler::ConnectionEvent;
use libp2p::swarm::{
    ConnectionDenied, ConnectionHandler, ConnectionHandlerEvent, ConnectionId, FromSwarm,
    NetworkBehaviour, StreamProtocol, SubstreamProtocol, ToSwarm,
};
use libp2p::{Multiaddr, PeerId};
use tokio::sync::mpsc;

use crate::wire::frames::direct::{Frame, PROTOCOL};

/// Frames that wait for one connection.
const MAX_QUEUED: usize = 256;

/// Frames in one write.
const MAX_JOINED: usize = 32;

#[derive(Debug, Default)]
pub(crate) struct Direct {
    /// Each peer's connections, the newest last. The limit on connections bounds it.
    queues: HashMap<PeerId, Vec<(ConnectionId, mpsc::Sender<Frame>)>>,
    /// The swarm empties it before it reads on.
    received: VecDeque<(PeerId, Frame)>,
}

impl Direct {
    /// Returns false if the frame is dropped.
    pub(crate) fn send(&self, to: &PeerId, frame: Frame) -> bool {
        self.queue(to).is_some_and(|queue| queue.try_send(frame).is_ok())
    }

    /// False once all streams to the peer have failed. Only a new connection brings another.
    pub(crate) fn reaches(&self, peer: &PeerId) -> bool {
        self.queue(peer).is_some()
    }

    /// The queue of the newest connection, which is the one that stays after a move to another link.
    fn queue(&self, to: &PeerId) -> Option<&mpsc::Sender<Frame>> {
        self.queues.get(to)?.iter().map(|(_, queue)| queue).rfind(|queue| !queue.is_closed())
    }

    fn handler(&mut self, peer: PeerId, connection: ConnectionId) -> Handler {
        let (sender, queue) = mpsc::channel(MAX_QUEUED);
        self.queues.entry(peer).or_default().push((connection, sender));
        Handler { has_asked: false, queue: Some(queue), writing: None, reading: None }
    }

    fn forget(&mut self, peer: PeerId, connection: ConnectionId) {
        let Some(queues) = self.queues.get_mut(&peer) else { return };
        queues.retain(|(id, _)| *id != connection);
        if queues.is_empty() {
            self.queues.remove(&peer);
        }
    }
}

impl NetworkBehaviour for Direct {
    type ConnectionHandler = Handler;
    type ToSwarm = (PeerId, Frame);

    fn handle_established_inbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: PeerId,
        _: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<Handler, ConnectionDenied> {
        Ok(self.handler(peer, connection))
    }

    fn handle_established_outbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: PeerId,
        _: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<Handler, ConnectionDenied> {
        Ok(self.handler(peer, connection))
    }

    /// No later behaviour denies a connection, so each handler's connection ends here.
    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        if let FromSwarm::ConnectionClosed(closed) = event {
            self.forget(closed.peer_id, closed.connection_id);
        }
    }

    fn on_connection_handler_event(&mut self, peer: PeerId, _: ConnectionId, frame: Frame) {
        self.received.push_back((peer, frame));
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<Self::ToSwarm, !>> {
        match self.received.pop_front() {
            Some(received) => Poll::Ready(ToSwarm::GenerateEvent(received)),
            None => Poll::Pending,
        }
    }
}

/// The two streams of one connection.
pub(crate) struct Handler {
    /// Whether our stream was asked for.
    has_asked: bool,
    /// `None` once our stream is open or has failed.
    queue: Option<mpsc::Receiver<Frame>>,
    writing: Option<BoxFuture<'static, io::Result<()>>>,
    reading: Option<BoxStream<'static, io::Result<Frame>>>,
}

type Upgrade = ReadyUpgrade<StreamProtocol>;

impl ConnectionHandler for Handler {
    type FromBehaviour = !;
    type ToBehaviour = Frame;
    type InboundProtocol = Upgrade;
    type OutboundProtocol = Upgrade;
    type InboundOpenInfo = ();
    type OutboundOpenInfo = ();

    fn listen_protocol(&self) -> SubstreamProtocol<Upgrade> {
        SubstreamProtocol::new(ReadyUpgrade::new(PROTOCOL), ())
    }

    fn poll(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<ConnectionHandlerEvent<Upgrade, (), Frame>> {
        if !std::mem::replace(&mut self.has_asked, true) {
            let protocol = self.listen_protocol();
            return Poll::Ready(ConnectionHandlerEvent::OutboundSubstreamRequest { protocol });
        }
        self.writing.take_if(|writing| writing.poll_unpin(context).is_ready());

        let Some(reading) = &mut self.reading else { return Poll::Pending };
        match reading.poll_next_unpin(context) {
            Poll::Ready(Some(Ok(frame))) => {
                return Poll::Ready(ConnectionHandlerEvent::NotifyBehaviour(frame));
            }
            Poll::Ready(Some(Err(_)) | None) => self.reading = None,
            Poll::Pending => {}
        }
        Poll::Pending
    }

    fn on_behaviour_event(&mut self, never: !) {
        match never {}
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "libp2p may add events at any time")]
    fn on_connection_event(&mut self, event: ConnectionEvent<'_, Upgrade, Upgrade>) {
        match event {
            ConnectionEvent::FullyNegotiatedInbound(inbound) => {
                let frames = stream::try_unfold(inbound.protocol, |mut stream| async move {
                    Ok(Some((Frame::read(&mut stream).await?, stream)))
                });
                self.reading = Some(frames.boxed());
            }
            ConnectionEvent::FullyNegotiatedOutbound(outbound) => {
                self.writing = self.queue.take().map(|it| write(outbound.protocol, it).boxed());
            }
            ConnectionEvent::DialUpgradeError(_) => self.queue = None,
            _ => {}
        }
    }
}

/// Frames that are ready together share a packet.
async fn write(
    mut stream: impl AsyncWrite + Unpin,
    mut queue: mpsc::Receiver<Frame>,
) -> io::Result<()> {
    let mut frames = Vec::new();
    while queue.recv_many(&mut frames, MAX_JOINED).await > 0 {
        let mut bytes = Vec::new();
        for frame in frames.drain(..) {
            frame.append_to(&mut bytes);
        }
        stream.write_all(&bytes).await?;
        stream.flush().await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_take_the_newest_working_connection_and_are_bounded() {
        let peer = PeerId::random();
        let mut direct = Direct::default();
        assert!(!direct.send(&peer, Frame::Ping));
        let ids = [1, 2].map(ConnectionId::new_unchecked);
        let [old, new] = ids.map(|id| direct.handler(peer, id));
        let sent = (0..2 * MAX_QUEUED).filter(|_| direct.send(&peer, Frame::Ping)).count();
        let queued = |handler: &Handler| handler.queue.as_ref().unwrap().len();
        assert_eq!((sent, queued(&old), queued(&new)), (MAX_QUEUED, 0, MAX_QUEUED));

        drop(new);
        assert!(direct.send(&peer, Frame::Ping) && queued(&old) == 1);
        drop(old);
        assert!(!direct.reaches(&peer));
        ids.into_iter().for_each(|id| direct.forget(peer, id));
        assert!(direct.queues.is_empty());
    }
}

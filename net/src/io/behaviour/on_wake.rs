//! Polls a behaviour only when it has asked for that.
//!
//! The swarm polls all behaviours several times for each message. Multicast DNS then walks over all its records and sets a new timer.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use futures::task::AtomicWaker;
use libp2p::core::Endpoint;
use libp2p::core::transport::PortUse;
use libp2p::swarm::{
    ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, THandler, THandlerInEvent,
    THandlerOutEvent, ToSwarm,
};
use libp2p::{Multiaddr, PeerId};

#[derive(Debug, Default)]
struct Alarm {
    is_asleep: AtomicBool,
    swarm: AtomicWaker,
}

impl Wake for Alarm {
    fn wake(self: Arc<Self>) {
        self.is_asleep.store(false, Ordering::SeqCst);
        self.swarm.wake();
    }
}

pub(crate) struct OnWake<B> {
    inner: B,
    alarm: Arc<Alarm>,
}

impl<B> OnWake<B> {
    pub(crate) fn new(inner: B) -> Self {
        Self { inner, alarm: Arc::default() }
    }

    /// Any call may give it work, and the swarm polls afterwards.
    fn awake(&mut self) -> &mut B {
        self.alarm.is_asleep.store(false, Ordering::SeqCst);
        &mut self.inner
    }
}

impl<B: NetworkBehaviour> NetworkBehaviour for OnWake<B> {
    type ConnectionHandler = B::ConnectionHandler;
    type ToSwarm = B::ToSwarm;

    fn handle_pending_outbound_connection(
        &mut self,
        id: ConnectionId,
        peer: Option<PeerId>,
        addresses: &[Multiaddr],
        role: Endpoint,
    ) -> Result<Vec<Multiaddr>, ConnectionDenied> {
        self.awake().handle_pending_outbound_connection(id, peer, addresses, role)
    }

    fn handle_established_inbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.awake().handle_established_inbound_connection(id, peer, local, remote)
    }

    fn handle_established_outbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        address: &Multiaddr,
        role: Endpoint,
        port: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.awake().handle_established_outbound_connection(id, peer, address, role, port)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        self.awake().on_swarm_event(event);
    }

    fn on_connection_handler_event(
        &mut self,
        peer: PeerId,
        id: ConnectionId,
        event: THandlerOutEvent<Self>,
    ) {
        self.awake().on_connection_handler_event(peer, id, event);
    }

    fn poll(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        self.alarm.swarm.register(context.waker());
        if self.alarm.is_asleep.swap(true, Ordering::SeqCst) {
            return Poll::Pending;
        }
        let waker = Waker::from(Arc::clone(&self.alarm));
        let polled = self.inner.poll(&mut Context::from_waker(&waker));
        if polled.is_ready() {
            self.awake();
        }
        polled
    }
}

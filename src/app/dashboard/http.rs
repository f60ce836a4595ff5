//! Runs an HTTP server on a thread of its own. Its handlers can extract the address of the client.

use std::{
    convert::identity,
    io,
    net::{Ipv4Addr, SocketAddr, TcpListener},
    sync::mpsc::{Receiver, sync_channel},
    thread,
    time::Duration,
};

use axum::{
    Router,
    serve::{Listener, ListenerExt as _},
};
use tokio::{
    runtime::Runtime,
    sync::{mpsc, oneshot},
};

use crate::node::Control;

/// A running server. Once it is dropped, it takes no new requests. Nobody waits for the answers in progress.
#[derive(Debug)]
pub(super) struct Server {
    pub(super) address: SocketAddr,
    stop: oneshot::Sender<()>,
    /// Disconnected when the server has ended.
    ended: Receiver<()>,
}

impl Server {
    /// Starts serving. `limit` may wrap the listener in one that bounds the connections.
    pub(super) fn start<L: Listener<Addr = SocketAddr>>(
        runtime: Runtime,
        listener: TcpListener,
        limit: impl FnOnce(tokio::net::TcpListener) -> L,
        routes: Router,
    ) -> io::Result<Self> {
        listener.set_nonblocking(true)?;
        let address = listener.local_addr()?;
        let listener = {
            let _inside = runtime.enter();
            // A listener of our own tells handlers the address only if it is tapped.
            limit(tokio::net::TcpListener::from_std(listener)?).tap_io(|_| {})
        };

        let (stop, stopped) = oneshot::channel();
        let (end, ended) = sync_channel(0);
        let service = routes.into_make_service_with_connect_info::<SocketAddr>();
        let serving =
            axum::serve(listener, service).with_graceful_shutdown(async { drop(stopped.await) });
        thread::Builder::new().name("http".to_owned()).spawn(move || {
            // axum tries again after any error of a listener, and returns none.
            let _ = runtime.block_on(serving.into_future());
            drop(end);
        })?;
        Ok(Self { address, stop, ended })
    }

    /// Stops, and waits up to `patience` for the answers in progress.
    pub(super) fn finish(self, patience: Duration) {
        drop(self.stop);
        let _ = self.ended.recv_timeout(patience);
    }
}

/// Serves until the user stops the command.
pub(crate) fn serve(
    runtime: Runtime,
    listener: TcpListener,
    routes: Router,
    mut controls: mpsc::Receiver<Control>,
) -> io::Result<()> {
    let _server = Server::start(runtime, listener, identity, routes)?;
    while controls.blocking_recv().is_some_and(|control| control != Control::Stop) {}
    Ok(())
}

/// No browser can open an unspecified address, but loopback reaches it.
pub(crate) fn or_loopback(at: SocketAddr) -> SocketAddr {
    if at.ip().is_unspecified() { (Ipv4Addr::LOCALHOST, at.port()).into() } else { at }
}

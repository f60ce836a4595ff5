//! Serves HTTP until the user stops the command.

use std::{
    io,
    net::{SocketAddr, TcpListener},
};

use axum::Router;
use tokio::sync::mpsc;

use crate::node::Control;

/// Handlers can extract the address of the client.
pub(crate) async fn serve(
    listener: TcpListener,
    routes: Router,
    mut controls: mpsc::Receiver<Control>,
) -> io::Result<()> {
    listener.set_nonblocking(true)?;
    let listener = tokio::net::TcpListener::from_std(listener)?;
    let service = routes.into_make_service_with_connect_info::<SocketAddr>();
    let stopped = async { while controls.recv().await.is_some_and(|it| it != Control::Stop) {} };
    tokio::select! {
        served = axum::serve(listener, service) => served,
        () = stopped => Ok(()),
    }
}

//! Starts a node on an endpoint of its own. All configuration errors surface here.

use std::sync::Arc;

use tokio::sync::mpsc;

use crate::config::Config;
use crate::endpoint::Endpoint;
use crate::error::StartError;
use crate::event::Event;
use crate::exchange::blob_serving::BlobSource;
use crate::exchange::run_requests::RunRequests;
use crate::handle::Handle;

/// Starts a node: a fresh identity, listening, looking for peers.
///
/// The caller must read the events. Otherwise messages are dropped, and eventually the network stalls.
///
/// ```
/// use ffp2p_net::{Config, Event, Listen, NoBlobs, spawn};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let listen = Listen::At(vec!["127.0.0.1:0".parse()?]);
/// let config = Config { listen, mdns: false, ..Config::default() };
/// let (node, mut events) = spawn(config, std::sync::Arc::new(NoBlobs)).await?;
/// let Some(Event::Listening(addresses)) = events.recv().await else { panic!("not listening") };
/// assert!(addresses[0].ip().is_loopback());
/// node.shutdown().await;
/// # Ok(())
/// # }
/// ```
///
/// # Errors
/// When something in `config` cannot be used; the error says what to do.
pub async fn spawn(
    config: Config,
    blobs: Arc<dyn BlobSource>,
) -> Result<(Handle, mpsc::Receiver<Event>), StartError> {
    Endpoint::open(&config, RunRequests::default()).await?.into_node(config, blobs).await
}

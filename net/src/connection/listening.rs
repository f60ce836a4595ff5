//! Opens the listening sockets, and waits for the addresses of all interfaces to report them together.

use std::net::SocketAddr;
use std::time::Duration;

use futures::StreamExt as _;
use libp2p::core::transport::ListenerId;
use libp2p::swarm::SwarmEvent;
use libp2p::{Swarm, TransportError};
use tokio::time::Instant;

use crate::address;
use crate::config::Listen;
use crate::connection::ports::{Claim, claim, claim_everywhere};
use crate::error::StartError;
use crate::io::behaviour::{Behaviour, BehaviourEvent};
use crate::paths::interfaces::Interfaces;

/// The longest wait for the first address.
const LISTEN_TIMEOUT: Duration = Duration::from_secs(3);

/// Addresses arrive in a burst, which counts as complete after a gap this long.
const QUIET: Duration = Duration::from_millis(50);

/// The longest wait for further addresses.
const SETTLE: Duration = Duration::from_millis(500);

/// Maximum unrelated events to buffer; the wait ends early at this limit.
const MAX_EARLY: usize = 256;

/// Events received during startup.
pub(crate) type EarlyEvents = Vec<SwarmEvent<BehaviourEvent>>;

#[derive(Debug)]
pub(crate) struct Listening {
    sockets: Vec<(ListenerId, SocketAddr)>,
    /// Reserves the ports while the node runs.
    _claims: Vec<Claim>,
}

impl Listening {
    pub(crate) async fn open(
        listen: &Listen,
        swarm: &mut Swarm<Behaviour>,
    ) -> Result<(Self, EarlyEvents), StartError> {
        #[cfg(unix)]
        allow_more_sockets();
        let claims = match listen {
            Listen::Everywhere(port) => claim_everywhere(*port).map_err(StartError::no_listener)?,
            Listen::At(addresses) => addresses
                .iter()
                .map(|at| claim(*at).map_err(|error| StartError::listen(*at, &error)))
                .collect::<Result<_, _>>()?,
        };

        let mut sockets = Vec::new();
        for claim in &claims {
            let listener = swarm.listen_on(address::tcp(claim.at));
            let listener = listener.map_err(|error| match error {
                TransportError::Other(error) => StartError::listen(claim.at, &error),
                error => StartError::Setup(error.to_string()),
            })?;
            sockets.push((listener, claim.at));
        }

        let listening = Self { sockets, _claims: claims };
        let early =
            if listening.sockets.is_empty() { vec![] } else { listening.settle(swarm).await? };
        Ok((listening, early))
    }

    /// Waits for the burst of addresses to end. Returns the unrelated events received meanwhile.
    async fn settle(&self, swarm: &mut Swarm<Behaviour>) -> Result<EarlyEvents, StartError> {
        let started = Instant::now();
        let mut early = Vec::new();
        while early.len() < MAX_EARLY {
            let known = swarm.listeners().next().is_some();
            let until = if known {
                (Instant::now() + QUIET).min(started + SETTLE)
            } else {
                started + LISTEN_TIMEOUT
            };
            match tokio::time::timeout_at(until, swarm.select_next_some()).await {
                Ok(SwarmEvent::NewListenAddr { .. }) => {}
                Ok(SwarmEvent::ListenerClosed { listener_id, reason: Err(error), .. }) => {
                    let socket = self.sockets.iter().find(|(id, _)| *id == listener_id);
                    if let Some((_, at)) = socket {
                        return Err(StartError::listen(*at, &error));
                    }
                }
                Ok(event) => early.push(event),
                Err(_) if known => break,
                Err(_) => return Err(StartError::NoInterface),
            }
        }
        Ok(early)
    }

    /// Whether the node listens on every interface.
    pub(crate) fn is_everywhere(&self) -> bool {
        self.sockets.iter().any(|(_, at)| at.ip().is_unspecified())
    }
}

/// Raises this process's limit on open files. macOS begins with 256, which two full rooms exceed.
#[cfg(unix)]
fn allow_more_sockets() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    /// For all connections, and dials on several links each. macOS refuses over 10,240.
    const OPEN_FILES: u64 = 8192;

    let limit = getrlimit(Resource::Nofile);
    let wanted = limit.maximum.map_or(OPEN_FILES, |maximum| maximum.min(OPEN_FILES));
    if limit.current.is_some_and(|current| current < wanted)
        && let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), ..limit })
    {
        tracing::debug!("the limit on open files stays: {error}");
    }
}

/// The addresses at which other machines can reach the node, the likeliest first; loopback only if
/// there is nothing else.
pub(crate) fn addresses(swarm: &Swarm<Behaviour>) -> Vec<SocketAddr> {
    let known = swarm.listeners().filter_map(address::socket);
    Interfaces::read().best_first(known.collect())
}

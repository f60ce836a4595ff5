//! Tests interfaces, multicast, connectivity to nearby nodes in both directions, and whether large packets reach them.
//!
//! Other nodes get to dial first: that is the only way to test inbound connectivity.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};

use crate::config::Config;
use crate::connection::dialer::failure::DialFailure;
use crate::diagnosis::facts::{Interface, Neighbour, port_of};
use crate::diagnosis::findings::{Finding, findings};
use crate::discovery::multicast::{Echo, echo};
use crate::discovery::report::{Met, Report};
use crate::error::{StartError, plain};
use crate::exchange::blob_serving::NoBlobs;
use crate::io::transport::DIAL_TIMEOUT;
use crate::paths::interfaces::Interfaces;
use crate::paths::probe::packet_limit;
use crate::start::spawn;

/// Time for other nodes to discover and dial this one; it announces itself four times.
const INBOUND_PHASE: Duration = Duration::from_secs(5);

/// Time for this node to dial the rest.
const OUTBOUND_PHASE: Duration = Duration::from_secs(4);

/// Maximum nodes whose ports are tested.
const MAX_TRIED: usize = 32;

/// The observations, and the problems derived from them.
#[derive(Clone, Debug)]
pub struct Diagnosis {
    /// This machine's addresses, except loopback.
    pub interfaces: Vec<Interface>,
    /// Whether this machine hears its own multicast over IPv4 and over IPv6; `None` without addresses.
    pub multicast: [Option<Echo>; 2],
    /// The search report.
    pub report: Report,
    /// The nodes that connected.
    pub neighbours: Vec<Neighbour>,
    /// The problems, the most certain first.
    pub findings: Vec<Finding>,
}

/// Examines the network for a few seconds. `config.run` is ignored.
///
/// # Errors
/// When no node can be started here at all.
pub async fn examine(config: Config) -> Result<Diagnosis, StartError> {
    let interfaces = interfaces();
    let config = Config { run: None, visits: true, patience: INBOUND_PHASE, ..config };
    let (handle, mut events) = spawn(config, Arc::new(NoBlobs)).await?;
    let until = Instant::now() + INBOUND_PHASE + OUTBOUND_PHASE;
    while let Ok(Some(_)) = timeout_at(until, events.recv()).await {}
    let report = handle.report().await;
    handle.shutdown().await;
    let report = report.ok_or_else(|| StartError::Setup("the node ended early".to_owned()))?;
    let own = interfaces.iter().map(|interface| SocketAddr::new(interface.ip, 0));
    let ips: Vec<_> =
        Interfaces::read().best_first(own.collect()).iter().map(SocketAddr::ip).collect();
    let echoes =
        move || [IpAddr::is_ipv4, IpAddr::is_ipv6].map(|is| echo(ips.iter().copied().filter(is)));
    let multicast = tokio::task::spawn_blocking(echoes).await.unwrap_or_default();
    let neighbours = try_ports(&report.met).await;
    let limits = packet_limits(&report).await;
    let findings = findings(&interfaces, &multicast, &report, &neighbours, &limits);
    Ok(Diagnosis { interfaces, multicast, report, neighbours, findings })
}

fn interfaces() -> Vec<Interface> {
    let all = if_addrs::get_if_addrs().unwrap_or_default();
    let own =
        all.into_iter().filter(|interface| !interface.is_loopback() && interface.is_oper_up());
    let describe = |interface: if_addrs::Interface| {
        let prefix = match &interface.addr {
            if_addrs::IfAddr::V4(addr) => addr.prefixlen,
            if_addrs::IfAddr::V6(addr) => addr.prefixlen,
        };
        Interface { ip: interface.ip(), name: interface.name, prefix }
    };
    own.map(describe).collect()
}

/// Tests outbound connectivity to each connected node.
async fn try_ports(met: &[Met]) -> Vec<Neighbour> {
    let mut tries = JoinSet::new();
    for (number, met) in met.iter().enumerate().take(MAX_TRIED) {
        if let Some(at) = port_of(met) {
            tries.spawn(async move { (number, try_port(at).await) });
        }
    }
    let mut neighbours: Vec<_> =
        met.iter().map(|met| Neighbour { met: met.clone(), port: None }).collect();
    while let Some(done) = tries.join_next().await {
        if let Ok((number, outcome)) = done {
            neighbours[number].port = Some(outcome);
        }
    }
    neighbours
}

/// The nodes that large packets do not reach, each with the bytes that do. Even a greeting may be too large, so this
/// includes the nodes that have not answered.
async fn packet_limits(report: &Report) -> Vec<(SocketAddr, usize)> {
    let met = report.met.iter().filter_map(|met| port_of(met).or(met.listens.first().copied()));
    let silent = report.unreached.iter().filter_map(|peer| peer.tried.first()).map(|(at, _)| at);
    let given = report.peers.iter().map(|(at, _)| at);
    let all: BTreeSet<_> =
        met.chain(silent.chain(given).filter_map(|at| at.parse().ok())).collect();
    let test = async |at| Some((at, packet_limit(at).await?));
    join_all(all.into_iter().take(MAX_TRIED).map(test)).await.into_iter().flatten().collect()
}

async fn try_port(at: SocketAddr) -> Result<(), String> {
    match timeout(DIAL_TIMEOUT, TcpStream::connect(at)).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(error)) => Err(plain(&error)),
        Err(_) => Err(DialFailure::TimedOut.to_string()),
    }
}

//! The network configuration, from flags.

use std::net::SocketAddr;

use ffp2p_net::{Config, DEFAULT_PORT, Listen};

use crate::{
    cli::NetworkArgs,
    commands::shared::{error::CommandError, naming::host_name},
};

impl NetworkArgs {
    /// An empty list means all interfaces.
    pub(crate) fn listen(&self) -> Result<Vec<SocketAddr>, CommandError> {
        let read = |text: &String| {
            ffp2p_net::parse_listen(text).ok_or_else(|| {
                let text = format!("--listen {text}: write IP:PORT, and [IP]:PORT for IPv6");
                CommandError::Usage(text)
            })
        };
        self.listen.iter().map(read).collect()
    }

    pub(crate) fn visitor(&self) -> Result<Config, CommandError> {
        self.node().map(as_visitor)
    }

    pub(crate) fn node(&self) -> Result<Config, CommandError> {
        self.node_with(self.secret()?.as_deref())
    }

    /// As [`Self::node`], with a secret that has been read already.
    pub(crate) fn node_with(&self, secret: Option<&str>) -> Result<Config, CommandError> {
        let at = self.listen()?;
        self.with_access(
            secret,
            Config {
                name: host_name(),
                swarm: self.swarm.clone(),
                run: None,
                visits: false,
                listen: if at.is_empty() {
                    Listen::Everywhere(DEFAULT_PORT)
                } else {
                    Listen::At(at)
                },
                peers: self.peer.clone(),
                mdns: !self.no_mdns,
                rendezvous: self.rendezvous()?,
                remembered: None,
                ..Config::default()
            },
        )
    }
}

/// A visitor only looks or fetches, so it leaves the default port to nodes.
pub(crate) fn as_visitor(node: Config) -> Config {
    let listen = match node.listen {
        Listen::Everywhere(_) => Listen::Everywhere(0),
        Listen::At(at) => Listen::At(at),
    };
    Config { visits: true, listen, ..node }
}

/// For a second connection of a process whose first one may hold the port that the user named.
pub(crate) fn on_any_port(config: &Config) -> Config {
    let listen = match &config.listen {
        Listen::Everywhere(_) => Listen::Everywhere(0),
        Listen::At(at) => Listen::At(at.iter().map(|at| with_port_zero(*at)).collect()),
    };
    Config { listen, ..config.clone() }
}

fn with_port_zero(mut at: SocketAddr) -> SocketAddr {
    at.set_port(0);
    at
}

//! The network configuration, from flags.

use std::{net::SocketAddr, path::PathBuf};

use ffp2p_net::{Config, DEFAULT_PORT, Listen};

use super::error::CommandError;
use crate::{
    app::cli::NetworkArgs,
    node::joining::network::defaults::{as_visitor, prepare_folder, usual_folder},
    system::naming::host_name,
};

impl NetworkArgs {
    /// An empty list means all interfaces.
    pub(crate) fn listen(&self) -> Result<Vec<SocketAddr>, CommandError> {
        let addresses = self.listen.iter().map(|text| {
            ffp2p_net::parse_listen(text).ok_or_else(|| {
                let text = format!("--listen {text}: write IP:PORT, and [IP]:PORT for IPv6");
                CommandError::Usage(text)
            })
        });
        addresses.collect()
    }

    /// A named folder must be usable.
    pub(crate) fn rendezvous(&self) -> Result<Option<PathBuf>, CommandError> {
        let Some(folder) = &self.rendezvous else { return Ok(usual_folder()) };
        prepare_folder(folder).map_err(|error| {
            let folder = folder.display();
            CommandError::Usage(format!(
                "--rendezvous {folder}: {error}; name a folder you can write to"
            ))
        })?;
        Ok(Some(folder.clone()))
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

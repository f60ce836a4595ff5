//! The configuration of the network and of its protocol, from flags.

use std::{net::SocketAddr, ops::RangeInclusive, path::PathBuf};

use ffp2p_net::{Config, DEFAULT_PORT, Listen};

use super::error::CommandError;
use crate::{
    app::cli::{KeepArgs, NetworkArgs},
    node::joining::network::{as_visitor, prepare_folder, usual_folder},
    system::naming::host_name,
};

impl NetworkArgs {
    /// An empty list means all interfaces.
    pub(crate) fn listen(&self) -> Result<Vec<SocketAddr>, CommandError> {
        let addresses = self.listen.iter().map(|text| {
            ffp2p_net::parse_listen(text).ok_or_else(|| {
                CommandError::Usage(format!(
                    "--listen {text}: write IP:PORT, and [IP]:PORT for IPv6"
                ))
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

/// Valid values of `--silence`, in seconds. The minimum covers a few heartbeats.
const SILENCE: RangeInclusive<f64> = 1.0..=3600.0;

const MIB: u64 = 1 << 20;

/// The protocol's timeouts and limits.
pub(crate) fn protocol_config(args: &KeepArgs) -> Result<ffp2p_proto::Config, CommandError> {
    let default = ffp2p_proto::Config::default();
    if !SILENCE.contains(&args.silence) {
        let min = SILENCE.start();
        let max = SILENCE.end();
        let text = format!("--silence {}: choose {min} to {max} seconds", args.silence);
        return Err(CommandError::Usage(text));
    }
    let silent_ms = (args.silence * 1e3) as u64;
    Ok(ffp2p_proto::Config {
        silent_ms,
        disconnected_ms: default.disconnected_ms.min(silent_ms),
        replicas: args.replicas,
        batch_bytes: args.batch_space.saturating_mul(MIB),
        copy_bytes: args.copy_space.saturating_mul(MIB),
        audit_percent: args.audit,
        ..default
    })
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::app::cli::{Cli, Command};

    #[test]
    fn flag_defaults_match_the_protocol() {
        let Command::Join(args) = Cli::parse_from(["ffp2p", "join"]).command else { panic!() };
        let given = protocol_config(&args.node.keep).unwrap();
        assert_eq!(given.audit_percent, 5);
        assert_eq!(
            ffp2p_proto::Config { audit_percent: 0, ..given },
            ffp2p_proto::Config::default()
        );
    }
}

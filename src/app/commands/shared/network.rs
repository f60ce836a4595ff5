//! The configuration of the network and of its protocol, from flags.

use std::{
    io,
    net::SocketAddr,
    ops::RangeInclusive,
    path::{Path, PathBuf},
};

use ffp2p_net::{Config, DEFAULT_PORT, Listen, Room};

use super::error::CommandError;
use crate::{
    app::cli::{KeepArgs, NetworkArgs},
    node::joining::network::{as_visitor, machine_identity, prepare_folder, usual_folder},
    system::{naming::host_name, writable::check_folder},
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

    /// Creates the folder. A named one must be usable.
    fn rendezvous(&self) -> Result<Option<PathBuf>, CommandError> {
        let Some(folder) = &self.rendezvous else { return Ok(usual_folder()) };
        prepare_folder(folder).map_err(|error| unfit_rendezvous(folder, &error))?;
        Ok(Some(folder.clone()))
    }

    /// Refuses a named folder that could not be used, and creates none.
    pub(super) fn check_rendezvous(&self) -> Result<(), CommandError> {
        let Some(folder) = &self.rendezvous else { return Ok(()) };
        check_folder(folder).map_err(|error| unfit_rendezvous(folder, &error))
    }

    pub(crate) fn visitor(&self) -> Result<Config, CommandError> {
        self.node().map(as_visitor)
    }

    pub(crate) fn visitor_in(&self, room: Room) -> Result<Config, CommandError> {
        self.settle(self.draft(room)?).map(as_visitor)
    }

    pub(crate) fn node(&self) -> Result<Config, CommandError> {
        self.settle(self.draft(self.room()?)?)
    }

    /// Adds the rendezvous folder, this machine's identity and its room to a [draft](Self::draft). It creates them if need be.
    pub(crate) fn settle(&self, draft: Config) -> Result<Config, CommandError> {
        let config =
            Config { rendezvous: self.rendezvous()?, machine: machine_identity()?, ..draft };
        config.room.open()?;
        Ok(config)
    }

    /// The settings for which nothing is created.
    pub(super) fn draft(&self, room: Room) -> Result<Config, CommandError> {
        let at = self.listen()?;
        Ok(Config {
            room,
            name: host_name(),
            swarm: self.swarm.clone(),
            run: None,
            visits: false,
            listen: if at.is_empty() { Listen::Everywhere(DEFAULT_PORT) } else { Listen::At(at) },
            peers: self.peer.clone(),
            mdns: !self.no_mdns,
            remembered: None,
            ..Config::default()
        })
    }
}

fn unfit_rendezvous(folder: &Path, error: &io::Error) -> CommandError {
    let folder = folder.display();
    CommandError::Usage(format!("--rendezvous {folder}: {error}; name a folder you can write to"))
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

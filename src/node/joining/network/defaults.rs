//! The network of a node on this machine, and its variants for processes that only visit.

use std::{io, net::SocketAddr};

use ffp2p_files::host::own_file;
use ffp2p_net::{Config, Listen, Machine};

use crate::{node::JoinError, system::folders::home_state, text::shown_path};

/// The identity of this machine, kept in the user's home.
pub(crate) fn machine_identity() -> Result<Machine, JoinError> {
    let Ok(path) = home_state().map(|folder| own_file(&folder, "identity")) else {
        return Ok(Machine::new());
    };
    match Machine::open(&path) {
        Ok(machine) => Ok(machine),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            Err(JoinError::Input(format!("{}: {error}", shown_path(&path))))
        }
        // Without storage, the machine gets a new identity at every start.
        Err(error) => {
            tracing::info!("{}: no identity is kept: {error}", path.display());
            Ok(Machine::new())
        }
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

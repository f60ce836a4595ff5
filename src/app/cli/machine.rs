//! The flags of the commands that bring ffp2p to a machine, and remove its traces.

use std::path::PathBuf;

use clap::Args;

use super::NetworkArgs;

/// `ffp2p invite`
#[derive(Args, Clone, Debug)]
pub struct InviteArgs {
    /// Also serve this ffp2p binary for another system, or those that release.sh put into this folder
    #[arg(long, value_name = "FILE|DIR")]
    pub(crate) add: Vec<PathBuf>,
    /// Invite to the run with this name or id prefix [default: the run on this network, or else the next one]
    #[arg(long, value_name = "NAME|ID")]
    pub(crate) run: Option<String>,
    /// Serve the binaries at this TCP port
    #[arg(long, value_name = "N", default_value_t = 4479)]
    pub(crate) port: u16,
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
}

/// `ffp2p forget`
#[derive(Args, Clone, Debug)]
pub struct ForgetArgs {
    /// Delete all runs, data sets, fetched networks and this machine's identity; without it they are only listed
    #[arg(long)]
    pub(crate) all: bool,
    /// Include your projects, with everything in them; photos from the camera have no other copy
    #[arg(long)]
    pub(crate) projects: bool,
}

//! The flags of `ffp2p room`.

use clap::{Args, Subcommand};

use super::NetworkArgs;

/// `ffp2p room`
#[derive(Args, Clone, Debug)]
pub struct RoomArgs {
    /// Without a subcommand, the machines and the jobs are listed.
    #[command(subcommand)]
    pub(crate) command: Option<RoomCommand>,
    /// Print one JSON object per line
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
}

/// The commands for the room.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum RoomCommand {
    /// Print the room's code, also into a pipe
    #[command(after_help = "Example:\n  ffp2p room code > code.txt")]
    Code,
    /// Enter a room and remember it. The code is asked for, or read from standard input
    #[command(after_help = "Example:\n  ffp2p room join")]
    Join {
        /// Catches a code that was typed as an argument, so that no message repeats it.
        #[arg(hide = true)]
        misplaced: Vec<String>,
    },
    /// Forget the room's code. A running `join` ends, and other jobs go on alone
    #[command(after_help = "Example:\n  ffp2p room leave")]
    Leave,
    /// Remove machines at once. All others that answer get a new code
    #[command(after_help = "Example:\n  ffp2p room remove pc7")]
    Remove {
        /// Their names, addresses, or the first digits of their ids
        #[arg(value_name = "MACHINE", required = true)]
        machines: Vec<String>,
    },
}

//! The commands that concern all of this user's work on this machine.

mod forget;
mod remove_runs;
mod withdrawal;

use super::shared::{error::CommandError, signals::ask_nodes};
use crate::{app::view::line, data::counted};

pub(super) use forget::{forget, report_kept};
pub(super) use remove_runs::remove_runs;

/// `ffp2p pause` and `ffp2p resume`.
pub(crate) fn pause(paused: bool) -> Result<(), CommandError> {
    let reached = ask_nodes(paused).map_err(|error| {
        CommandError::Failed(format!(
            "the nodes cannot be told: {error}; check that your home folder is writable"
        ))
    })?;
    let command = if paused { "pause" } else { "resume" };
    if reached > 0 {
        let effect = if paused {
            "hand over any work and pause until `ffp2p resume`"
        } else {
            "train again"
        };
        line(&format!(
            "reached {} of yours on this machine, which will {effect}",
            counted(reached, "node")
        ));
        return Ok(());
    }
    let effect = if paused { "stay paused until `ffp2p resume`" } else { "train" };
    line(&format!(
        "reached no node of yours on this machine; those that you start later will {effect}"
    ));
    let advice = if cfg!(unix) {
        format!("`sudo -H -u ACCOUNT ffp2p {command}`")
    } else {
        format!("`ffp2p {command}` as that account")
    };
    line(&format!("for a service under another account, run {advice}"));
    Ok(())
}

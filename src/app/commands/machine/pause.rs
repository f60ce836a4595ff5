//! `ffp2p pause` and `ffp2p resume`.

use crate::app::{
    commands::shared::{error::CommandError, signals::ask_nodes},
    view::line,
};

pub(crate) fn pause(paused: bool) -> Result<(), CommandError> {
    ask_nodes(paused).map_err(|error| {
        CommandError::Failed(format!(
            "the nodes cannot be told: {error}; check that your home folder is writable"
        ))
    })?;
    line(match paused {
        true => "your nodes on this machine hand over their work and pause until `ffp2p resume`",
        false => "your nodes on this machine train again",
    });
    Ok(())
}

//! `ffp2p join`: runs one node until the run is complete or the user stops it.

mod run_selection;
mod running;
mod selected_run;
mod session;

pub(super) use running::{HAS_SIBLINGS, SIBLING};

use super::shared::{checks::check_ending, error::CommandError};
use crate::app::cli::JoinArgs;

pub(super) fn run(args: JoinArgs) -> Result<(), CommandError> {
    args.node.output.out.as_deref().map_or(Ok(()), check_ending)?;
    session::Session::new(args)?.run()
}

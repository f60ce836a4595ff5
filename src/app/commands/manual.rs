//! `ffp2p completions` and `ffp2p man`, both generated from the command-line definition.

use std::{fs, io};

use clap::CommandFactory as _;

use super::shared::error::CommandError;
use crate::{
    app::cli::{Cli, CompletionsArgs, ManArgs},
    text::shown_path,
};

/// Writes a shell's completions to standard output.
pub(super) fn completions(args: CompletionsArgs) -> Result<(), CommandError> {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut Cli::command(), "ffp2p", &mut script);
    // A closed pipe is not an error.
    let _ = io::Write::write_all(&mut io::stdout(), &script);
    Ok(())
}

/// Writes a page for the program and for each of its commands.
pub(super) fn pages(args: &ManArgs) -> Result<(), CommandError> {
    let written = fs::create_dir_all(&args.folder)
        .and_then(|()| clap_mangen::generate_to(Cli::command(), &args.folder));
    written.map_err(|error| {
        CommandError::Usage(format!("{}: {error}; name another folder", shown_path(&args.folder)))
    })
}

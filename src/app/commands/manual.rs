//! `ffp2p completions` and `ffp2p man`, both generated from the command-line definition.

use std::{
    fs,
    io::{self, Write as _},
};

use clap::CommandFactory as _;

use super::shared::error::CommandError;
use crate::{
    app::{
        cli::{Cli, CompletionsArgs, ManArgs},
        view::note_failed_write,
    },
    text::shown_path,
};

/// Writes a shell's completions to standard output.
pub(super) fn completions(args: CompletionsArgs) -> Result<(), CommandError> {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut Cli::command(), "ffp2p", &mut script);
    let mut out = io::stdout();
    if let Err(error) = out.write_all(&script).and_then(|()| out.flush()) {
        note_failed_write("standard output", &error);
    }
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

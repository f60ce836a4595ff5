//! `ffp2p replay`: shows a past run in a browser, from its log.

use std::path::PathBuf;

use super::shared::error::CommandError;
use crate::{
    app::{
        cli::ReplayArgs,
        dashboard::{Dashboard, curves_of},
        view::line,
    },
    events::Event,
    node::joining::network::runtime,
    store::{KeptRun, StateDir, kept::listing::find_kept},
};

pub(super) fn run(args: ReplayArgs) -> Result<(), CommandError> {
    let log = find_log(args.log)?;
    if args.curves {
        line(curves_of(&log)?.trim_end());
        return Ok(());
    }
    let mut dashboard = Dashboard::new(Box::new(|event: &Event| {
        if let Event::Note { message } = event {
            line(message);
        }
    }));
    dashboard.serve(args.dashboard.as_deref())?;
    match dashboard.replay(&log)? {
        0 => {}
        unreadable => line(&format!("{unreadable} lines of the log could not be read")),
    }
    line("Ctrl-C ends it");
    runtime()?
        .block_on(tokio::signal::ctrl_c())
        .map_err(|error| CommandError::Failed(format!("Ctrl-C cannot be waited for: {error}")))
}

/// `named` is a file or the id prefix of a kept run. The default is the latest run with a log.
fn find_log(named: Option<PathBuf>) -> Result<PathBuf, CommandError> {
    if let Some(file) = &named
        && file.exists()
    {
        return Ok(file.clone());
    }
    let runs = StateDir::of_user()?.runs();
    let Some(named) = named else {
        let text = "no run that is kept here has a log: name a file written by --log or --json";
        let last = runs.iter().find_map(KeptRun::log);
        return last.ok_or_else(|| CommandError::Usage(text.to_owned()));
    };
    let id = named.display().to_string();
    if id.chars().any(|c| !c.is_ascii_hexdigit()) {
        return Err(CommandError::Usage(format!("{id}: there is no such file")));
    }
    let run = find_kept(&runs, &id)?;
    run.log().ok_or_else(|| CommandError::Usage(format!("run {id} has no log here")))
}

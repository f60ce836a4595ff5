//! The sinks of a training command: standard output, log, run summary and dashboard.

use super::error::CommandError;
use crate::{
    app::{
        awake::AwakeWhileTraining,
        cli::OutputArgs,
        dashboard::{Dashboard, Logged},
        view,
    },
    events::EventSink,
    store::{
        StateDir,
        kept::{opening::NONE, summary::SummaryWriter},
    },
};

impl OutputArgs {
    /// Whether `--dashboard` asks for a page.
    pub(crate) fn has_page(&self) -> bool {
        self.dashboard.as_ref().is_some_and(|address| address.as_deref() != Some(NONE))
    }
}

/// The sinks of a process that trains.
pub(crate) fn event_sinks(
    output: &OutputArgs,
    page_by_default: bool,
    is_default_store: bool,
) -> Result<Box<dyn EventSink>, CommandError> {
    let screen = AwakeWhileTraining::new(view::for_training(output.json, output.verbose));
    chain(Box::new(screen), output, page_by_default, is_default_store)
}

/// The sinks of `up`. Its nodes keep the computer awake, so that they are its only child processes.
pub(crate) fn supervisor_sinks(
    output: &OutputArgs,
    page_by_default: bool,
    is_default_store: bool,
) -> Result<Box<dyn EventSink>, CommandError> {
    chain(
        view::for_training(output.json, output.verbose),
        output,
        page_by_default,
        is_default_store,
    )
}

/// Chains the sinks. With the default store, the run's folder gets a summary, and a log unless `--log` is given.
fn chain(
    mut sink: Box<dyn EventSink>,
    output: &OutputArgs,
    page_by_default: bool,
    is_default_store: bool,
) -> Result<Box<dyn EventSink>, CommandError> {
    if let Some(path) = &output.log {
        sink = Box::new(Logged::to_file(sink, path)?);
    } else if let Some(runs) = StateDir::of_user().ok().filter(|_| is_default_store) {
        sink = Box::new(Logged::kept(sink, runs));
    }
    if let Some(runs) = StateDir::of_user().ok().filter(|_| is_default_store) {
        sink = Box::new(SummaryWriter::new(sink, runs));
    }
    let asked = output.dashboard.clone().or(page_by_default.then_some(None));
    let Some(address) = asked.filter(|address| address.as_deref() != Some(NONE)) else {
        return Ok(sink);
    };
    let mut dashboard = Dashboard::new(sink);
    dashboard.serve(address.as_deref())?;
    Ok(Box::new(dashboard))
}

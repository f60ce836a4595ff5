//! The sinks of a training command: standard output, log, run summary and dashboard.

use super::error::CommandError;
use crate::{
    app::{
        cli::OutputArgs,
        dashboard::{Dashboard, Logged},
        view,
    },
    events::progress::JobProgress,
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

/// Chains the sinks. With the default store, the run's folder gets a summary, and a log unless `--log` is given.
pub(crate) fn event_sinks(
    output: &OutputArgs,
    page_by_default: bool,
    is_default_store: bool,
) -> Result<Box<JobProgress>, CommandError> {
    let mut sink = view::for_training(output.json, output.verbose);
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
        return Ok(Box::new(JobProgress::new(sink)));
    };
    let mut dashboard = Dashboard::new(sink);
    dashboard.serve(address.as_deref())?;
    Ok(Box::new(JobProgress::new(Box::new(dashboard))))
}

//! The sinks of a training command: standard output, log, run summary and dashboard.

use std::sync::Arc;

use super::error::CommandError;
use crate::{
    app::{
        cli::OutputArgs,
        dashboard::{Dashboard, Logged, Site},
        view,
    },
    events::{
        EventSink,
        progress::{JobProgress, Prepared},
    },
    store::{
        StateDir,
        kept::{opening::NONE, summary::SummaryWriter},
    },
};

/// In this environment variable, `up` tells its nodes the thousandths of the bar that it has filled.
pub(crate) const PREPARED_VARIABLE: &str = "FFP2P_PREPARED";

impl OutputArgs {
    pub(crate) fn view(&self) -> Box<dyn EventSink> {
        view::for_command(self.json, self.verbose)
    }

    /// Whether `--dashboard` asks for a page.
    pub(crate) fn has_page(&self) -> bool {
        self.dashboard.as_ref().is_some_and(|address| address.as_deref() != Some(NONE))
    }

    /// Starts the server of the page, if there is to be one.
    pub(crate) fn site(&self, by_default: bool) -> Result<Option<Arc<Site>>, CommandError> {
        let asked = self.dashboard.clone().or(by_default.then_some(None));
        let address = asked.filter(|address| address.as_deref() != Some(NONE));
        Ok(address.map(|address| Site::start(address.as_deref())).transpose()?)
    }
}

/// Chains the sinks. With the default store, the run's folder gets a summary, and a log unless `--log` is given.
pub(crate) fn event_sinks(
    view: Box<dyn EventSink>,
    output: &OutputArgs,
    site: Option<Arc<Site>>,
    is_default_store: bool,
) -> Result<Box<JobProgress>, CommandError> {
    let mut sink = view;
    if let Some(path) = &output.log {
        sink = Box::new(Logged::to_file(sink, path)?);
    } else if is_default_store && let Ok(runs) = StateDir::of_user() {
        sink = Box::new(Logged::kept(sink, runs));
    }
    if is_default_store && let Ok(runs) = StateDir::of_user() {
        sink = Box::new(SummaryWriter::new(sink, runs));
    }
    if let Some(site) = site {
        let mut dashboard = Dashboard::new(sink);
        dashboard.show_on(site);
        sink = Box::new(dashboard);
    }
    let progress = JobProgress::new(sink);
    if let Some(permille) = std::env::var(PREPARED_VARIABLE).ok().and_then(|text| text.parse().ok())
    {
        progress.continue_from(Prepared::from_permille(permille));
    }
    Ok(Box::new(progress))
}

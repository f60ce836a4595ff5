//! The sink of a command that trains: standard output, and what `--dashboard` and `--log` ask for.
//!
//! Rule: what cannot be shown or written is refused before anything is trained.

use super::{error::CommandError, keeping::NOTHING, summary::Summarised};
use crate::{
    cli::OutputArgs,
    dashboard::{Dashboard, Logged},
    events::EventSink,
    store::StateDir,
    view,
};

impl OutputArgs {
    /// Whether `--dashboard` asks for a page.
    pub(super) fn has_page(&self) -> bool {
        self.dashboard.as_ref().is_some_and(|address| address.as_deref() != Some(NOTHING))
    }
}

/// The sink; `default` is what `--dashboard` is where it is not given: none, without an address, or with one. Where
/// no log is asked for, a run that `keeps` its work in the user's folder has one there.
pub(super) fn event_sinks(
    output: &OutputArgs,
    page_by_default: bool,
    keeps: bool,
) -> Result<Box<dyn EventSink>, CommandError> {
    let mut sink = view::for_stdout(output.json);
    if let Some(path) = &output.log {
        sink = Box::new(Logged::to_file(sink, path)?);
    } else if let Some(runs) = StateDir::of_user().ok().filter(|_| keeps) {
        sink = Box::new(Logged::kept(sink, runs));
    }
    if let Some(runs) = StateDir::of_user().ok().filter(|_| keeps) {
        sink = Box::new(Summarised::new(sink, runs));
    }
    let asked = output.dashboard.clone().or(page_by_default.then_some(None));
    let Some(address) = asked.filter(|address| address.as_deref() != Some(NOTHING)) else {
        return Ok(sink);
    };
    let mut dashboard = Dashboard::new(sink);
    dashboard.serve(address.as_deref())?;
    Ok(Box::new(dashboard))
}

//! What the stages of a dry run record instead of doing their work.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;

use crate::{
    backbone::download::Hub,
    data::{BackboneId, Data},
    events::{Event, EventSink, Stage, report_parts::Download},
    train::sim::QuickModel,
};

#[derive(Default)]
pub(crate) struct Rehearsal {
    /// The latest reading, as the user would be told of it.
    pub(crate) data: Option<Data>,
    /// The network that would compute features.
    pub(crate) features: Option<BackboneId>,
    /// Whether a tuning gets its real photos, whose size a simulation needs.
    pub(crate) resizes_photos: bool,
    /// The network that would be tuned.
    pub(crate) frozen: Option<BackboneId>,
    pub(crate) quick_model: Option<QuickModel>,
    pub(crate) downloads: BTreeSet<Download>,
    pub(crate) notes: Vec<String>,
    /// The forecast with which `--time` has made its choice.
    pub(crate) planned_seconds: Option<f64>,
    pub(crate) forecasts: BTreeMap<Stage, f64>,
}

impl Rehearsal {
    pub(crate) fn need(&mut self, id: &BackboneId) {
        self.downloads.extend(Hub::of_user().downloads_for(id));
    }

    /// The time of the stages so far.
    pub(crate) fn seconds(&self) -> f64 {
        self.forecasts.values().sum()
    }
}

/// Keeps notes and forecasts, and passes the progress of the reading on.
pub(crate) struct Recorder<'a> {
    pub(crate) rehearsal: &'a Mutex<Rehearsal>,
    pub(crate) sink: &'a mut dyn EventSink,
}

impl EventSink for Recorder<'_> {
    fn on_event(&mut self, event: &Event) {
        if let Event::Note { message } = event {
            let notes = &mut self.rehearsal.lock().notes;
            notes.extend((!notes.contains(message)).then(|| message.clone()));
        } else if matches!(event, Event::Stage(progress) if progress.stage <= Stage::Split) {
            self.sink.on_event(event);
        }
    }

    fn on_forecast(&mut self, stage: Stage, seconds: f64) {
        // Only the page reviews the labels.
        if stage != Stage::Review {
            self.rehearsal.lock().forecasts.insert(stage, seconds);
        }
    }
}

//! Passes on what the preparation of a sweep's runs reports, each thing once.
//!
//! Rule: a later run's warning is never lost. It is named after the first run that has it.

use std::collections::BTreeSet;

use crate::{
    events::{Event, EventSink, Headline, Note, Topic, progress::Gauge, settings_in_words},
    node::sweep::Settings,
};

pub(super) struct SweepNotes<'a> {
    sink: &'a mut dyn EventSink,
    /// What precedes the notes of the present run; `None` for the first, which reports everything.
    label: Option<String>,
    /// The messages and headlines so far, with and without their labels.
    told: BTreeSet<String>,
    /// The warnings of the present run.
    warnings: Vec<String>,
}

impl<'a> SweepNotes<'a> {
    pub(super) fn new(sink: &'a mut dyn EventSink) -> Self {
        Self { sink, label: None, told: BTreeSet::new(), warnings: Vec::new() }
    }

    pub(super) fn begin_run(&mut self, settings: &Settings, is_first: bool) {
        self.label = (!is_first).then(|| format!("with {}: ", settings_in_words(settings)));
        self.warnings.clear();
    }

    pub(super) fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// The sink behind it, for notes on the sweep itself.
    pub(super) fn inner(&mut self) -> &mut dyn EventSink {
        self.sink
    }

    pub(super) fn into_told(self) -> BTreeSet<String> {
        self.told
    }
}

impl EventSink for SweepNotes<'_> {
    fn on_event(&mut self, event: &Event) {
        if let Event::Note { message } = event {
            return self.take_note(Note::new(message));
        }
        let is_news = matches!(event, Event::Warnings { .. }) && self.told.insert(event.to_json());
        let shows_work =
            matches!(event, Event::Stage(_) | Event::Fetching { .. } | Event::Waiting { .. });
        if self.label.is_none() || is_news || shows_work {
            self.sink.on_event(event);
        }
    }

    fn take_note(&mut self, note: Note) {
        let mut headlines = note.clone().into_headlines();
        for Headline { topic, text } in &headlines {
            if *topic == Topic::Warning && !self.warnings.contains(text) {
                self.warnings.push(text.clone());
            }
        }

        headlines.retain(|headline| !self.told.contains(&headline.text));
        let is_new = self.told.insert(note.message.clone());
        self.told.extend(headlines.iter().map(|headline| headline.text.clone()));
        let Some(label) = &self.label else {
            if is_new {
                self.sink.take_note(note);
            }
            return;
        };

        headlines.retain(|it| matches!(it.topic, Topic::Warning | Topic::Remark | Topic::Data));
        if headlines.is_empty() {
            return;
        }
        for Headline { text, .. } in &mut headlines {
            text.insert_str(0, label);
            self.told.insert(text.clone());
        }
        let message = format!("{label}{}", note.message);
        self.sink.take_note(Note { message, headlines: Some(headlines), ..note });
    }

    fn gauge(&self) -> Gauge {
        self.sink.gauge()
    }
}

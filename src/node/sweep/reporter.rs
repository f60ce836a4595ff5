//! Tells a sink what changes in a sweep.

use super::member::Member;
use crate::events::{Comparison, Event, EventSink, JobState};

#[derive(Debug, Default)]
pub(crate) struct Reporter {
    last: Option<Comparison>,
    /// The last complete comparison that was reported.
    reported: Option<Comparison>,
}

impl Reporter {
    /// Returns the comparison, if it has changed.
    pub(crate) fn update(
        &mut self,
        member: &Member,
        sink: &mut dyn EventSink,
    ) -> Option<&Comparison> {
        for message in member.take_notes() {
            sink.on_event(&Event::Note { message });
        }
        let now = member.comparison();
        if self.last.as_ref() == Some(&now) {
            return None;
        }

        for (at, run) in now.runs.iter().enumerate() {
            let before = self.last.as_ref().map(|last| &last.runs[at]);
            let is_news = before.map_or(run.state != "waiting", |old| {
                (&old.state, &old.machines, &old.model) != (&run.state, &run.machines, &run.model)
            });
            if is_news {
                sink.on_event(&Event::SweepRun(Box::new(run.clone())));
            }
        }
        let percent =
            now.runs.iter().map(|run| u64::from(run.percent)).sum::<u64>() / now.runs.len() as u64;
        if now.complete {
            sink.gauge().clear();
        } else {
            sink.gauge().follow(
                member.plan().id(),
                JobState { name: now.name.clone(), percent: percent.min(99), stage: None },
            );
        }
        if now.complete && self.reported.as_ref().is_none_or(|old| old.groups != now.groups) {
            sink.on_event(&Event::Comparison(Box::new(now.clone())));
            self.reported = Some(now.clone());
        }
        Some(self.last.insert(now))
    }

    /// Whether the comparison was complete at the last update.
    pub(crate) fn is_complete(&self) -> bool {
        self.last.as_ref().is_some_and(|last| last.complete)
    }

    pub(crate) fn into_comparison(self) -> Option<Comparison> {
        self.last
    }
}

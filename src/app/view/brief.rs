//! The few lines that a run leaves in a terminal: what was found, warnings, the result, and what to do next.
//!
//! Rule: a note is shown unless it is known to be routine, so that no warning is lost.

use std::{
    mem::{replace, take},
    path::Path,
};

use super::{
    layout::StatusLine,
    sentences::{sentence, trained},
};
use crate::{
    events::{Event, Headline, Stopped, Topic},
    model::{
        FileKind, quoted,
        report::quality::{EpochScore, Quality, percent},
    },
    text::{duration, thousands},
};

const GOOD_SCORE: f64 = 0.9;

/// Machines with the data that are remembered, and the characters for their names.
const MAX_RECEIVERS: usize = 256;
const NAMES_WIDTH: usize = 54;

#[derive(Debug, Default)]
pub(super) struct Brief {
    /// The score of the latest epoch.
    score: Option<EpochScore>,
    by_goodness: Option<f64>,
    advice: Vec<String>,
    chosen: Option<String>,
    /// The model's file, which is announced before the end.
    file: Option<String>,
    /// The machines that have fetched the data from this one.
    receivers: Vec<String>,
    is_done: bool,
    is_helper: bool,
    has_shown_sharing: bool,
    has_invited: bool,
    /// Whether a note has said why the run stops.
    has_explained_stop: bool,
}

pub(crate) fn saved_lines(file: &str, kind: FileKind) -> Vec<StatusLine> {
    let mut lines = vec![StatusLine::new("Saved", file)];
    if kind == FileKind::Safetensors {
        lines.push(StatusLine::new("Next", format!("`ffp2p predict {} FILE`", quoted(file))));
    }
    lines
}

fn stop_line(Stopped { alone, store, .. }: &Stopped) -> StatusLine {
    let text = match (alone, store) {
        (true, Some(_)) => "the checkpoints are kept, and the same command resumes the run",
        (true, None) => "nothing is kept on disk, so the work is lost",
        (false, _) => "on this machine; `ffp2p stop` where the run began ends it on all",
    };
    StatusLine::warning("Stopped", text)
}

impl Brief {
    /// The lines for an event, if it is worth any.
    pub(super) fn apply(&mut self, event: &Event) -> Vec<StatusLine> {
        if let Event::Done { model, seconds, .. } = event {
            return self.result(model, *seconds);
        }
        Vec::from_iter(self.line_for(event))
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "other events keep their sentences")]
    fn line_for(&mut self, event: &Event) -> Option<StatusLine> {
        match event {
            // The board shows these.
            Event::Fetching { .. }
            | Event::Waiting { .. }
            | Event::Peer { .. }
            | Event::Ready { .. } => {}
            Event::Takeover { from, .. } | Event::ChapterOwner { from, .. } => {
                if from.as_ref()?.reason.as_deref() == Some("silent") {
                    return Some(StatusLine::warning("Recovered", sentence(event)?));
                }
            }
            Event::Contribution { own, share, speedup, .. } => {
                if *own && self.is_helper {
                    let text = format!("this machine {}", trained(*share, *speedup));
                    return Some(StatusLine::new("Helped", text));
                }
            }
            // Machines score at the same time, so epochs may come out of order, and even after the end.
            Event::Eval { epoch, .. } | Event::Metrics { epoch, .. }
                if self.score.as_ref().is_some_and(|latest| *epoch <= latest.epoch) => {}
            Event::Eval { goodness_accuracy, .. } => {
                self.by_goodness = *goodness_accuracy;
                return self.late_score("Accuracy", event);
            }
            Event::Metrics { .. } => return self.late_score("Score", event),
            Event::Saved { file, .. } if !self.is_done => self.file = Some(file.clone()),
            Event::Saved { file, .. } => return Some(StatusLine::new("Saved", file)),
            Event::Fetched { by, what } if what == "data" => {
                if !self.is_helper
                    && !self.receivers.contains(by)
                    && self.receivers.len() < MAX_RECEIVERS
                {
                    self.receivers.push(by.clone());
                }
            }
            Event::Restored { shards, .. } => {
                let step = thousands(*shards.iter().min()?);
                return Some(StatusLine::new("Resuming", format!("from step {step}")));
            }
            Event::Stopped(_) if take(&mut self.has_explained_stop) => {}
            Event::Stopped(stopped) => return Some(stop_line(stopped)),
            _ => return sentence(event).map(StatusLine::note),
        }
        None
    }

    /// Keeps a score, and shows it if the result was shown without it.
    fn late_score(&mut self, label: &'static str, event: &Event) -> Option<StatusLine> {
        let score = self.score.insert(EpochScore::of_event(event)?);
        self.is_done.then(|| StatusLine::new(label, score.quality.in_words(score.samples)))
    }

    pub(super) fn line_of(&mut self, Headline { topic, text }: Headline) -> Option<StatusLine> {
        self.is_helper |= topic == Topic::Joining;
        self.has_explained_stop |= topic == Topic::Stopped;
        let label = match topic {
            Topic::IfPoor => {
                self.advice.push(text);
                return None;
            }
            Topic::Chosen => {
                self.chosen = Some(text);
                return None;
            }
            Topic::Sharing if replace(&mut self.has_shown_sharing, true) => return None,
            Topic::Invite if replace(&mut self.has_invited, true) => return None,
            Topic::Task | Topic::Fitting => return None,
            Topic::Sharing => return Some(StatusLine::new("Sharing", text)),
            Topic::Warning => return Some(StatusLine::warning("Warning", text)),
            Topic::Remark => return Some(StatusLine::note(text)),
            Topic::Data => "Data",
            Topic::Invite => "Invite",
            Topic::Joining => "Joining",
            Topic::QuickModel => "Quick model",
            Topic::Exporting => "Exporting",
            Topic::Accuracy => "Accuracy",
            Topic::Score => "Score",
            Topic::Next => "Next",
            Topic::Serving => "Serving",
            Topic::Page => "Page",
            Topic::Stopped => "Stopped",
            Topic::Verified => "Verified",
        };
        Some(StatusLine::new(label, text))
    }

    /// The line that says who has the data. It is updated in place, and stays when the command ends.
    pub(super) fn receivers(&self) -> Option<StatusLine> {
        let (first, mut others) = self.receivers.split_first()?;
        let mut text = first.clone();
        while let Some((name, rest)) = others.split_first()
            && text.len() + name.len() < NAMES_WIDTH - 2
        {
            text += &format!(", {name}");
            others = rest;
        }
        if !others.is_empty() {
            text += &format!(" and {} more", others.len());
        }
        Some(StatusLine::new("Shared with", text))
    }

    fn result(&mut self, model: &str, seconds: f64) -> Vec<StatusLine> {
        self.is_done = true;
        let score = self
            .score
            .as_ref()
            .map(|score| score.quality.in_words(score.samples) + " ")
            .unwrap_or_default();
        let model = self.chosen.take().unwrap_or_else(|| format!("model {model:.8}"));
        let text = format!("{score}in {}, {model}", duration(seconds));

        let mut lines = vec![StatusLine::new("Finished", text)];
        if let Some(share) = self.by_goodness {
            lines.push(StatusLine::new("By goodness", format!("{} right", percent(Some(share)))));
        }
        if matches!(self.score, Some(EpochScore { quality: Quality::Accuracy(share), .. }) if share < GOOD_SCORE)
        {
            lines.extend(take(&mut self.advice).into_iter().map(StatusLine::hint));
        }
        if let Some(file) = self.file.take() {
            lines.extend(saved_lines(&file, FileKind::of(Path::new(&file))));
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::{Note, NoteKind};

    fn lines_of(brief: &mut Brief, note: Note) -> Vec<StatusLine> {
        note.into_headlines().into_iter().filter_map(|headline| brief.line_of(headline)).collect()
    }

    fn lines_for(accuracy: f64) -> Vec<String> {
        let eval = |epoch, softmax_accuracy| Event::Eval {
            epoch,
            samples: 1200,
            softmax_accuracy,
            goodness_accuracy: None,
            last_layer_accuracy: Some(0.1),
        };
        let events = [
            Event::Note { message: "a warning".to_owned() },
            eval(3, accuracy),
            eval(2, 0.2),
            Event::Saved { file: "my model".into(), model: "ab".into() },
            super::super::printer::tests::done(),
        ];
        let mut brief = Brief::default();
        for kind in [NoteKind::Progress, NoteKind::Routine, NoteKind::IfPoor] {
            assert_eq!(lines_of(&mut brief, Note::new(format!("{kind:?}")).with_kind(kind)), []);
        }
        let lines = events.iter().flat_map(|event| brief.apply(event));
        lines
            .map(|line| console::strip_ansi_codes(line.render(80).trim_end()).into_owned())
            .collect()
    }

    #[test]
    fn warnings_and_the_score_of_the_last_epoch_stay() {
        let expected = [
            "       Note  a warning",
            "   Finished  95.0 % right (likely 93.6 to 96.1) in 2 s, model ab",
            "      Saved  my model",
            &format!("       Next  `ffp2p predict {} FILE`", quoted("my model")),
        ];
        assert_eq!(lines_for(0.95), expected);
        assert_eq!(lines_for(0.5)[2], "       Hint  IfPoor");
    }

    #[test]
    fn who_gets_the_data_is_said_once() {
        let mut brief = Brief::default();
        let shown =
            ["photos", "open"].map(|text| lines_of(&mut brief, Note::about(Topic::Sharing, text)));
        assert_eq!(shown, [vec![StatusLine::new("Sharing", "photos")], vec![]]);
    }

    #[test]
    fn a_whole_room_takes_one_line() {
        let mut brief = Brief::default();
        for number in (0..30).chain(0..30) {
            let event = Event::Fetched { by: format!("laptop-{number}"), what: "data".into() };
            assert_eq!(brief.apply(&event), []);
        }
        let expected = "laptop-0, laptop-1, laptop-2, laptop-3, laptop-4 and 25 more";
        assert_eq!(brief.receivers(), Some(StatusLine::new("Shared with", expected)));
    }
}

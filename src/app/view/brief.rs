//! The few lines that a run leaves in a terminal: what was found, warnings, the result, and what to do next.
//!
//! Rule: a note is shown unless it is known to be routine, so that no warning is lost.

use std::{
    mem::{replace, take},
    path::Path,
};

use super::{
    layout::{StatusLine, accuracy_in_words, percent},
    sentences::{lan_address, sentence, trained},
};
use crate::{
    events::{Event, NoteKind},
    model::{FileKind, quoted},
    text::{duration, megabytes},
};

const GOOD_SCORE: f64 = 0.9;

/// Characters of a progress bar.
const BAR: usize = 12;

/// The words of a task under way, which the progress line shows in place of a line that stays.
pub(super) fn task_of(event: &Event) -> Option<String> {
    let is_task = matches!(event, Event::Fetching { .. } | Event::Waiting { .. });
    let text = sentence(event).filter(|_| is_task)?;
    let Event::Fetching { bytes, of, .. } = event else { return Some(text) };
    let filled = "#".repeat((bytes.min(of) * BAR as u64 / of.max(&1)) as usize);
    Some(format!("[{filled:BAR$}] {text}"))
}

#[derive(Clone, Copy, Debug)]
struct Score {
    epoch: u64,
    samples: u32,
    accuracy: f64,
    by_goodness: Option<f64>,
}

impl Score {
    fn line(self) -> StatusLine {
        let mut text = accuracy_in_words(self.accuracy, self.samples);
        text.extend(
            self.by_goodness.map(|share| format!("\n{} by goodness", percent(Some(share)))),
        );
        StatusLine::new("Accuracy", text)
    }
}

#[derive(Debug, Default)]
pub(super) struct Brief {
    /// Where other machines reach this node.
    address: Option<String>,
    /// That of the latest epoch.
    score: Option<Score>,
    advice: Option<String>,
    /// The model's file, which is announced before the end.
    file: Option<String>,
    is_done: bool,
    has_shown_exposure: bool,
    /// The bytes of the downloads that have ended since the last run began.
    fetched: u64,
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
            Event::Fetching { bytes, of, .. } if bytes == of => self.fetched += of,
            _ if task_of(event).is_some() => return None,
            // Nodes leave once the model is written.
            Event::Peer { state, .. } if state == "left" && self.file.is_some() => return None,
            Event::Ready { listen, .. } => {
                self.address = lan_address(listen).cloned();
                let bytes = Some(take(&mut self.fetched)).filter(|bytes| *bytes > 0)?;
                return Some(StatusLine::new(
                    "Fetched",
                    format!("{} from other machines", megabytes(bytes)),
                ));
            }
            Event::Takeover { from, .. } | Event::ChapterOwner { from, .. } => {
                let is_loss = from.as_ref()?.reason.as_deref() == Some("silent");
                return sentence(event)
                    .filter(|_| is_loss)
                    .map(|text| StatusLine::warning("Recovered", text));
            }
            Event::Contribution { own, share, speedup, .. } => {
                return own.then(|| {
                    StatusLine::new("Share", format!("this machine {}", trained(*share, *speedup)))
                });
            }
            &Event::Eval { epoch, samples, softmax_accuracy, goodness_accuracy, .. } => {
                let score = Score {
                    epoch,
                    samples,
                    accuracy: softmax_accuracy,
                    by_goodness: goodness_accuracy,
                };
                // Machines score at the same time, so epochs may come out of order, and even after the end.
                if self.score.is_none_or(|latest| epoch > latest.epoch) {
                    self.score = Some(score);
                    return self.is_done.then(|| score.line());
                }
            }
            Event::Saved { file, .. } if !self.is_done => self.file = Some(file.clone()),
            Event::Saved { file, .. } => return Some(StatusLine::new("Saved", file)),
            Event::Peer { .. } | Event::Fetched { .. } => {
                return Some(StatusLine::new("Machine", sentence(event)?));
            }
            _ => return sentence(event).map(StatusLine::note),
        }
        None
    }

    pub(super) fn note(&mut self, kind: NoteKind, message: String) -> Vec<StatusLine> {
        let mut lines = Vec::new();
        match kind {
            NoteKind::Routine | NoteKind::Progress => {}
            NoteKind::IfPoor => self.advice = Some(message),
            NoteKind::Started => {
                lines.push(StatusLine::new("Run", message));
                lines.extend(self.address.as_ref().map(|address| {
                    StatusLine::new(
                        "Invite",
                        format!("`ffp2p join` on other machines (or add --peer {address})"),
                    )
                }));
            }
            NoteKind::Exposure if replace(&mut self.has_shown_exposure, true) => {}
            NoteKind::Exposure => lines.push(StatusLine::warning("Sharing", message)),
            NoteKind::Status => lines.push(StatusLine::new("Status", message)),
        }
        lines
    }

    fn result(&mut self, model: &str, seconds: f64) -> Vec<StatusLine> {
        self.is_done = true;
        let mut lines =
            vec![StatusLine::new("Finished", format!("model {model:.8} in {}", duration(seconds)))];
        lines.extend(self.score.map(Score::line));
        if let Some(file) = self.file.take() {
            lines.push(StatusLine::new("Saved", &file));
            if FileKind::of(Path::new(&file)) == FileKind::Safetensors {
                lines.push(StatusLine::new(
                    "Next",
                    format!("`ffp2p predict {} FILE`", quoted(&file)),
                ));
            }
        }
        let is_poor = self.score.is_some_and(|score| score.accuracy < GOOD_SCORE);
        lines.extend(self.advice.take().filter(|_| is_poor).map(StatusLine::note));
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines_for(accuracy: f64) -> Vec<String> {
        let note = |message: &str| Event::Note { message: message.to_owned() };
        let eval = |epoch, softmax_accuracy| Event::Eval {
            epoch,
            samples: 1200,
            softmax_accuracy,
            goodness_accuracy: None,
            last_layer_accuracy: Some(0.1),
        };
        let events = [
            note("a warning"),
            eval(3, accuracy),
            eval(2, 0.2),
            Event::Saved { file: "my model".into(), model: "ab".into() },
            super::super::printer::tests::done(),
        ];
        let mut brief = Brief::default();
        for kind in [NoteKind::Progress, NoteKind::Routine, NoteKind::IfPoor] {
            assert_eq!(brief.note(kind, format!("{kind:?}")), []);
        }
        let lines = events.iter().flat_map(|event| brief.apply(event));
        lines
            .map(|line| console::strip_ansi_codes(line.render(80).trim_end()).into_owned())
            .collect()
    }

    #[test]
    fn warnings_and_the_score_of_the_last_epoch_stay() {
        let expected = [
            "      Note  a warning",
            "  Finished  model ab in 2 s",
            "  Accuracy  95.0 % on 1,200 test samples (likely 93.6 to 96.1 %)",
            "     Saved  my model",
            &format!("      Next  `ffp2p predict {} FILE`", quoted("my model")),
        ];
        assert_eq!(lines_for(0.95), expected);
        assert_eq!(lines_for(0.5)[5], "      Note  IfPoor");
    }

    #[test]
    fn who_gets_the_data_is_said_once() {
        let mut brief = Brief::default();
        let shown = ["photos", "open"].map(|text| brief.note(NoteKind::Exposure, text.into()));
        assert_eq!(shown, [vec![StatusLine::warning("Sharing", "photos")], vec![]]);
    }
}

//! The few lines that a run leaves in a terminal: what was found, warnings, the result, and what to do next.
//!
//! Rule: a note is shown unless it is known to be routine, so that no warning is lost.

use std::mem::{replace, take};

use super::sentences::{invite, sentence, trained};
use crate::{
    events::{Event, NoteKind},
    model::quoted,
    text::{duration, megabytes, thousands},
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

/// A score on fewer samples comes with its uncertainty.
const FEW_SAMPLES: u32 = 200;

/// The 95 % confidence interval of a share.
fn wilson_interval(share: f64, samples: f64) -> [f64; 2] {
    const Z: f64 = 1.96;
    let centre = share * samples + Z * Z / 2.0;
    let radius = Z * (samples * share * (1.0 - share) + Z * Z / 4.0).sqrt();
    [centre - radius, centre + radius].map(|bound| bound.max(0.0) / (samples + Z * Z))
}

impl Score {
    fn in_words(self) -> String {
        let Self { samples, accuracy, by_goodness, .. } = self;
        let other = by_goodness.map(|share| format!(" ({:.2} % by goodness)", 100.0 * share));
        let doubt = (1..FEW_SAMPLES).contains(&samples).then(|| {
            let [low, high] = wilson_interval(accuracy, samples.into()).map(|share| 100.0 * share);
            format!(", so probably {low:.0} to {high:.0} % on new ones")
        });
        let samples = thousands(samples.into());
        format!(
            "{:.2} % right on {samples} test samples{}{}",
            100.0 * accuracy,
            other.unwrap_or_default(),
            doubt.unwrap_or_default()
        )
    }
}

#[derive(Debug, Default)]
pub(super) struct Brief {
    /// What other machines type to reach this node.
    invitation: String,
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
    #[expect(clippy::wildcard_enum_match_arm, reason = "other events keep their sentences")]
    pub(super) fn apply(&mut self, event: &Event) -> Option<String> {
        match event {
            Event::Fetching { bytes, of, .. } if bytes == of => self.fetched += of,
            _ if task_of(event).is_some() => return None,
            // Nodes leave once the model is written.
            Event::Peer { state, .. } if state == "left" && self.file.is_some() => return None,
            Event::Ready { listen, .. } => {
                self.invitation = invite(listen);
                let bytes = Some(take(&mut self.fetched)).filter(|bytes| *bytes > 0)?;
                return Some(format!("fetched {} from other machines", megabytes(bytes)));
            }
            Event::Takeover { from, .. } | Event::ChapterOwner { from, .. } => {
                let is_loss = from.as_ref()?.reason.as_deref() == Some("silent");
                return sentence(event).filter(|_| is_loss);
            }
            Event::Contribution { own, share, speedup, .. } => {
                return own.then(|| format!("this machine {}", trained(*share, *speedup)));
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
                    return self
                        .is_done
                        .then(|| format!("after the last epoch: {}", score.in_words()));
                }
            }
            Event::Saved { file, .. } if !self.is_done => self.file = Some(file.clone()),
            Event::Done { model, seconds, .. } => return Some(self.result(model, *seconds)),
            _ => return sentence(event),
        }
        None
    }

    pub(super) fn note(&mut self, kind: NoteKind, message: String) -> Option<String> {
        match kind {
            NoteKind::Routine | NoteKind::Progress => None,
            NoteKind::IfPoor => {
                self.advice = Some(message);
                None
            }
            NoteKind::Started => Some(message + &self.invitation),
            NoteKind::Exposure => (!replace(&mut self.has_shown_exposure, true)).then_some(message),
            NoteKind::Status => Some(message),
        }
    }

    fn result(&mut self, model: &str, seconds: f64) -> String {
        self.is_done = true;
        let score = self.score.map(|score| format!(": {}", score.in_words())).unwrap_or_default();
        let mut lines =
            vec![format!("done in {}{score}", duration(seconds)), format!("model {model}")];
        lines.extend(self.file.take().map(|file| {
            let is_ours = ![".onnx", ".npz", ".html"]
                .iter()
                .any(|ending| file.to_lowercase().ends_with(ending));
            let next =
                is_ours.then(|| format!("; to use it: ffp2p predict {} FILE", quoted(&file)));
            format!("written to {file}{}", next.unwrap_or_default())
        }));
        let is_poor = self.score.is_some_and(|score| score.accuracy < GOOD_SCORE);
        lines.extend(self.advice.take().filter(|_| is_poor));
        lines.join("\n")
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
            assert_eq!(brief.note(kind, format!("{kind:?}")), None);
        }
        let text: Vec<String> = events.iter().filter_map(|event| brief.apply(event)).collect();
        text.join("\n").lines().map(str::to_owned).collect()
    }

    #[test]
    fn warnings_and_the_score_of_the_last_epoch_stay() {
        let lines = lines_for(0.95);
        assert_eq!(
            lines[..3],
            ["a warning", "done in 2 s: 95.00 % right on 1,200 test samples", "model ab"]
        );
        assert!(
            lines.len() == 4 && lines[3].starts_with("written to my model; to use it"),
            "{lines:?}"
        );
        assert_eq!(lines_for(0.5)[4], "IfPoor");
    }

    #[test]
    fn who_gets_the_data_is_said_once() {
        let mut brief = Brief::default();
        let shown = ["photos", "open"].map(|text| brief.note(NoteKind::Exposure, text.into()));
        assert_eq!(shown, [Some("photos".into()), None]);
    }

    #[test]
    fn a_score_on_few_samples_has_its_interval() {
        let score = Score { epoch: 1, samples: 12, accuracy: 10.0 / 12.0, by_goodness: None };
        assert!(score.in_words().ends_with("probably 55 to 95 % on new ones"));
    }
}

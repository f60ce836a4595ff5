//! A note, with what it is for and its short form, so that no view has to read its words.

use serde::{Deserialize, Serialize};

/// What a note is for. A note without a kind or headlines may be a warning, and is always shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum NoteKind {
    /// The note changes no decision.
    Routine,
    /// The next note replaces this one.
    Progress,
    /// This node has started a run, which others may join.
    Started,
    /// Who can get the data. A terminal says that once.
    Exposure,
    /// Advice that matters only after a poor score.
    IfPoor,
    /// What a member of an invitation is doing, in words that suit the page too.
    Status,
}

/// What a headline is about. The view chooses its label and its place.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Topic {
    Data,
    Sharing,
    Invite,
    Joining,
    QuickModel,
    /// Shown in place, until the quick model is there.
    Fitting,
    /// Which model of a tuning is the result. Shown with that result.
    Chosen,
    Exporting,
    Accuracy,
    Score,
    Next,
    Serving,
    Page,
    Stopped,
    Verified,
    Warning,
    Remark,
    /// Shown in place, until something else happens.
    Task,
    /// Shown at the end, after a poor score.
    IfPoor,
}

/// What a terminal shows of a note.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Headline {
    pub(crate) topic: Topic,
    pub(crate) text: String,
}

impl Headline {
    /// The characters that fit beside a label in 80 columns.
    pub(crate) const WIDTH: usize = 67;
}

/// A message for scripts, logs and `--verbose`, and its short form for a terminal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Note {
    pub(crate) message: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) kind: Option<NoteKind>,
    /// `None` if a terminal gets the message itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) headlines: Option<Vec<Headline>>,
}

impl Note {
    pub(crate) fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), kind: None, headlines: None }
    }

    /// A note that a terminal shows only with `--verbose`.
    pub(crate) fn detail(message: impl Into<String>) -> Self {
        Self { headlines: Some(Vec::new()), ..Self::new(message) }
    }

    /// A note whose message is its own headline.
    pub(crate) fn about(topic: Topic, message: impl Into<String>) -> Self {
        let message = message.into();
        Self::new(&message).headline(topic, message)
    }

    pub(crate) fn with_kind(self, kind: NoteKind) -> Self {
        Self { kind: Some(kind), ..self }
    }

    pub(crate) fn headline(mut self, topic: Topic, text: impl Into<String>) -> Self {
        self.headlines.get_or_insert_default().push(Headline { topic, text: text.into() });
        self
    }

    /// What a terminal shows of it. A note without headlines is shown whole, or not at all.
    pub(crate) fn into_headlines(self) -> Vec<Headline> {
        let topic = match self.kind {
            Some(NoteKind::Routine) => None,
            Some(NoteKind::Progress) => Some(Topic::Task),
            Some(NoteKind::IfPoor) => Some(Topic::IfPoor),
            Some(NoteKind::Exposure) => Some(Topic::Sharing),
            Some(NoteKind::Started | NoteKind::Status) | None => Some(Topic::Remark),
        };
        self.headlines.unwrap_or_else(|| {
            Vec::from_iter(topic.map(|topic| Headline { topic, text: self.message }))
        })
    }
}

impl From<String> for Note {
    fn from(message: String) -> Self {
        Self::new(message)
    }
}

impl From<&str> for Note {
    fn from(message: &str) -> Self {
        Self::new(message)
    }
}

//! What a note is for, so that no view has to read its words.

use serde::{Deserialize, Serialize};

/// A note without a kind may be a warning, and is always shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum NoteKind {
    /// It changes no decision.
    Routine,
    /// The next one replaces it.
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

impl NoteKind {
    /// That of a line of `--json`.
    pub(crate) fn from_line(line: &str) -> Option<Self> {
        #[derive(Deserialize)]
        struct Tagged {
            kind: NoteKind,
        }
        serde_json::from_str(line).ok().map(|Tagged { kind }| kind)
    }
}

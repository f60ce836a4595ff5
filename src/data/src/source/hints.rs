//! Facts from an existing model or run that guide the reading of files.

/// Resolves ambiguities in files as an earlier training did. Empty for a new run.
#[derive(Clone, Debug, Default)]
pub struct Hints {
    /// The name of a table's label column.
    pub label: Option<String>,
    /// The names of the classes.
    pub classes: Vec<String>,
    /// The bits that 16-bit images use.
    pub bits: Option<u8>,
    /// The version whose choice of samples to follow.
    pub rules: Rules,
    /// The columns of a table that are no inputs.
    pub ignored: Vec<String>,
    /// Whether a table gets ramps, dates and its most frequent categories. Programs that name the width of their
    /// first layer rely on one input for each number.
    pub is_detailed: bool,
}

/// How files become samples. Runs of earlier versions need their own rules to find their sets again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rules {
    /// Those of version 0.1.0: no groups, `val/`, TIFF and PNM, and no rows labelled `None` or `NA`.
    V01,
    /// Those of version 0.2.0.
    V02,
    /// Those of this version.
    #[default]
    Current,
}

impl Hints {
    pub(crate) fn is_legacy(&self) -> bool {
        self.rules == Rules::V01
    }
}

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
    /// Whether to choose samples as version 0.1.0 did, so that its runs find their sets again: without groups,
    /// `val/`, TIFF and PNM, and without rows labelled `None` or `NA`.
    pub is_legacy: bool,
}

//! What a model or a run knows about the files that are read for it.

/// Knowledge that decides where files leave a choice. Empty for a new run.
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

//! Names the files that a deletion has left alone.

use std::path::{Path, PathBuf};

use crate::{
    app::view::line,
    cache::owned_files::{Layout, OwnedFiles},
    text::shown_path,
};

const MAX_NAMED: usize = 50;

/// `verb` is "kept" after a deletion, and "keeps" before one.
pub(super) fn in_words(verb: &str, paths: &[PathBuf]) -> Vec<String> {
    let named = |path: &PathBuf| format!("  {}", shown_path(path));
    let heading = format!("ffp2p {verb} these, because it has no record of writing them:");
    let more = paths.len().checked_sub(MAX_NAMED).filter(|more| *more > 0);
    (paths.first().map(|_| heading).into_iter())
        .chain(paths.iter().take(MAX_NAMED).map(named))
        .chain(more.map(|more| format!("  and {more} more")))
        .collect()
}

/// Names what is left in a folder after its deletion; beside JSON, on standard error.
pub(crate) fn report_kept(folder: &Path, layout: Layout, is_json: bool) {
    for text in in_words("kept", OwnedFiles::find(folder, layout).foreign()) {
        if is_json { tracing::warn!("{text}") } else { line(&text) }
    }
}

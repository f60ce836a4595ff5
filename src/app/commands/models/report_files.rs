//! The files that `eval` writes.

use std::path::Path;

use ffp2p_files::output_file;

use crate::{app::commands::shared::error::CommandError, text::shown_path};

pub(super) fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension().is_some_and(|own| own.eq_ignore_ascii_case(extension))
}

pub(super) fn save(path: &Path, bytes: &[u8]) -> Result<(), CommandError> {
    output_file::replace(path, bytes)
        .map_err(|error| CommandError::Failed(format!("{}: {error}", shown_path(path))))
}

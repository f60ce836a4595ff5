//! The commands that write, measure, describe and verify a model.

pub(super) mod eval;
pub(super) mod export;
pub(super) mod inspect;
mod metrics;
pub(super) mod verify;
mod worst;

use std::path::Path;

use ffp2p_files::output_file;

use super::shared::error::CommandError;
use crate::text::shown_path;

fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension().is_some_and(|own| own.eq_ignore_ascii_case(extension))
}

fn save(path: &Path, bytes: &[u8]) -> Result<(), CommandError> {
    output_file::replace(path, bytes)
        .map_err(|error| CommandError::Failed(format!("{}: {error}", shown_path(path))))
}

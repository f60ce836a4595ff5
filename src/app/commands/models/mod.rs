//! The commands that write, measure, describe and verify a model.

pub(super) mod eval;
pub(super) mod export;
pub(super) mod inspect;
mod metrics;
pub(super) mod verify;
mod worst;

use std::path::Path;

fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension().is_some_and(|own| own.eq_ignore_ascii_case(extension))
}

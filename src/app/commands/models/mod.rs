//! The commands that write, measure, describe and verify a model.

pub(super) mod eval;
pub(super) mod export;
pub(super) mod inspect;
mod metrics;
pub(super) mod verify;
mod worst;

use crate::data::{Data, Remark};
use std::path::Path;

fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension().is_some_and(|own| own.eq_ignore_ascii_case(extension))
}

/// Whether the model that this set was read for may have been trained on some of its test samples.
fn may_be_seen(data: &Data) -> bool {
    data.remarks().iter().any(|remark| matches!(remark, Remark::Seen(_) | Remark::PossiblySeen))
}

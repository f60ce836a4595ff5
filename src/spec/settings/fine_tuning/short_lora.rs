//! The default recipe of LoRA: few epochs of small batches, at higher rates.

use super::{
    lora::{self, LORA},
    method::{Length, Method},
};
use crate::spec::SpecBuilder;

pub(super) const SHORT_LORA: Method = Method {
    side: |pretrained, of_files, _| lora::quick_side(pretrained, of_files),
    epochs,
    batch_size: |_| 8,
    max_slowdown: |_| 2,
    settings,
    ..LORA
};

/// A run sees this many photos, as far as the limits on its epochs allow.
const SEEN: std::ops::RangeInclusive<u64> = 1500..=4800;
const MIN_EPOCHS: u64 = 2;
const USUAL_EPOCHS: u64 = 3;
const MAX_EPOCHS: u64 = 8;

fn epochs(photos: u64, _side: usize) -> u64 {
    let seen = photos.saturating_mul(USUAL_EPOCHS).clamp(*SEEN.start(), *SEEN.end());
    (seen / photos.max(1)).clamp(MIN_EPOCHS, MAX_EPOCHS)
}

fn settings(given: &SpecBuilder, length: Length, sharing: SpecBuilder) -> SpecBuilder {
    let branches = given.branches.or(sharing.branches).unwrap_or(1);
    SpecBuilder {
        lr: Some(if branches > 1 { 0.004 } else { 0.002 }),
        head_lr: Some(0.002),
        ..lora::settings(given, length, sharing)
    }
}

//! Full fine-tuning, of a ResNet.
//!
//! On the whole sets, this recipe reaches 99.3 % on hand signs (1,500 photos), 84.6 on blood cells and 96.0 on EuroSAT
//! (3,000). With `--optimizer adam --delta u4`, it reaches only 78 on blood cells.

use super::{Length, Method};
use crate::{
    ff::{Head, Optimizer, Pretrained},
    spec::SpecBuilder,
};

pub(super) const FULL: Method = Method {
    groups: |pretrained| pretrained,
    side,
    epochs,
    batch_size: |photos| if photos < MANY_PHOTOS { 16 } else { 32 },
    max_slowdown: |photos, _| if photos < MANY_PHOTOS { u16::MAX } else { 1 },
    flips_when_federated: true,
    settings,
};

/// Smaller photos are enlarged to this side.
const MIN_SIDE: usize = 96;
/// The side of many photos whose files have at least this many pixels.
pub(super) const CAMERA_SIDE: usize = 128;
/// The pixels of a whole run, unless the set is too large for that: with many photos, and with few.
const PIXELS: u64 = 28_000 * 96 * 96;
const PIXELS_OF_FEW: u64 = 12_000 * 96 * 96;
const MIN_EPOCHS: u64 = 3;
const MAX_EPOCHS: u64 = 12;
/// Fewer photos cannot teach the lower stages much, so those change slowly.
pub(crate) const MANY_PHOTOS: u32 = 500;

fn side(pretrained: Pretrained, of_files: usize, photos: u32) -> usize {
    let wanted = match (photos, of_files) {
        (..MANY_PHOTOS, _) => of_files.max(MIN_SIDE),
        (_, CAMERA_SIDE..) => CAMERA_SIDE,
        _ => MIN_SIDE,
    };
    pretrained.limit_side(wanted / pretrained.side_step * pretrained.side_step)
}

fn epochs(photos: u64, side: usize) -> u64 {
    let pixels = if photos < MANY_PHOTOS.into() { PIXELS_OF_FEW } else { PIXELS };
    (pixels / photos.saturating_mul((side * side) as u64).max(1)).clamp(MIN_EPOCHS, MAX_EPOCHS)
}

fn settings(
    given: &SpecBuilder,
    Length { photos, .. }: Length,
    sharing: SpecBuilder,
) -> SpecBuilder {
    // With many photos Adam learns no better, and its moments would triple the traffic.
    let usual = if photos < MANY_PHOTOS { Optimizer::Adam } else { Optimizer::Sgd };
    let optimizer = given.optimizer.unwrap_or(usual);
    let ([lr, branch_lr, head_lr], decay) = match (optimizer, photos) {
        (Optimizer::Sgd, ..MANY_PHOTOS) => ([0.02, 0.03, 0.05], 0.0005),
        (Optimizer::Sgd, _) => ([0.1, 0.15, 0.1], 0.0005),
        (_, ..MANY_PHOTOS) => ([0.0002, 0.0003, 0.003], 0.01),
        (_, _) => ([0.001, 0.0015, 0.003], 0.01),
    };

    SpecBuilder {
        head: Some(Head::Mlp),
        optimizer: Some(optimizer),
        // Each branch takes half the steps.
        lr: Some(if sharing.branches == Some(2) { branch_lr } else { lr }),
        head_lr: Some(head_lr),
        weight_decay: Some(decay),
        head_weight_decay: Some(decay),
        ..sharing
    }
}

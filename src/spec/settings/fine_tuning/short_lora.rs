//! LoRA with Adam: few epochs of small batches.

use super::{
    Length, Method,
    lora::{self, FIXED_LORA},
};
use crate::{ff::Pretrained, spec::SpecBuilder};

pub(super) const SHORT_LORA: Method = Method {
    groups: Pretrained::with_large_groups,
    side,
    epochs,
    batch_size: |_| 8,
    max_slowdown: |photos, side| if learns_fast(photos, side) { 2 } else { u16::MAX },
    settings,
    ..FIXED_LORA
};

/// The pixels of a whole run, as far as the limits on its side and its epochs allow.
const PIXELS: u64 = 60_000_000;
const MAX_SIDE: usize = 154;
const WANTED_EPOCHS: u64 = 4;
const MAX_EPOCHS: u64 = 6;
/// Only with more photos do two epochs leave the last fit enough steps.
const MANY_PHOTOS: u64 = 2500;
/// Short chapters let more machines share a short run.
const CHAPTERS: u64 = 32;
/// From this many steps on, four branches cost under half a point on CIFAR-10.
const FOUR_BRANCH_STEPS: u64 = 2000;

/// Many photos at a low resolution gain from higher rates. On others, these distort good features.
fn learns_fast(photos: u32, side: usize) -> bool {
    photos > 1200 && side < 140
}

fn side(pretrained: Pretrained, of_files: usize, photos: u32) -> usize {
    let affordable = (PIXELS / WANTED_EPOCHS / u64::from(photos.max(1))).isqrt() as usize;
    lora::side_within(pretrained, of_files, affordable.min(MAX_SIDE))
}

fn epochs(photos: u64, side: usize) -> u64 {
    let least = if photos > MANY_PHOTOS { 2 } else { 3 };
    (PIXELS / photos.saturating_mul((side * side) as u64).max(1)).clamp(least, MAX_EPOCHS)
}

fn settings(given: &SpecBuilder, length: Length, mut sharing: SpecBuilder) -> SpecBuilder {
    let is_long = length.steps_per_epoch.saturating_mul(length.epochs) >= FOUR_BRANCH_STEPS;
    let fills_four = given.chapter_steps.unwrap_or(length.steps_per_epoch) >= 4
        && given.first_chapter_steps.is_none();
    if is_long && fills_four && sharing.branches > Some(1) {
        sharing.branches = Some(4);
    }

    let branches = given.branches.or(sharing.branches).unwrap_or(1).max(1);
    let long = lora::settings(given, length, sharing);
    SpecBuilder {
        lr: if learns_fast(length.photos, length.side) { Some(0.002) } else { long.lr },
        head_lr: Some(0.0007),
        chapter_steps: Some(lora::chapter_steps(length, CHAPTERS, branches)),
        ..long
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::tuning_effort;

    #[test]
    fn only_long_runs_get_four_branches() {
        let branches = |epochs| {
            let length =
                Length { photos: 8000, classes: 10, side: 84, steps_per_epoch: 1000, epochs };
            settings(&SpecBuilder::default(), length, SpecBuilder::default().branches(2)).branches
        };
        assert_eq!([1, 2].map(branches), [Some(2), Some(4)]);
    }

    #[test]
    fn more_photos_get_fewer_epochs() {
        let network =
            Pretrained::named("dinov2").as_ref().and_then(Pretrained::for_tuning).unwrap();
        let sets = [(3000, 244), (100, 1500), (160, 2000), (64, 3000)];
        let efforts = sets
            .map(|(side, photos)| tuning_effort(&SpecBuilder::default(), network, side, photos));
        assert_eq!(efforts, [(154, 6), (98, 4), (112, 3), (84, 2)]);
    }
}

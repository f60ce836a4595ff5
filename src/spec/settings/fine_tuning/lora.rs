//! Fine-tuning with low-rank adapters (LoRA) beside frozen weights, in the fixed recipe of federated and continued runs.

use super::{Length, Method};
use crate::{
    data::PHOTO_SIDE,
    ff::{Encoding, Head, Optimizer, Precision, Pretrained},
    spec::{BRANCHES, SpecBuilder, second_side},
};

pub(super) const FIXED_LORA: Method = Method {
    groups: |pretrained| pretrained,
    side,
    epochs,
    batch_size: |_| ADAPTER_BATCH_SIZE,
    max_slowdown: |_, _| u16::MAX,
    flips_when_federated: false,
    settings,
};

const MAX_SIDE: usize = 168;

/// The pixels of a whole run, unless the set is too large for that.
const PIXELS: u64 = 12_000 * 112 * 112;

/// Many photos are made smaller, down to the quick model's side, so that they get this many epochs.
const WANTED_EPOCHS: u64 = 6;
const MIN_EPOCHS: u64 = 2;

/// A small set gets more epochs, until this many photos were seen.
const MIN_SEEN: u64 = 3600;
const MAX_EPOCHS: u64 = 12;

/// Rates from here on were meant for a ResNet with SGD.
const RESNET_RATE: f32 = 0.01;

pub(crate) const ADAPTER_BATCH_SIZE: usize = 16;

fn side(pretrained: Pretrained, of_files: usize, photos: u32) -> usize {
    let affordable = (PIXELS / WANTED_EPOCHS / u64::from(photos.max(1))).isqrt() as usize;
    side_within(pretrained, of_files, affordable.min(MAX_SIDE))
}

/// The side of the files up to `most`, but not below that at which the quick model shows them to this network.
pub(super) fn side_within(pretrained: Pretrained, of_files: usize, most: usize) -> usize {
    let step = pretrained.side_step;
    (of_files.min(most) / step * step)
        .max(second_side(pretrained, pretrained.limit_side(of_files.min(PHOTO_SIDE))))
}

fn epochs(photos: u64, side: usize) -> u64 {
    let wanted = (MIN_SEEN / photos.max(1)).clamp(WANTED_EPOCHS, MAX_EPOCHS);
    (PIXELS / photos.saturating_mul((side * side) as u64).max(1)).clamp(MIN_EPOCHS, wanted)
}

/// A run has about this many chapters. Fewer would leave machines idle, and more would add traffic.
const CHAPTERS: u64 = 20;

/// A machine keeps the activations of its branch in memory.
const MAX_CHAPTER_STEPS: u64 = 48;

pub(super) fn chapter_steps(
    Length { steps_per_epoch, epochs, .. }: Length,
    chapters: u64,
    branches: u16,
) -> u64 {
    let steps = steps_per_epoch.saturating_mul(epochs).div_ceil(chapters).min(MAX_CHAPTER_STEPS);
    steps.next_multiple_of(branches.into()).min(steps_per_epoch)
}

/// The settings of this recipe. `sharing` has the number of branches, unless the run is federated.
pub(super) fn settings(given: &SpecBuilder, length: Length, sharing: SpecBuilder) -> SpecBuilder {
    let branches = given.branches.or(sharing.branches).unwrap_or(BRANCHES).max(1);
    SpecBuilder {
        head: Some(Head::Linear),
        wire: Some(Encoding::F32),
        optimizer: Some(Optimizer::Adam),
        // 0.001 times the root of the branches, as a short number.
        lr: Some((10.0 * f32::from(branches).sqrt()).round() / 10_000.0),
        head_lr: Some(0.001),
        weight_decay: Some(0.01),
        head_weight_decay: Some(0.01),
        chapter_steps: Some(chapter_steps(length, CHAPTERS, branches)),
        ..sharing
    }
}

impl SpecBuilder {
    /// The flag of a setting that a network with adapters cannot have. It was written for tuning a ResNet, and still means that.
    pub(crate) fn rules_out_adapters(&self) -> Option<&'static str> {
        if let Some(layers) = &self.layers {
            return (!layers.has_adapters()).then_some("--layers");
        }

        // Without --features, a typed muon has always meant the ResNet.
        let suits = self.optimizer.is_none_or(|optimizer| {
            optimizer == Optimizer::Adam
                || (optimizer == Optimizer::Muon && self.features.is_some())
        });
        let unfit = [
            ("--optimizer", !suits),
            ("--head", self.head.is_some_and(|head| head != Head::Linear)),
            ("--wire", self.wire.is_some_and(|wire| wire != Encoding::F32)),
            ("--products", self.products.is_some_and(|products| products != Precision::I8)),
            ("--dropout", self.dropout.is_some_and(|dropout| dropout != 0.0)),
            ("--lr", self.lr.is_some_and(|lr| lr >= RESNET_RATE)),
        ];
        unfit.into_iter().find_map(|(flag, is_unfit)| is_unfit.then_some(flag))
    }
}

#[cfg(test)]
mod tests {
    use crate::{ff::Pretrained, spec::settings::fine_tuning::tuning_effort};

    #[test]
    fn many_photos_get_smaller_but_not_below_the_side_of_the_quick_model() {
        let network =
            Pretrained::named("dinov2").as_ref().and_then(Pretrained::for_tuning).unwrap();
        let efforts = [(32, 1), (3000, 244), (3000, 1000), (3000, 50_000), (160, 2000)];
        let efforts = efforts.map(|(side, photos)| {
            tuning_effort(
                &crate::spec::Spec::builder().placement(crate::spec::Placement::Federated),
                network,
                side,
                photos,
            )
        });
        assert_eq!(efforts, [(84, 12), (168, 12), (154, 6), (154, 2), (112, 6)]);
    }
}

//! The recipe of `--tune`. Its figures are those for a ResNet, and are measured in docs/reference/RESULTS.md, "Tuning".

use super::{adapters, builder::SpecBuilder};
use crate::{
    data::{Cues, Data},
    ff::{Architecture, Head, LrSchedule, Objective, Optimizer, Pretrained},
    spec::{ActivationKind, Placement},
};

/// Smaller photos are enlarged to this side.
const MIN_SIDE: usize = 96;

/// The side of many photos whose files have at least this many pixels.
const CAMERA_SIDE: usize = 128;

/// The pixels of a whole run, unless the set is too large for that: with many photos, and with few.
const PIXELS: u64 = 28_000 * 96 * 96;
const PIXELS_OF_FEW: u64 = 12_000 * 96 * 96;

const MIN_EPOCHS: u64 = 3;
const MAX_EPOCHS: u64 = 12;

/// Fewer photos cannot teach the lower stages much, so those change slowly.
pub(crate) const MANY_PHOTOS: u32 = 500;

/// Federated machines must agree without comparing their photos. Each is taken to have this many.
const FEDERATED_PHOTOS: u32 = 1024;

/// The side at which these images are tuned.
pub(crate) fn tuning_side(given: &SpecBuilder, images: &Data) -> usize {
    let pretrained = tuned_network(given);
    let side = match given.layers.as_ref().filter(|layers| layers.has_stages()) {
        Some(layers) => layers.map(0).height,
        None if given.is_federated() => side(pretrained, CAMERA_SIDE, FEDERATED_PHOTOS),
        None => side(pretrained, images.usual_side(), images.shape().train),
    };
    pretrained.limit_side(side)
}

fn tuned_network(given: &SpecBuilder) -> &'static Pretrained {
    given.pretrained().for_tuning().unwrap_or(Pretrained::DEFAULT)
}

fn side(pretrained: &Pretrained, of_files: usize, photos: u32) -> usize {
    if pretrained.has_adapters {
        return adapters::side(pretrained, of_files, photos);
    }
    let wanted = match (photos, of_files) {
        (..MANY_PHOTOS, _) => of_files.max(MIN_SIDE),
        (_, CAMERA_SIDE..) => CAMERA_SIDE,
        _ => MIN_SIDE,
    };
    pretrained.limit_side(wanted / pretrained.side_step * pretrained.side_step)
}

/// The side and the epochs that the recipe chooses for these photos.
pub(crate) fn tuning_effort(
    pretrained: &Pretrained,
    side_of_files: usize,
    photos: u32,
) -> (usize, u64) {
    let side = side(pretrained, side_of_files, photos);
    (side, epochs(pretrained, u64::from(photos), side))
}

fn epochs(pretrained: &Pretrained, photos: u64, side: usize) -> u64 {
    if pretrained.has_adapters {
        return adapters::epochs(photos, side);
    }
    let pixels = if photos < MANY_PHOTOS.into() { PIXELS_OF_FEW } else { PIXELS };
    (pixels / photos.saturating_mul((side * side) as u64).max(1)).clamp(MIN_EPOCHS, MAX_EPOCHS)
}

pub(super) fn tuning(given: &SpecBuilder, data: &Data) -> SpecBuilder {
    let side = data.shape().height;
    let is_federated = given.is_federated();
    let (photos, cues) = match is_federated {
        true => (FEDERATED_PHOTOS, Cues::default()),
        false => (data.shape().train, data.cues()),
    };
    let pretrained = tuned_network(given);
    let batch_size = match photos {
        _ if pretrained.has_adapters => adapters::ADAPTER_BATCH_SIZE,
        ..MANY_PHOTOS => 16,
        _ => 32,
    };
    let batch_size = given.batch_size_or(batch_size, photos);
    let steps = (u64::from(photos) / batch_size.max(1) as u64).max(1);
    let steps = given.epoch_steps.filter(|_| is_federated).unwrap_or(steps);
    let epochs =
        given.epochs.unwrap_or(epochs(pretrained, steps.saturating_mul(batch_size as u64), side));
    // Federated machines cannot tell whether left and right matter.
    let may_flip = !(cues.handedness || is_federated && pretrained.has_adapters);
    let flips = given.flip.unwrap_or(may_flip || given.alternate_flip == Some(true));
    let stays = cues.position && given.reflect != Some(true);
    let shift = given.shift.unwrap_or(if stays { 0 } else { side / 12 });
    let sharing = sharing(given, batch_size, steps, epochs);
    let of_network = match pretrained.has_adapters {
        true => adapters::settings(given, steps, epochs, sharing),
        false => for_resnet(given, photos, sharing),
    };
    SpecBuilder {
        tune: Some(true),
        layers: layers(pretrained, side, photos),
        objective: Some(Objective::Softmax),
        epochs: Some(epochs),
        epoch_steps: is_federated.then_some(steps),
        batch_size: Some(batch_size),
        warmup: Some(0.15),
        schedule: Some(LrSchedule::Linear),
        label_smoothing: Some(0.1),
        flip: Some(flips),
        alternate_flip: flips.then_some(true),
        shift: Some(shift),
        reflect: (shift > 0).then_some(true),
        ..of_network
    }
}

fn for_resnet(given: &SpecBuilder, photos: u32, sharing: SpecBuilder) -> SpecBuilder {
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

/// All stages of a pretrained network.
fn layers(pretrained: &Pretrained, side: usize, photos: u32) -> Option<Architecture> {
    let mut notation = format!("3x{side}x{side}");
    for (channels, slowdown) in pretrained.channels.iter().zip(pretrained.slowdowns) {
        let slowdown = if photos < MANY_PHOTOS || pretrained.has_adapters { *slowdown } else { 1 };
        notation += &format!(",{channels}{}/{slowdown}", pretrained.letter);
    }
    notation.parse().ok()
}

/// Photos between checkpoints. Each machine needs several chapters, and a chapter's end costs about a step.
const CHAPTER_PHOTOS: u64 = 512;

/// Shorter runs lose accuracy with branches.
const LONG_RUN_STEPS: u64 = 250;

/// With one branch the largest layer would limit any number of machines to 3 or 4 times.
fn sharing(
    given: &SpecBuilder,
    batch_size: usize,
    steps_per_epoch: u64,
    epochs: u64,
) -> SpecBuilder {
    let most = (CHAPTER_PHOTOS / batch_size.max(1) as u64).max(1);
    let chapter_steps = steps_per_epoch.div_ceil(steps_per_epoch.div_ceil(most).max(1));
    let splits = given.placement.is_none_or(|placement| placement == Placement::AllLayers)
        && given.branches != Some(1)
        && given.activations != Some(ActivationKind::Refreshed)
        && given.chapter_steps.unwrap_or(chapter_steps) > 1
        && steps_per_epoch.saturating_mul(epochs) >= LONG_RUN_STEPS;
    SpecBuilder {
        chapter_steps: Some(chapter_steps),
        branches: (!given.is_federated()).then_some(if splits { 2 } else { 1 }),
        ..SpecBuilder::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_large_photos_keep_more_pixels() {
        assert_eq!(
            [32, 64, 100, 130].map(|files| side(Pretrained::DEFAULT, files, 200)),
            [96, 96, 96, 128]
        );
        let efforts = [1, 244, 499, 500, 2000, 50_000]
            .map(|photos| tuning_effort(Pretrained::DEFAULT, 3000, photos));
        assert_eq!(efforts, [(224, 12), (224, 9), (224, 4), (128, 12), (128, 7), (128, 3)]);
        assert_eq!(tuning_effort(Pretrained::DEFAULT, 100, 2000), (96, 12));
    }
}

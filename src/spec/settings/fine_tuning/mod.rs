//! The recipe of `--tune`. It is measured in docs/reference/RESULTS.md, "The benchmark for photos".
//!
//! A tuning keeps all patches, because dropping half saves a quarter of the time but costs 2 to 5 points. It does not
//! cache the frozen blocks, which would save at most 12 %. Heads fitted on the frozen network make a worse start, and
//! an exact ridge regression as the joint head is 1 point behind. A tuned model alone is unreliable with 60 to 120
//! training photos: it gains 17.5 points on blood cells, and loses 0.5 to 4 on three other sets.

mod full;
pub(in crate::spec) mod lora;
mod short_lora;
mod stateless_lora;

use self::{
    full::{CAMERA_SIDE, FULL},
    lora::FIXED_LORA,
    short_lora::SHORT_LORA,
    stateless_lora::STATELESS_LORA,
};
use super::{backbones::native_side, builder::SpecBuilder};
use crate::{
    data::{Cues, Data},
    ff::{Architecture, Family, LrSchedule, Objective, Optimizer, Pretrained},
    spec::{ActivationKind, Placement},
};

pub(crate) use self::{
    full::MANY_PHOTOS,
    stateless_lora::{MAX_DEFAULT_BRANCHES, affordable_branches},
};

/// Federated machines must agree without comparing their photos. Each is taken to have this many.
const FEDERATED_PHOTOS: u32 = 1024;

/// The side at which so many photos are tuned.
pub(crate) fn tuning_side(given: &SpecBuilder, side_of_files: usize, photos: u32) -> usize {
    let pretrained = tuned_network(given);
    let Method { side, .. } = method(pretrained, given);
    let typed_or_native = native_side(pretrained).map(|native| given.resolution.unwrap_or(native));
    let has_stages = given.layers.as_ref().is_some_and(|layers| layers.has_stages());
    let side = match given.typed_input().filter(|_| has_stages) {
        Some(input) => input.height,
        None if given.is_federated() => {
            typed_or_native.unwrap_or(side(pretrained, CAMERA_SIDE, FEDERATED_PHOTOS))
        }
        None => tuning_effort(given, pretrained, side_of_files, photos).0,
    };
    pretrained.limit_side(side)
}

fn method(pretrained: Pretrained, given: &SpecBuilder) -> Method {
    // SigLIP is more accurate with Adam, and ViT has not been measured.
    let is_dinov2 = pretrained.encoder().is_some_and(|encoder| encoder.family == Family::Dinov2);
    let is_stateless = match given.optimizer {
        Some(optimizer) => optimizer == Optimizer::Muon && !given.is_federated(),
        None => !given.has_fixed_recipe() && is_dinov2 && given.factored_moments != Some(true),
    };

    if !pretrained.uses_lora() {
        FULL
    } else if is_stateless {
        STATELESS_LORA
    } else if given.has_fixed_recipe() {
        FIXED_LORA
    } else {
        SHORT_LORA
    }
}

fn tuned_network(given: &SpecBuilder) -> Pretrained {
    given.pretrained().for_tuning().unwrap_or(Pretrained::DEFAULT)
}

/// The side and the epochs that the recipe chooses for these photos.
pub(crate) fn tuning_effort(
    given: &SpecBuilder,
    pretrained: Pretrained,
    side_of_files: usize,
    photos: u32,
) -> (usize, u64) {
    let Method { side, .. } = method(pretrained, given);
    let side = match native_side(pretrained) {
        Some(native) => given.resolution.unwrap_or(native),
        None => side(pretrained, side_of_files, photos).max(given.resolution.unwrap_or(0)),
    };
    (side, tuning_epochs(given, pretrained, photos, side))
}

pub(crate) fn tuning_epochs(
    given: &SpecBuilder,
    pretrained: Pretrained,
    photos: u32,
    side: usize,
) -> u64 {
    (method(pretrained, given).epochs)(photos.into(), side)
}

pub(super) fn tuning(given: &SpecBuilder, data: &Data) -> SpecBuilder {
    let side = data.shape().height;
    let is_federated = given.is_federated();
    let (photos, cues) = if is_federated {
        (FEDERATED_PHOTOS, Cues::default())
    } else {
        (given.limited_shape(data).train, data.target_cues())
    };
    let pretrained = tuned_network(given);
    let method = method(pretrained, given);
    let batch_size = given.batch_size_or((method.batch_size)(photos), photos);
    let steps = match given.epoch_steps {
        Some(steps) if is_federated => steps,
        _ => (u64::from(photos) / batch_size.max(1) as u64).max(1),
    };
    let epochs =
        given.epochs.unwrap_or((method.epochs)(steps.saturating_mul(batch_size as u64), side));

    let may_flip = !cues.handedness && (!is_federated || method.flips_when_federated);
    let flips = given.flip.unwrap_or(may_flip || given.alternate_flip == Some(true));
    let stays = cues.position && given.reflect != Some(true);
    let shift = given.shift.unwrap_or(if stays { 0 } else { side / 12 });

    let sharing = sharing(given, batch_size, steps, epochs);
    let of_network = (method.settings)(
        given,
        Length { photos, classes: data.shape().classes, side, steps_per_epoch: steps, epochs },
        sharing,
    );

    SpecBuilder {
        tune: Some(true),
        layers: layers((method.groups)(pretrained), side, (method.max_slowdown)(photos, side)),
        adjust_logits: (pretrained.uses_lora() && given.suits_adjustment(data)).then_some(true),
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

/// All stages of a pretrained network.
fn layers(pretrained: Pretrained, side: usize, max_slowdown: u16) -> Option<Architecture> {
    let mut notation = format!("3x{side}x{side}");
    for (stage, channels) in pretrained.channels().into_iter().enumerate() {
        let slowdown = max_slowdown.min(pretrained.slowdown(stage));
        notation += &format!(",{channels}{}/{slowdown}", pretrained.letter);
    }
    notation.parse().ok()
}

/// Photos between checkpoints. Each machine needs several chapters, and a chapter's end costs about a step.
const CHAPTER_PHOTOS: u64 = 512;

/// Shorter runs lose accuracy with branches.
const LONG_RUN_STEPS: u64 = 250;

impl SpecBuilder {
    fn allows_branches(&self) -> bool {
        self.placement.is_none_or(|placement| placement == Placement::AllLayers)
            && self.branches != Some(1)
            && self.activations != Some(ActivationKind::Refreshed)
    }
}

/// With one branch the largest layer would limit any number of machines to 3 or 4 times.
fn sharing(
    given: &SpecBuilder,
    batch_size: usize,
    steps_per_epoch: u64,
    epochs: u64,
) -> SpecBuilder {
    let most = (CHAPTER_PHOTOS / batch_size.max(1) as u64).max(1);
    let chapter_steps = steps_per_epoch.div_ceil(steps_per_epoch.div_ceil(most).max(1));
    let splits = given.allows_branches()
        && given.chapter_steps.unwrap_or(chapter_steps) > 1
        && steps_per_epoch.saturating_mul(epochs) >= LONG_RUN_STEPS;
    SpecBuilder {
        chapter_steps: Some(chapter_steps),
        branches: (!given.is_federated()).then_some(if splits { 2 } else { 1 }),
        ..SpecBuilder::default()
    }
}

/// The size and the length of a tuning.
#[derive(Clone, Copy, Debug)]
struct Length {
    photos: u32,
    classes: usize,
    side: usize,
    steps_per_epoch: u64,
    epochs: u64,
}

/// What differs between the ways to fine-tune.
struct Method {
    /// The network as it is cut into layers.
    groups: fn(Pretrained) -> Pretrained,
    side: fn(Pretrained, of_files: usize, photos: u32) -> usize,
    epochs: fn(photos: u64, side: usize) -> u64,
    batch_size: fn(photos: u32) -> usize,
    /// How many times more slowly the lower layers may learn.
    max_slowdown: fn(photos: u32, side: usize) -> u16,
    /// Federated machines cannot tell whether left and right matter.
    flips_when_federated: bool,
    settings: fn(given: &SpecBuilder, Length, sharing: SpecBuilder) -> SpecBuilder,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::{pretrained_of, siglip};

    #[test]
    fn only_dinov2_does_without_optimiser_state_by_default() {
        let length = Length { photos: 800, classes: 4, side: 224, steps_per_epoch: 100, epochs: 3 };
        let optimizer = |pretrained, given: SpecBuilder| {
            (method(pretrained, &given).settings)(&given, length, SpecBuilder::default())
                .optimizer
                .unwrap()
        };
        let dinov2 = Pretrained::named("dinov2").unwrap().for_tuning().unwrap();
        let siglip = pretrained_of(&siglip()).for_tuning().unwrap();
        assert_eq!(optimizer(dinov2, SpecBuilder::default()), Optimizer::Muon);
        assert_eq!(optimizer(siglip, SpecBuilder::default()), Optimizer::Adam);
        assert_eq!(
            optimizer(siglip, SpecBuilder::default().optimizer(Optimizer::Muon)),
            Optimizer::Muon
        );
    }

    #[test]
    fn few_large_photos_keep_more_pixels() {
        assert_eq!(
            [32, 64, 100, 130].map(|files| (FULL.side)(Pretrained::DEFAULT, files, 200)),
            [96, 96, 96, 128]
        );
        let efforts = [1, 244, 499, 500, 2000, 50_000].map(|photos| {
            tuning_effort(&SpecBuilder::default(), Pretrained::DEFAULT, 3000, photos)
        });
        assert_eq!(efforts, [(224, 12), (224, 9), (224, 4), (128, 12), (128, 7), (128, 3)]);
        assert_eq!(
            tuning_effort(&SpecBuilder::default(), Pretrained::DEFAULT, 100, 2000),
            (96, 12)
        );
    }
}

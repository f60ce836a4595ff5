//! The default recipe for DINOv2: steps without optimiser state, so that many branches can train at once and send little.
//!
//! Four nodes send 23 MB with eight branches, besides the photos, in two epochs on the benchmark's EuroSAT at 42
//! pixels.

use super::{Length, Method, lora, short_lora::SHORT_LORA};
use crate::{
    ff::{Delta, Optimizer},
    spec::{ActivationKind, SpecBuilder},
};

/// SigLIP keeps Adam, because this recipe costs it 1 to 5 points on three sets at 64 or 96 pixels (`--compare false
/// --epochs 6`). Its own resolution was not measured.
pub(super) const STATELESS_LORA: Method = Method { settings, ..SHORT_LORA };

pub(crate) const MAX_DEFAULT_BRANCHES: u64 = 8;
/// The steps that each branch needs over a run, in all and for each class. With fewer, averaging costs several points.
const MIN_STEPS: u64 = 50;
const MIN_STEPS_PER_CLASS: u64 = 2;

/// A run has about this many merges at least, and this many tasks, so that the pipeline fills.
const MIN_CHAPTERS: u64 = 8;
const MIN_TASKS: u64 = 32;
/// A machine keeps the activations of its task in memory, and a kill loses them.
const MAX_TASK_STEPS: u64 = 24;

/// The most branches whose mean costs a run of so many steps little accuracy.
///
/// At 70 pixels, the benchmark's 81 groceries reach 59.2 % with one branch and 51.5 with four. Its blood cells reach
/// 87.0 with one branch and 87.2 with eight.
pub(crate) fn affordable_branches(steps: u64, classes: usize) -> u64 {
    steps / MIN_STEPS.max(MIN_STEPS_PER_CLASS * classes as u64)
}

fn settings(given: &SpecBuilder, length: Length, sharing: SpecBuilder) -> SpecBuilder {
    let steps = length.steps_per_epoch.saturating_mul(length.epochs);
    let affordable = affordable_branches(steps, length.classes);
    let shortest_chapter =
        given.first_chapter_steps.or(given.chapter_steps).unwrap_or(length.steps_per_epoch);
    let most = if given.allows_branches() { affordable.min(shortest_chapter) } else { 1 };
    let branches =
        given.branches.unwrap_or(1 << most.clamp(1, MAX_DEFAULT_BRANCHES).ilog2()).max(1);
    let tasks = MIN_TASKS.max(MIN_CHAPTERS * u64::from(branches));
    let task_steps = steps.div_ceil(tasks).min(MAX_TASK_STEPS);
    let after_first = given.first_chapter_steps.map_or(0, |first| first.saturating_mul(2));
    let chapter_steps = (task_steps * u64::from(branches)).max(after_first);
    let has_many = branches >= 4;

    SpecBuilder {
        optimizer: Some(Optimizer::Muon),
        lr: Some(if has_many { 0.002 } else { 0.0014 }),
        head_lr: Some(if has_many { 0.0014 } else { 0.001 }),
        branches: Some(branches),
        delta: (given.activations != Some(ActivationKind::Refreshed)).then_some(Delta::U4),
        chapter_steps: Some(chapter_steps.min(length.steps_per_epoch)),
        ..lora::settings(given, length, sharing)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::{Placement, Spec};

    fn branches_and_steps(given: SpecBuilder, photos: u32, classes: usize) -> (u16, u64) {
        let length = Length {
            photos,
            classes,
            side: 112,
            steps_per_epoch: u64::from(photos / 8),
            epochs: 3,
        };
        let found = settings(&given, length, Spec::builder());
        (found.branches.unwrap(), found.chapter_steps.unwrap())
    }

    #[test]
    fn more_steps_for_each_class_get_more_branches_but_no_long_tasks() {
        let found = [(8, 2), (640, 81), (640, 10), (2000, 4), (500_000, 1000)]
            .map(|(photos, classes)| branches_and_steps(Spec::builder(), photos, classes));
        assert_eq!(found, [(1, 1), (1, 8), (4, 32), (8, 96), (8, 192)]);
    }

    #[test]
    fn typed_settings_limit_the_branches() {
        let typed = [
            Spec::builder().placement(Placement::SingleLayer),
            Spec::builder().chapter_steps(5),
            Spec::builder().first_chapter_steps(2),
        ];
        assert_eq!(typed.map(|given| branches_and_steps(given, 2000, 4).0), [1, 4, 2]);
    }
}

//! What differs between the ways to fine-tune.

use crate::{ff::Pretrained, spec::SpecBuilder};

#[derive(Clone, Copy, Debug)]
pub(super) struct Length {
    pub(super) photos: u32,
    pub(super) classes: usize,
    pub(super) side: usize,
    pub(super) steps_per_epoch: u64,
    pub(super) epochs: u64,
}

pub(super) struct Method {
    /// The network as it is cut into layers.
    pub(super) groups: fn(Pretrained) -> Pretrained,
    pub(super) side: fn(Pretrained, of_files: usize, photos: u32) -> usize,
    pub(super) epochs: fn(photos: u64, side: usize) -> u64,
    pub(super) batch_size: fn(photos: u32) -> usize,
    /// How many times more slowly the lower layers may learn.
    pub(super) max_slowdown: fn(photos: u32, side: usize) -> u16,
    /// Federated machines cannot tell whether left and right matter.
    pub(super) flips_when_federated: bool,
    pub(super) settings: fn(given: &SpecBuilder, Length, sharing: SpecBuilder) -> SpecBuilder,
}

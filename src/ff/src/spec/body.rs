//! The operations of each kind of layer.
//!
//! In a pair, the lower convolution has no dropout, and its activations are not quantized. The batch normalisations of
//! a stage have a gain and a bias.

use crate::backbone::{Encoder, Pretrained};
use crate::layer::{Layer, ProductSpec};
use crate::map::{Layout, Map};
use crate::ops::{ConvNormAct, INPUT, Names, Op, OpList};

const LAST: Names = Names::new("weight", Some("bias"));
const FIRST_OF_PAIR: Names = Names::new("first.weight", Some("first.bias"));

/// What a layer consists of besides its last product.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Body {
    Single,
    /// A convolution below it.
    Pair(Layer),
    /// A stage of a pretrained network. Its learning rate is divided by `slowdown`.
    Stage {
        pretrained: &'static Pretrained,
        /// The transformer that takes the place of the listed one, which the notation names.
        encoder: Option<Encoder>,
        slowdown: u16,
    },
}

impl Body {
    pub(super) fn pretrained(&self) -> Option<Pretrained> {
        let Self::Stage { pretrained, encoder, .. } = self else { return None };
        let Pretrained { letter, tuning, .. } = **pretrained;
        Some(encoder.map_or(**pretrained, |encoder| Pretrained {
            letter,
            tuning,
            ..Pretrained::from_checked_encoder(encoder)
        }))
    }

    /// The output of the whole layer number `at`, which ends with `last`.
    pub(super) fn output(self, last: Layer, input: Map, at: usize) -> Map {
        match self {
            // The common case, without an allocation.
            Self::Single => last.on(input).output(),
            Self::Pair(_) | Self::Stage { .. } => {
                self.ops(last, Layout::of(input), 1, at).last().map_or(input, Op::output)
            }
        }
    }

    /// The operations of one of `shards` equal parts of layer number `at`, which ends with `last`.
    pub(super) fn ops(self, last: Layer, input: Layout, shards: usize, at: usize) -> Vec<Op> {
        let product =
            |layer: Layer, input: Layout| ProductSpec { input, shards, ..layer.on(input.map) };
        let mut ops = OpList::new(input.map);
        match self {
            Self::Single => {
                ops.push(ConvNormAct::new(LAST, INPUT, product(last, input)));
            }
            Self::Pair(first) => {
                let lower = ops.push(ConvNormAct::new(FIRST_OF_PAIR, INPUT, product(first, input)));
                ops.push(ConvNormAct::new(LAST, lower, product(last, Layout::of(ops.map(lower)))));
            }
            Self::Stage { .. } => {
                if let Some(pretrained) = self.pretrained() {
                    pretrained.list_stage(&mut ops, at, last.channels());
                }
            }
        }
        ops.finish()
    }
}

//! Pretrained networks. Each is listed here, or given as an [`Encoder`]; frozen features, tuning, tensor names,
//! costs and exports follow from its description.

mod convolution;
mod description;
mod encoder;
mod fidelity;
mod frozen;
mod frozen_op;
mod readout;
mod resnet;
mod resnet18;
#[cfg(test)]
mod tiny_tests;
pub(crate) mod tokens;
mod tuning;

pub use self::convolution::FoldedConvolution;
pub use self::description::{CompactWeights, Pretrained, PublishedWeights};
pub use self::encoder::{Encoder, Family};
pub use self::fidelity::Fidelity;
pub use self::frozen::FrozenNetwork;
pub(crate) use self::frozen_op::FrozenOp;
pub use self::resnet::{ResNet, ResidualBlock};
pub use self::tokens::text::{TextDescription, TextFamily, TextNetwork};
pub use self::tuning::Tuning;

impl Pretrained {
    /// The pretrained networks that have a name.
    pub const ALL: &[Self] = &[
        resnet18::RESNET18,
        resnet18::RESNET18_I8,
        encoder::dinov2::DINOV2,
        #[cfg(test)]
        tiny_tests::TINY,
    ];

    /// The networks that can be tuned, cut into the layers that they then have.
    pub(crate) const TUNABLE: &[&Self] = &[
        &resnet18::RESNET18,
        &encoder::dinov2::DINOV2_GROUPS,
        &encoder::dinov2::DINOV2.with_large_groups(),
        #[cfg(test)]
        &tiny_tests::TINY,
    ];

    /// This network as it is tuned, if it can be.
    #[must_use]
    pub fn for_tuning(&self) -> Option<Self> {
        match self.encoder() {
            Some(_) if self.uses_lora() => Some(*self),
            Some(_) => Some(Self { tuning: Tuning::LORA, ..*self }),
            None => Self::TUNABLE.contains(&self).then_some(*self),
        }
    }

    /// The network that is meant where an id names none.
    pub const DEFAULT: Self = Self::ALL[0];

    /// The network with this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|pretrained| pretrained.name == name)
    }

    /// The network that has most of its tensors in a file, and of equal ones the first; `None` if none has any.
    #[must_use]
    pub fn recognize(has_tensor: impl Fn(&str) -> bool) -> Option<Self> {
        let found = |pretrained: &Self| {
            pretrained.tensor_names().iter().filter(|name| has_tensor(name)).count()
        };
        Self::ALL.iter().copied().rev().max_by_key(found).filter(|best| found(best) > 0)
    }
}

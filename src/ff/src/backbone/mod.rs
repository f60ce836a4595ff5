//! Pretrained networks. Each is described in one file and listed here; frozen features, tuning, tensor names,
//! costs and exports follow from its description.

mod convolution;
mod description;
mod frozen;
mod resnet;
mod resnet18;
#[cfg(test)]
mod tiny_tests;

pub use self::convolution::FoldedConvolution;
pub use self::description::{Pretrained, PublishedWeights};
pub use self::frozen::FrozenNetwork;
pub use self::resnet::{ResNet, ResidualBlock};

impl Pretrained {
    /// All pretrained networks. The first is the default.
    pub const ALL: &[&Self] = &[
        &resnet18::RESNET18,
        #[cfg(test)]
        &tiny_tests::TINY,
    ];

    /// The network that is meant where none is named.
    pub const DEFAULT: &Self = Self::ALL[0];

    /// The network with this name.
    #[must_use]
    pub fn named(name: &str) -> Option<&'static Self> {
        Self::ALL.iter().copied().find(|pretrained| pretrained.name == name)
    }

    /// The network whose weights a file holds, judged by the names of its tensors. A deeper network may have all
    /// the tensors of a shallower one, so the largest match wins.
    #[must_use]
    pub fn recognize(has_tensor: impl Fn(&str) -> bool) -> Option<&'static Self> {
        let is_complete =
            |pretrained: &&Self| pretrained.tensor_names().iter().all(|name| has_tensor(name));
        let complete = Self::ALL.iter().copied().filter(is_complete);
        complete.max_by_key(|pretrained| pretrained.tensor_names().len())
    }
}

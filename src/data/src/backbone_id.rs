//! The name of the pretrained network whose outputs are the samples of a set.

use serde::{Deserialize, Serialize};

/// The file of a pretrained backbone, by its content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BackboneId {
    file: String,
    size: u64,
}

impl BackboneId {
    /// The largest file, in bytes: five times that of a ResNet-18.
    pub const MAX_BYTES: u64 = 256 << 20;
    /// The hash of `model.safetensors` in `timm/resnet18.a1_in1k` on the Hugging Face hub.
    const RESNET18: &str = "091f20d02feb62d60ca20e86208b9ff3610fe113fe1ee0ba46da6d40e2474743";

    /// The default backbone: ResNet-18, trained on ImageNet (Wightman et al. 2021).
    #[must_use]
    pub fn resnet18() -> Self {
        Self { file: Self::RESNET18.to_owned(), size: 46_807_446 }
    }

    /// The id of a file with these bytes.
    #[must_use]
    pub fn of(file: &[u8]) -> Self {
        Self { file: blake3::hash(file).to_hex().to_string(), size: file.len() as u64 }
    }

    /// BLAKE3 of the file, in hexadecimal digits.
    #[must_use]
    pub fn hash(&self) -> &str {
        &self.file
    }

    /// The length of the file in bytes.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Whether it is the default backbone.
    #[must_use]
    pub fn is_resnet18(&self) -> bool {
        *self == Self::resnet18()
    }

    /// Whether an untrusted id is well formed. Its hash becomes a file name.
    #[doc(hidden)]
    pub fn is_sound(&self) -> bool {
        blake3::Hash::from_hex(&self.file).is_ok_and(|hash| hash.to_hex().as_str() == self.file)
            && (1..=Self::MAX_BYTES).contains(&self.size)
    }
}

//! The name of the pretrained network whose outputs are the samples of a set.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    frame::{Frame, MAX_PHOTO_SIDE, PHOTO_SIDE},
    key::option_key,
};

/// The file of a pretrained backbone, by its content, and the way in which it turns a photo into features.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BackboneId {
    file: String,
    size: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    side: Option<usize>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    squeezed: bool,
    /// Whether the downscaled photos of a set pass through JPEG, in which helpers get them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    jpeg: bool,
    /// Left out for the default network, so that its ids stay as they were released.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    architecture: Option<Box<str>>,
    /// A second network, whose features follow. It sees the first one's square, resized to its own side.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    beside: Option<Box<Self>>,
    /// The description and the origin of a network that has no name. This package does not read them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    encoder: Option<Box<Value>>,
}

impl BackboneId {
    /// The largest file of a network that has a name, in bytes.
    pub const MAX_BYTES: u64 = 256 << 20;
    /// The largest quantized file of any other network, in bytes.
    pub const MAX_ENCODER_BYTES: u64 = 1 << 30;
    /// The smallest side, which the last stage sees as one position.
    pub const MIN_SIDE: usize = 32;
    /// The hashes of `model.safetensors` in `timm/resnet18.a1_in1k` and `timm/resnet18.tv_in1k` on the Hugging Face
    /// hub, and the length of both.
    const RESNET18: &str = "091f20d02feb62d60ca20e86208b9ff3610fe113fe1ee0ba46da6d40e2474743";
    const TORCHVISION: &str = "368251671c78d4872ae1f23ddb2e493dcedd490b364a2b0e113605fc6545048b";
    const HUB_BYTES: u64 = 46_807_446;

    /// ResNet-18, trained on ImageNet as in Wightman et al. 2021.
    #[must_use]
    pub fn resnet18() -> Self {
        Self::of_hash(Self::RESNET18, Self::HUB_BYTES)
    }

    /// Torchvision's ResNet-18, which learns other photos better.
    #[must_use]
    pub fn torchvision() -> Self {
        Self::of_hash(Self::TORCHVISION, Self::HUB_BYTES)
    }

    /// The id of a file with these bytes.
    #[must_use]
    pub fn of(file: &[u8]) -> Self {
        Self::of_hash(&blake3::hash(file).to_hex(), file.len() as u64)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn of_hash(hash: &str, size: u64) -> Self {
        Self {
            file: hash.to_owned(),
            size,
            side: None,
            squeezed: false,
            jpeg: false,
            architecture: None,
            beside: None,
            encoder: None,
        }
    }

    #[doc(hidden)]
    #[must_use]
    pub fn with_architecture(self, name: Option<&str>) -> Self {
        Self { architecture: name.map(Box::from), ..self }
    }

    /// The name of the network that the weights are for, unless it is the default one.
    pub fn architecture(&self) -> Option<&str> {
        self.architecture.as_deref()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn with_encoder(self, encoder: Value) -> Self {
        Self { encoder: Some(Box::new(encoder)), ..self }
    }

    #[doc(hidden)]
    pub fn encoder(&self) -> Option<&Value> {
        self.encoder.as_deref()
    }

    /// This network with a second one beside it.
    #[doc(hidden)]
    #[must_use]
    pub fn beside(self, second: Self) -> Self {
        Self { beside: Some(Box::new(second)), ..self }
    }

    /// The id of each network alone, in the order of their features.
    pub fn networks(&self) -> impl Iterator<Item = Self> {
        let all = std::iter::successors(Some(self), |id| id.beside.as_deref());
        all.map(|id| Self { beside: None, ..id.clone() })
    }

    /// Whether the features are those of version 0.2.0.
    #[doc(hidden)]
    pub fn is_last_stage_only(&self) -> bool {
        self.side.is_none() && self.architecture.is_none()
    }

    /// This network with the means of all four stages as features, for photos of `side` x `side` pixels. The side
    /// is limited to 32 to 224.
    #[must_use]
    pub fn with_stages(self, side: usize) -> Self {
        self.with_side(side.min(PHOTO_SIDE))
    }

    /// As [`BackboneId::with_stages`], up to the largest side of any network.
    #[must_use]
    pub fn with_side(self, side: usize) -> Self {
        Self { side: Some(side.clamp(Self::MIN_SIDE, MAX_PHOTO_SIDE)), ..self }
    }

    /// Sets whether photos are squeezed into their square rather than cropped. This needs a side.
    #[must_use]
    pub fn squeezed(self, squeezed: bool) -> Self {
        Self { squeezed: squeezed && self.side.is_some(), ..self }
    }

    #[doc(hidden)]
    #[must_use]
    pub fn with_jpeg(self, jpeg: bool) -> Self {
        Self { jpeg, ..self }
    }

    /// Whether the features of a set are computed from JPEG files of its downscaled photos.
    #[doc(hidden)]
    pub fn is_jpeg(&self) -> bool {
        self.jpeg
    }

    /// The side of [`BackboneId::with_stages`]. Without one, the features are those of the last stage at 224 pixels.
    #[must_use]
    pub fn side(&self) -> Option<usize> {
        self.side
    }

    /// The id of the files alone.
    #[must_use]
    pub fn weights(&self) -> Self {
        let beside = self.beside.as_ref().map(|second| Box::new(second.weights()));
        Self { side: None, squeezed: false, jpeg: false, beside, ..self.clone() }
    }

    /// The square to which photos are decoded: the first network's, unless the second one sees far more detail.
    #[doc(hidden)]
    pub fn frame(&self) -> Frame {
        let of_second =
            self.beside.as_ref().and_then(|second| second.side).filter(|side| *side > PHOTO_SIDE);
        self.side
            .max(of_second)
            .map_or(Frame::TIMM, |side| Frame::whole(side).squeezed(self.squeezed))
    }

    /// BLAKE3 of the file, in hexadecimal digits. Of two networks side by side, this is the first one's.
    #[must_use]
    pub fn hash(&self) -> &str {
        &self.file
    }

    /// The length of the file in bytes.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Whether it equals [`BackboneId::resnet18`].
    #[must_use]
    pub fn is_resnet18(&self) -> bool {
        *self == Self::resnet18()
    }

    /// Its text in the key of a cache, which never changes.
    #[doc(hidden)]
    pub fn key(&self) -> String {
        let Self { file, size, side, squeezed, jpeg, architecture, beside, encoder } = self;
        let beside = option_key(beside.as_deref().map(Self::key));
        format!(
            "BackboneId {{ file: {file:?}, size: {size}, side: {side:?}, squeezed: {squeezed}, jpeg: {jpeg}, \
             architecture: {architecture:?}, beside: {beside}, encoder: {encoder:?} }}"
        )
    }

    /// Whether it is well formed. Check an untrusted id before its hash becomes a file name.
    pub fn is_sound(&self) -> bool {
        let max_bytes =
            if self.encoder.is_some() { Self::MAX_ENCODER_BYTES } else { Self::MAX_BYTES };
        blake3::Hash::from_hex(&self.file).is_ok_and(|hash| hash.to_hex().as_str() == self.file)
            && (1..=max_bytes).contains(&self.size)
            && self.side.is_none_or(|side| (Self::MIN_SIDE..=MAX_PHOTO_SIDE).contains(&side))
            && (!self.jpeg || self.side.is_some())
            && self.beside.iter().all(|second| second.beside.is_none() && second.is_sound())
    }
}

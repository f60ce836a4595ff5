//! The architecture of a network: the shape of its input, and its layers.
//!
//! Rule: equal networks have one notation, such as `784,500,500`, `3x32x32,64c3p2+64c3,500` or
//! `3x96x96,64r/2,128r`, because it is hashed into the run id. The input keeps its shape only if there is a convolution.

use std::{
    fmt,
    str::FromStr,
    sync::{Arc, OnceLock},
};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};

use super::{body::Body, choices::Precision};
use crate::{
    backbone::{Encoder, FrozenNetwork, Pretrained, Tuning},
    layer::Layer,
    map::{Layout, Map},
    ops::Op,
    target::Target,
    variants::Contrast,
};

/// The shape of the input, and the layers above it.
///
/// ```
/// use ffp2p_ff::{Architecture, Map};
///
/// let network: Architecture = "3x32x32,64c3p2,500".parse()?;
/// assert_eq!(network.map(0), Map { channels: 3, height: 32, width: 32 });
/// assert_eq!(network.map(1), Map { channels: 64, height: 16, width: 16 });
/// assert_eq!(network.to_string(), "3x32x32,64c3p2,500");
/// assert_eq!(Architecture::from([784, 500]).to_string(), "784,500");
/// # Ok::<(), ffp2p_ff::ArchitectureError>(())
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Vec<Word>", into = "Vec<Word>")]
pub struct Architecture {
    input: Map,
    layers: Vec<Layer>,
    /// For each layer, what it has besides its last product.
    bodies: Vec<Body>,
    products: Precision,
    validation_steps: u16,
    factored_moments: bool,
    pub(super) class_sizes: Vec<u32>,
    target: Target,
    contrast: Contrast,
    frozen: FrozenSlot,
}

/// The frozen weights beside the adapters, which all clones of an architecture share.
#[derive(Clone, Default)]
struct FrozenSlot(Arc<OnceLock<Arc<FrozenNetwork>>>);

/// The spec of a run names the weights, whether they are loaded or not.
impl PartialEq for FrozenSlot {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for FrozenSlot {}

impl fmt::Debug for FrozenSlot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.get().map(|frozen| frozen.pretrained()).fmt(f)
    }
}

/// A layer's last product, after the rest of it.
type Entry = (Body, Layer);

impl Architecture {
    fn new(input: Map, entries: impl Iterator<Item = Entry>) -> Self {
        let (bodies, layers) = entries.unzip();
        let new = Self {
            input,
            layers,
            bodies,
            products: Precision::F32,
            validation_steps: 0,
            factored_moments: false,
            class_sizes: Vec::new(),
            target: Target::Class,
            contrast: Contrast::default(),
            frozen: FrozenSlot::default(),
        };
        if new.is_convolutional() { new } else { Self { input: Map::flat(input.values()), ..new } }
    }

    fn entries(&self) -> impl Iterator<Item = Entry> {
        self.bodies.iter().copied().zip(self.layers.iter().copied())
    }

    /// The lower convolution, if layer `at` is a pair such as `64c3p2+64c3`.
    #[must_use]
    pub fn first_of_pair(&self, at: usize) -> Option<Layer> {
        if let Some(Body::Pair(first)) = self.bodies.get(at) { Some(*first) } else { None }
    }

    /// Whether a layer is a stage of a pretrained network, such as `64r`. In a valid network, all are then.
    #[must_use]
    pub fn has_stages(&self) -> bool {
        self.pretrained().is_some()
    }

    /// The pretrained network whose stages it has.
    #[doc(hidden)]
    #[must_use]
    pub fn pretrained(&self) -> Option<Pretrained> {
        (0..self.layers.len()).find_map(|at| self.pretrained_at(at))
    }

    /// Whether the layers are all stages of a pretrained network, with their published channels.
    #[must_use]
    pub fn is_whole_pretrained(&self) -> bool {
        self.pretrained().is_some_and(|pretrained| self.channels() == pretrained.channels())
    }

    /// The pretrained network of which layer `at` is a stage.
    pub(super) fn pretrained_at(&self, at: usize) -> Option<Pretrained> {
        self.bodies.get(at)?.pretrained()
    }

    /// These layers, in which groups such as `768d` are those of this transformer.
    #[doc(hidden)]
    #[must_use]
    pub fn with_pretrained(mut self, network: Pretrained) -> Self {
        for body in &mut self.bodies {
            if let Body::Stage { pretrained, encoder, .. } = body
                && pretrained.uses_lora()
            {
                *encoder = network.described();
            }
        }
        self
    }

    /// What the learning rate of layer `at` is divided by: the 4 of `64r/4`.
    pub(crate) fn slowdown(&self, at: usize) -> u16 {
        if let Some(Body::Stage { slowdown, .. }) = self.bodies.get(at) { *slowdown } else { 1 }
    }

    /// The operations of one of the `shards` of layer `at`; `None` above the last layer.
    pub(crate) fn ops(&self, at: usize, input: Layout, shards: usize) -> Option<Vec<Op>> {
        let (body, last) = self.entries().nth(at)?;
        Some(body.ops(last, input, shards, at))
    }

    /// The layers above the input, from the first. A pair or a stage is represented by its last convolution.
    #[must_use]
    pub fn layers(&self) -> &[Layer] {
        &self.layers
    }

    /// The channels or units of each layer's output.
    #[must_use]
    pub fn channels(&self) -> Vec<usize> {
        (1..=self.layers.len()).map(|layers| self.map(layers).channels).collect()
    }

    /// Whether there is a convolution.
    #[must_use]
    pub fn is_convolutional(&self) -> bool {
        self.layers.iter().any(|layer| !layer.is_dense())
    }

    /// The map after `layers` layers; 0 gives the input.
    #[must_use]
    pub fn map(&self, layers: usize) -> Map {
        self.entries()
            .take(layers)
            .enumerate()
            .fold(self.input, |map, (at, (body, last))| body.output(last, map, at))
    }

    /// These layers on a different input.
    #[must_use]
    pub fn with_input(&self, input: Map) -> Self {
        self.with_layers_of(Self::new(input, self.entries()))
    }

    /// The first `depth` layers.
    #[must_use]
    pub fn truncated(&self, depth: usize) -> Self {
        self.with_layers_of(Self::new(self.input, self.entries().take(depth)))
    }

    fn with_layers_of(&self, other: Self) -> Self {
        let frozen = self.frozen.clone();
        Self {
            validation_steps: self.validation_steps,
            factored_moments: self.factored_moments,
            class_sizes: self.class_sizes.clone(),
            target: self.target.clone(),
            contrast: self.contrast,
            frozen,
            ..other.with_products(self.products)
        }
    }

    /// The layers as their notation has them, with nothing attached.
    #[doc(hidden)]
    #[must_use]
    pub fn bare(&self) -> Self {
        Self::new(self.input, self.entries())
    }

    /// Whether its layers are groups of frozen blocks with adapters, such as `384d`.
    #[must_use]
    pub fn has_adapters(&self) -> bool {
        self.tuning().freezes_weights
    }

    /// What follows from the way in which its layers learn.
    #[doc(hidden)]
    #[must_use]
    pub fn tuning(&self) -> Tuning {
        self.pretrained().map_or(Tuning::FULL, |pretrained| pretrained.tuning)
    }

    /// Gives groups with adapters, and all their clones, their frozen weights. Until then, their outputs are not numbers.
    #[doc(hidden)]
    pub fn attach(&self, frozen: Arc<FrozenNetwork>) {
        self.frozen.0.get_or_init(|| frozen);
    }

    /// The weights that were attached.
    #[doc(hidden)]
    #[must_use]
    pub fn frozen(&self) -> Option<&FrozenNetwork> {
        self.frozen.0.get().map(Arc::as_ref)
    }

    /// The last steps of a run, which answer held-out samples instead of learning.
    #[must_use]
    pub fn validation_steps(&self) -> u16 {
        self.validation_steps
    }

    #[doc(hidden)]
    pub fn set_validation_steps(&mut self, steps: u16) {
        self.validation_steps = steps;
    }

    /// What its heads predict.
    #[must_use]
    pub fn target(&self) -> &Target {
        &self.target
    }

    /// Sets what its heads predict. [`NetworkSpec::classes`](crate::NetworkSpec::classes) then counts the labels, and is 1
    /// for a number.
    pub fn set_target(&mut self, target: Target) {
        self.target = target;
    }

    /// How its layers learn from goodness, by the goodness objective or with a goodness head.
    #[must_use]
    pub fn contrast(&self) -> Contrast {
        self.contrast
    }

    /// These layers with another goodness or loss.
    #[must_use]
    pub fn with_contrast(self, contrast: Contrast) -> Self {
        Self { contrast, ..self }
    }

    /// Whether changes carry only a summary of Adam's moments.
    #[must_use]
    pub fn has_factored_moments(&self) -> bool {
        self.factored_moments
    }

    #[doc(hidden)]
    #[must_use]
    pub fn with_factored_moments(mut self, are_factored: bool) -> Self {
        self.factored_moments = are_factored;
        self
    }

    /// The numbers that its layers multiply in training.
    #[must_use]
    pub fn products(&self) -> Precision {
        self.products
    }

    /// The numbers that its dense layers multiply. Above convolutions they keep floats, because they are little work there.
    pub(crate) fn dense_products(&self) -> Precision {
        if self.is_convolutional() { Precision::F32 } else { self.products }
    }

    /// These layers with products of floats.
    #[must_use]
    pub fn without_products(&self) -> Self {
        self.clone().with_products(Precision::F32)
    }

    /// These layers with products of this precision.
    #[must_use]
    pub fn with_products(self, products: Precision) -> Self {
        Self { products, ..self }
    }

    fn of_words(words: &[Word]) -> Result<Self, ArchitectureError> {
        let input = words.first().map_or(Ok(Map::flat(0)), Word::input)?;
        let layers: Result<Vec<Entry>, _> = words.iter().skip(1).map(Word::layer).collect();
        Ok(Self::new(input, layers?.into_iter()))
    }
}

/// Dense layers from widths, starting with the input.
impl From<Vec<usize>> for Architecture {
    fn from(widths: Vec<usize>) -> Self {
        let input = widths.first().copied().unwrap_or(0);
        Self::new(
            Map::flat(input),
            widths.into_iter().skip(1).map(|width| (Body::Single, Layer::Dense(width))),
        )
    }
}

/// Dense layers from widths, starting with the input.
impl<const N: usize> From<[usize; N]> for Architecture {
    fn from(widths: [usize; N]) -> Self {
        Self::from(Vec::from(widths))
    }
}

/// An invalid entry in an architecture.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is neither a width (500), nor filters (64c3, or 64c3p2 to pool 2x2 positions), nor two sets of \
     filters with one head (64c3p2+64c3), nor a stage of a ResNet (64r, or 64r/4 to learn at a quarter of \
     the rate), nor a group of a transformer's blocks (384d or 384g), nor, at the start, an image's planes x height x width (3x32x32)"
)]
pub struct ArchitectureError(String);

/// An entry of an architecture. Widths are serialised as numbers.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(untagged)]
enum Word {
    Width(usize),
    Text(String),
}

impl Word {
    fn of(text: &str) -> Self {
        text.parse().map_or_else(|_| Self::Text(text.to_owned()), Self::Width)
    }

    fn error(&self) -> ArchitectureError {
        // The text is untrusted.
        ArchitectureError(self.to_string().chars().take(40).collect())
    }

    fn input(&self) -> Result<Map, ArchitectureError> {
        match self {
            Self::Width(width) => Ok(Map::flat(*width)),
            Self::Text(text) => {
                let sides: Result<Vec<usize>, _> = text.split('x').map(str::parse).collect();
                match sides.as_deref() {
                    Ok(&[channels, height, width]) => Ok(Map { channels, height, width }),
                    _ => Err(self.error()),
                }
            }
        }
    }

    fn layer(&self) -> Result<Entry, ArchitectureError> {
        let parse = |text: &str| Layer::parse(text.trim()).ok_or_else(|| self.error());
        match self {
            Self::Width(units) => Ok((Body::Single, Layer::Dense(*units))),
            Self::Text(text) => match (text.split_once('+'), stage(text)) {
                (Some((first, last)), _) => Ok((Body::Pair(parse(first)?), parse(last)?)),
                (None, Some(stage)) => Ok(stage),
                (None, None) => Ok((Body::Single, parse(text)?)),
            },
        }
    }
}

/// Parses `64r` or `64r/4`.
fn stage(text: &str) -> Option<Entry> {
    let (stage, slowdown) = text.split_once('/').unwrap_or((text, "1"));
    let pretrained = Pretrained::TUNABLE
        .iter()
        .copied()
        .find(|pretrained| stage.ends_with(pretrained.letter))?;
    let channels = stage.strip_suffix(pretrained.letter)?.parse().ok()?;
    let slowdown = slowdown.parse().ok().filter(|slowdown| *slowdown > 0)?;
    Some((
        Body::Stage { pretrained, encoder: None, slowdown },
        Layer::Convolution { channels, pools: false },
    ))
}

impl fmt::Display for Word {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Width(width) => width.fmt(f),
            Self::Text(text) => text.fmt(f),
        }
    }
}

impl TryFrom<Vec<Word>> for Architecture {
    type Error = ArchitectureError;

    fn try_from(words: Vec<Word>) -> Result<Self, ArchitectureError> {
        Self::of_words(&words)
    }
}

impl From<Architecture> for Vec<Word> {
    fn from(from: Architecture) -> Self {
        let Map { channels, height, width } = from.input;
        let input = if from.is_convolutional() {
            Word::Text(format!("{channels}x{height}x{width}"))
        } else {
            Word::Width(channels)
        };
        let layers = from.entries().map(|(body, last)| match body {
            Body::Single => Word::of(&last.notation()),
            Body::Pair(first) => Word::Text(format!("{}+{}", first.notation(), last.notation())),
            Body::Stage { pretrained, slowdown, .. } => {
                let stage = format!("{}{}", last.channels(), pretrained.letter);
                Word::Text(if slowdown == 1 { stage } else { format!("{stage}/{slowdown}") })
            }
        });
        std::iter::once(input).chain(layers).collect()
    }
}

impl FromStr for Architecture {
    type Err = ArchitectureError;

    fn from_str(text: &str) -> Result<Self, ArchitectureError> {
        Self::of_words(&text.split(',').map(|word| Word::of(word.trim())).collect::<Vec<_>>())
    }
}

impl fmt::Display for Architecture {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = Vec::from(self.clone());
        let words: Vec<String> = words.iter().map(Word::to_string).collect();
        f.write_str(&words.join(","))
    }
}

/// An architecture as fields of a spec. Scripts read the list of layers, which therefore holds nothing else.
#[derive(Serialize, Deserialize)]
pub(super) struct SpecFields {
    layers: Architecture,
    #[serde(default, skip_serializing_if = "is_f32")]
    products: Precision,
    #[serde(default, skip_serializing_if = "is_zero")]
    validation_steps: u16,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    class_sizes: Vec<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    encoder: Option<Encoder>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    factored_moments: bool,
    #[serde(default, skip_serializing_if = "Target::is_class")]
    target: Target,
    #[serde(default, skip_serializing_if = "is_usual")]
    contrast: Contrast,
}

fn is_usual(contrast: &Contrast) -> bool {
    *contrast == Contrast::default()
}

fn is_zero(steps: &u16) -> bool {
    *steps == 0
}

fn is_f32(products: &Precision) -> bool {
    *products == Precision::F32
}

impl SpecFields {
    pub(super) fn serialize<S: Serializer>(
        layers: &Architecture,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        let fields = Self {
            layers: layers.clone(),
            products: layers.products,
            validation_steps: layers.validation_steps,
            factored_moments: layers.factored_moments,
            class_sizes: layers.class_sizes.clone(),
            target: layers.target.clone(),
            contrast: layers.contrast,
            encoder: layers.pretrained().and_then(|pretrained| pretrained.described()),
        };
        Serialize::serialize(&fields, to)
    }

    pub(super) fn deserialize<'a, D: Deserializer<'a>>(from: D) -> Result<Architecture, D::Error> {
        let Self {
            mut layers,
            products,
            validation_steps,
            factored_moments,
            class_sizes,
            encoder,
            target,
            contrast,
        } = Deserialize::deserialize(from)?;
        if let Some(encoder) = encoder {
            layers = layers
                .with_pretrained(Pretrained::from_encoder(encoder).map_err(D::Error::custom)?);
        }
        Ok(Architecture {
            validation_steps,
            factored_moments,
            class_sizes,
            target,
            contrast,
            ..layers.with_products(products)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_notation_round_trips_and_is_canonical() {
        for text in ["784,500,500", "3x32x32,64c3p2,64c3,500", "1x28x28,8c3", "3x96x96,64r/4,128r"]
        {
            let network: Architecture = text.parse().unwrap();
            assert_eq!(network.to_string(), text);
        }
        let flat: Architecture = "3x32x32,500".parse().unwrap();
        assert_eq!(flat, Architecture::from([3072, 500]));
        for wrong in [
            "",
            "784,,5",
            "784,64c5",
            "784,c3",
            "784,64c3p3",
            "3x32,64c3",
            "784,-5",
            "3x9x9,8r/0",
            "3x9x9,8r+8r",
            "3x9x9,8c3/2",
        ] {
            assert!(wrong.parse::<Architecture>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn maps_follow_from_the_layers() {
        let network: Architecture = "3x31x31,64c3p2,16c3,256c3p2,10".parse().unwrap();
        let values: Vec<usize> = (0..5).map(|layers| network.map(layers).values()).collect();
        assert_eq!(values, [3 * 31 * 31, 64 * 15 * 15, 16 * 15 * 15, 256 * 7 * 7, 10]);
    }
}

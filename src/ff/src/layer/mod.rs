//! Products and poolings. Each kind of product implements [`ProductOp`] in its own file and is registered here.

pub(crate) mod averages;
mod convolution;
pub(crate) mod dense;
mod int8;
mod padding;
pub(crate) mod pooling;
mod product;
pub(crate) mod quantized;

use self::convolution::Convolution;
use self::dense::Dense;
use self::int8::Int8Convolution;
pub(crate) use self::int8::convolve::PackedFilters;
pub(crate) use self::padding::Window;
pub(crate) use self::product::{ArgmaxIndices, Backward, ProductOp, SavedTensors};
pub(crate) use self::quantized::Sign;
use crate::map::{Layout, Map};
use crate::spec::Precision;

/// A layer above the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Layer {
    /// A fully connected layer with this many units.
    Dense(usize),
    /// A 3 x 3 convolution with zero padding.
    Convolution {
        /// Number of filters.
        channels: usize,
        /// Whether 2 x 2 max pooling follows.
        pools: bool,
    },
}

impl Layer {
    /// Parses an entry of `--layers` other than a plain width.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (channels, suffix) = text.split_at(text.find(char::is_alphabetic)?);
        let channels = channels.parse().ok()?;
        match suffix {
            "c3" => Some(Self::Convolution { channels, pools: false }),
            "c3p2" => Some(Self::Convolution { channels, pools: true }),
            _ => None,
        }
    }

    /// The layer's entry in `--layers`.
    pub(crate) fn notation(self) -> String {
        match self {
            Self::Dense(units) => units.to_string(),
            Self::Convolution { channels, pools: false } => format!("{channels}c3"),
            Self::Convolution { channels, pools: true } => format!("{channels}c3p2"),
        }
    }

    /// Its units or filters.
    pub(crate) fn channels(self) -> usize {
        match self {
            Self::Dense(channels) | Self::Convolution { channels, .. } => channels,
        }
    }

    /// All other types need a map as input, the softmax objective and batch normalisation.
    pub(crate) fn is_dense(self) -> bool {
        matches!(self, Self::Dense(_))
    }

    /// The whole layer, applied to an input.
    pub(crate) fn on(self, input: Map) -> ProductSpec {
        let input = Layout::of(input);
        let window = Window::USUAL;
        ProductSpec { layer: self, input, shards: 1, window, int8: None }
    }
}

/// One of the `shards` equal parts of a layer, applied to an input.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ProductSpec {
    pub(crate) layer: Layer,
    pub(crate) input: Layout,
    pub(crate) shards: usize,
    /// What a convolution reads at each position.
    pub(crate) window: Window,
    /// Set if it multiplies 8-bit integers: the sign of its inputs.
    pub(crate) int8: Option<Sign>,
}

impl ProductSpec {
    /// Calls `f` with the layer's implementation, which lives on the stack.
    pub(crate) fn with<T>(self, f: impl FnOnce(&dyn ProductOp) -> T) -> T {
        let Self { layer, input, shards, window, int8 } = self;
        match layer {
            Layer::Dense(units) => {
                let precision = if int8.is_some() { Precision::I8 } else { Precision::F32 };
                f(&Dense { input, units: units / shards, precision })
            }
            Layer::Convolution { channels, pools } => {
                let floats = Convolution::new(input, window, channels / shards, pools);
                match int8.and_then(|sign| Int8Convolution::new(&floats, sign)) {
                    Some(int8) => f(&int8),
                    None => f(&floats),
                }
            }
        }
    }

    pub(crate) fn output(self) -> Map {
        self.with(|op| op.output())
    }
}

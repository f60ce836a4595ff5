//! A layer as a list of units. A dense layer, a pair of convolutions, a stage of a ResNet and a head differ only
//! in this list.

use super::averages::Averages;
use super::padding::Window;
use super::{Layer, ProductSpec};
use crate::map::{Layout, Map};

/// The max pooling after the first convolution of a ResNet.
pub(crate) const STEM_POOLING: Window = Window { side: 3, stride: 2 };

/// The names of a unit's parameters within its shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Names {
    pub(crate) weight: &'static str,
    pub(crate) bias: Option<&'static str>,
    pub(crate) gain: Option<&'static str>,
}

impl Names {
    const OWN: Self = Self { weight: "weight", bias: Some("bias"), gain: None };
    const FIRST: Self = Self { weight: "first.weight", bias: Some("first.bias"), gain: None };
}

macro_rules! with_gain {
    ($prefix:literal) => {
        Names {
            weight: concat!($prefix, ".weight"),
            bias: Some(concat!($prefix, ".bias")),
            gain: Some(concat!($prefix, ".gain")),
        }
    };
}

/// Averages, product, normalisation, shortcut, ReLU and max pooling, in this order. All but the normalisation
/// are optional.
///
/// Values are numbered: 0 is the input of the list, and n the output of its n-th unit.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Unit {
    pub(crate) names: Names,
    /// The value that it reads.
    pub(crate) input: usize,
    pub(crate) averages: Option<Averages>,
    pub(crate) product: Option<ProductSpec>,
    /// The shape of the values that are normalised.
    pub(crate) map: Map,
    /// The value that is added to them.
    pub(crate) shortcut: Option<usize>,
    pub(crate) rectifies: bool,
    /// Whether [`STEM_POOLING`] follows.
    pub(crate) pools: bool,
}

impl Unit {
    /// A product with normalisation and ReLU.
    pub(crate) fn of(names: Names, input: usize, product: ProductSpec) -> Self {
        let (map, product) = (product.output(), Some(product));
        Self {
            names,
            input,
            averages: None,
            product,
            map,
            shortcut: None,
            rectifies: true,
            pools: false,
        }
    }

    pub(crate) fn output(&self) -> Map {
        if self.pools { STEM_POOLING.over(self.map) } else { self.map }
    }
}

/// What a layer consists of besides its last product.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Body {
    Single,
    /// A convolution below it.
    Pair(Layer),
    /// A stage of ResNet-18 (He et al. 2016). Its learning rate is divided by `slowdown`.
    Stage {
        slowdown: u16,
    },
}

impl Body {
    /// The output of a whole layer that ends with `last`.
    pub(crate) fn output(self, last: Layer, input: Map, is_first: bool) -> Map {
        match self {
            // The common case, without an allocation.
            Self::Single => last.on(input).output(),
            Self::Pair(_) | Self::Stage { .. } => {
                self.units(last, Layout::of(input), 1, is_first).last().map_or(input, Unit::output)
            }
        }
    }

    /// The units of one of `shards` equal parts of a layer that ends with `last`.
    pub(crate) fn units(
        self,
        last: Layer,
        input: Layout,
        shards: usize,
        is_first: bool,
    ) -> Vec<Unit> {
        let product =
            |layer: Layer, input: Layout| ProductSpec { input, shards, ..layer.on(input.map) };
        match self {
            Self::Single => vec![Unit::of(Names::OWN, 0, product(last, input))],
            Self::Pair(first) => {
                let lower = Unit::of(Names::FIRST, 0, product(first, input));
                vec![lower, Unit::of(Names::OWN, 1, product(last, Layout::of(lower.map)))]
            }
            Self::Stage { .. } => stage(last, input.map, is_first),
        }
    }
}

/// Two residual blocks. The first stage begins with the stem, and the others halve the map.
fn stage(layer: Layer, input: Map, is_first: bool) -> Vec<Unit> {
    let unit = |names, from: usize, map: Map, side, stride| {
        Unit::of(names, from, ProductSpec { window: Window { side, stride }, ..layer.on(map) })
    };
    let (entry, first) = if is_first {
        let stem = Unit { pools: true, ..unit(with_gain!("stem"), 0, input, 7, 2) };
        (stem, unit(with_gain!("0.conv1"), 1, stem.output(), 3, 1))
    } else {
        let shortcut =
            Unit { rectifies: false, ..unit(with_gain!("0.downsample"), 0, input, 1, 2) };
        (shortcut, unit(with_gain!("0.conv1"), 0, input, 3, 2))
    };
    let inner = |names, from, shortcut| Unit { shortcut, ..unit(names, from, first.map, 3, 1) };
    vec![
        entry,
        first,
        inner(with_gain!("0.conv2"), 2, Some(1)),
        inner(with_gain!("1.conv1"), 3, None),
        inner(with_gain!("1.conv2"), 4, Some(3)),
    ]
}

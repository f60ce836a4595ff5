//! The units of a shard and of its head, and where each has its parameters and statistics.
//!
//! Rule: the order of the parameters is the order in checkpoints, changes and initialisation: the layer's last
//! unit, its other units, two places for the head's units (0 x 0 if absent), and the head's output.

use std::ops::Range;

use super::choices::Head;
use super::{NetworkSpec, Shard};
use crate::layer::averages::Averages;
use crate::layer::units::{Names, Unit};
use crate::layer::{Layer, ProductSpec};
use crate::map::{Layout, Map};
use crate::optimizer::{Group, ParameterSpec};

/// Maps are average-pooled to this side for a head's output layer. It learns faster than 1 or 2.
const HEAD_SIDE: usize = 4;

/// The same on a stage of a ResNet, which has more channels.
const STAGE_HEAD_SIDE: usize = 2;

/// The same for a head's first convolution, which benefits from more detail.
const FILTERED_SIDE: usize = 7;

/// Filters of each of a head's convolutions.
const HEAD_FILTERS: usize = 64;

/// Units of a head's hidden layer. More would cost more than the layer itself.
const HEAD_UNITS: usize = 256;

const HEAD_NAMES: [Names; 2] = [
    Names { weight: "head.weight", bias: None, gain: None },
    Names { weight: "head.next.weight", bias: None, gain: None },
];

/// A unit, with the indices of its parameters in the shard's list.
#[derive(Debug, Clone)]
pub(crate) struct Wired {
    pub(crate) unit: Unit,
    pub(crate) weights: Option<(usize, Group)>,
    pub(crate) bias: Option<usize>,
    pub(crate) gain: Option<usize>,
    /// Its running means and variances, with batch normalisation.
    pub(crate) statistics: Range<usize>,
}

#[derive(Debug)]
pub(crate) struct Wiring {
    pub(crate) layer: Vec<Wired>,
    pub(crate) head: Vec<Wired>,
    /// The input of the head's output layer, and the pooling that gives it.
    pub(crate) features: (Map, Option<Averages>),
    pub(crate) parameters: Vec<ParameterSpec>,
}

/// The list of parameters so far.
struct Declared {
    parameters: Vec<ParameterSpec>,
    statistics: usize,
    has_statistics: bool,
}

impl Declared {
    fn push(&mut self, parameter: ParameterSpec) -> usize {
        self.parameters.push(parameter);
        self.parameters.len() - 1
    }

    /// The statistics belong to the bias, or to the weights if there is none.
    fn unit(&mut self, unit: Unit, group: fn(Group) -> Group) -> Wired {
        let (Names { weight, bias, gain }, channels) = (unit.names, unit.map.channels);
        let has_statistics = self.has_statistics;
        let weights = unit.product.map(|product| {
            let own = product.with(|kind| kind.weights());
            let (group, has_statistics) = (group(own.group), has_statistics && bias.is_none());
            (self.push(ParameterSpec { name: weight, group, has_statistics, ..own }), group)
        });
        let bias = bias
            .map(|name| ParameterSpec { has_statistics, ..ParameterSpec::bias(name, channels) });
        let bias = bias.map(|it| self.push(it));
        let gain = gain.map(|name| self.push(ParameterSpec::bias(name, channels)));
        let start = self.statistics;
        self.statistics = start.saturating_add(channels.saturating_mul(2));
        Wired { unit, weights, bias, gain, statistics: start..self.statistics }
    }
}

impl NetworkSpec {
    pub(crate) fn wiring(&self, shard: Shard) -> Wiring {
        let mut all =
            Declared { parameters: Vec::new(), statistics: 0, has_statistics: !self.norm.is_rms() };
        let mut units = self.units(shard.layer);
        units.rotate_right(1);
        let mut layer: Vec<Wired> = units.into_iter().map(|it| all.unit(it, |it| it)).collect();
        layer.rotate_left(1);

        let (units, features) = self.head_units(shard);
        let last = units.last().map_or(self.output(shard), Unit::output);
        let head: Vec<Wired> = units.into_iter().map(|it| all.unit(it, Group::in_head)).collect();
        for names in &HEAD_NAMES[head.len()..] {
            all.push(ParameterSpec::new(
                names.weight,
                Group::HeadWeights,
                Layout::of(Map::flat(0)),
                0,
            ));
        }
        all.push(ParameterSpec::new("output", Group::Output, Layout::of(features), self.classes));
        let features = (features, Averages::between(last, features));
        Wiring { layer, head, features, parameters: all.parameters }
    }

    /// The units of a shard's head, and the input of its output layer.
    fn head_units(&self, shard: Shard) -> (Vec<Unit>, Map) {
        let (map, has_stages) = (self.output(shard), self.layers.has_stages());
        let pooled = map.within(if has_stages { STAGE_HEAD_SIDE } else { HEAD_SIDE });
        let unit = |at: usize, below: Map, product: ProductSpec| Unit {
            averages: Averages::between(below, product.input.map),
            ..Unit::of(HEAD_NAMES[at], at, product)
        };
        match self.head {
            // It folds into the single linear layer of an ordinary ResNet.
            _ if has_stages && shard.layer + 1 == self.depth() => {
                let means = map.within(1);
                let centred = Unit {
                    names: Names { bias: Some("head.bias"), ..HEAD_NAMES[0] },
                    input: 0,
                    averages: Averages::between(map, means),
                    product: None,
                    map: means,
                    shortcut: None,
                    rectifies: false,
                    pools: false,
                };
                (vec![centred], means)
            }
            Head::Linear => (Vec::new(), pooled),
            Head::Mlp => {
                (vec![unit(0, map, Layer::Dense(HEAD_UNITS).on(pooled))], Map::flat(HEAD_UNITS))
            }
            Head::Conv => {
                let layer = if self.product(shard.layer).layer.is_dense() {
                    Layer::Dense(HEAD_FILTERS)
                } else {
                    Layer::Convolution { channels: HEAD_FILTERS, pools: false }
                };
                let first = unit(0, map, layer.on(map.within(FILTERED_SIDE)));
                let filtered = Map { channels: HEAD_FILTERS, ..pooled };
                (vec![first, unit(1, first.map, layer.on(filtered))], filtered)
            }
        }
    }

    /// The inputs of a head's hidden layers and of its output layer, after average pooling.
    #[must_use]
    pub fn head_maps(&self, shard: Shard) -> (Vec<Map>, Map) {
        let (units, features) = self.head_units(shard);
        (units.iter().map(|it| it.product.map_or(it.map, |it| it.input.map)).collect(), features)
    }
}

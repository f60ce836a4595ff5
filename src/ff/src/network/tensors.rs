//! A network as named tensors in PyTorch's layout, and back.
//!
//! Rule: a model holds only the values that inference needs. Shards are concatenated along the
//! outputs, and the mean over shards is folded into the heads.

use std::ops::Range;

use ndarray::Array2;

use super::named_tensor::{Tensor, find_tensor};
use super::{Network, NetworkError};
use crate::map::Map;
use crate::numerics::bytes::in_blocks;
use crate::optimizer::{Group, ParameterSpec};
use crate::shard::ShardState;
use crate::spec::{NetworkSpec, Shard};

/// A tensor of a model, and the source of its values in each shard.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) name: String,
    pub(super) shape: Vec<usize>,
    pub(super) layer: usize,
    parameter: ParameterSpec,
    source: Source,
}

#[derive(Debug)]
enum Source {
    /// An index into the list of parameters.
    Parameter(usize),
    Statistics(Range<usize>),
    Head,
}

/// The tensors of a layer: each parameter, followed by its running statistics.
pub(super) fn entries(spec: &NetworkSpec, layer: usize) -> Vec<Entry> {
    let mut entries = Vec::new();
    let parameters = spec.statistics_ranges(Shard { layer, index: 0 }).enumerate();
    for (at, (parameter, ranges)) in parameters.filter(|(_, (parameter, _))| parameter.size() > 0) {
        let mut add =
            |name, shape, source| entries.push(Entry { name, shape, layer, parameter, source });
        let (rows, columns) = parameter.shape();
        let units = columns * spec.shards_per_layer;
        let Map { channels, height, width } = parameter.rows.map;
        let shape = match parameter.group {
            Group::Bias => vec![units],
            Group::Weights | Group::HeadWeights => vec![units, rows],
            Group::Filters | Group::HeadFilters => vec![units, channels, height, width],
            Group::Output => {
                let shape = vec![columns, rows * spec.shards_per_layer];
                add(format!("heads.{layer}.weight"), shape, Source::Head);
                continue;
            }
        };
        add(format!("layers.{layer}.{}", parameter.name), shape, Source::Parameter(at));
        if parameter.has_statistics {
            let prefix = parameter.name.trim_end_matches(|letter| letter != '.');
            for (name, range) in ["running_mean", "running_var"].into_iter().zip(ranges) {
                let name = format!("layers.{layer}.{prefix}{name}");
                add(name, vec![units], Source::Statistics(range));
            }
        }
    }
    entries
}

impl Entry {
    /// The rows of a shard's matrix, in PyTorch's order.
    pub(super) fn row_order(&self) -> Vec<usize> {
        let rows = self.parameter.rows;
        (0..rows.map.values()).map(|at| rows.offset(at)).collect()
    }

    /// The tensor's values, from the shards of its layer. `rows` is [`Entry::row_order`].
    pub(super) fn values<'a>(
        &'a self,
        shards: &'a [ShardState],
        rows: &'a [usize],
    ) -> Box<dyn Iterator<Item = f32> + 'a> {
        let shards = shards.iter();
        match &self.source {
            Source::Parameter(at) => {
                let parameters = shards.filter_map(|shard| shard.iter().nth(*at));
                let columns = parameters.flat_map(|parameter| parameter.value.columns());
                Box::new(columns.flat_map(|column| rows.iter().map(move |row| column[*row])))
            }
            Source::Statistics(range) => {
                Box::new(shards.flat_map(|shard| &shard.statistics[range.clone()]).copied())
            }
            Source::Head => Box::new(self.head_values(shards.map(|shard| &shard.head.value), rows)),
        }
    }

    /// As [`Entry::values`], from the heads alone.
    pub(super) fn head_values<'a>(
        &self,
        heads: impl ExactSizeIterator<Item = &'a Array2<f32>> + Clone,
        rows: &'a [usize],
    ) -> impl Iterator<Item = f32> {
        let count = heads.len() as f32;
        let of_class = move |class| {
            heads.clone().flat_map(move |head| rows.iter().map(move |row| head[[*row, class]]))
        };
        (0..self.parameter.columns).flat_map(of_class).map(move |x| x / count)
    }

    /// The inverse of [`Entry::values`].
    fn load(&self, values: &[f32], shards: &mut [ShardState]) {
        let rows = self.row_order();
        let count = shards.len();
        match &self.source {
            Source::Parameter(at) => {
                let parameters = shards.iter_mut().filter_map(|shard| shard.iter_mut().nth(*at));
                let columns = parameters.flat_map(|parameter| parameter.value.columns_mut());
                for (mut column, values) in columns.zip(values.chunks(rows.len())) {
                    rows.iter().zip(values).for_each(|(row, x)| column[*row] = *x);
                }
            }
            Source::Statistics(range) => {
                for (shard, values) in shards.iter_mut().zip(values.chunks(range.len())) {
                    shard.statistics[range.clone()].copy_from_slice(values);
                }
            }
            Source::Head => {
                for (at, values) in values.chunks(rows.len()).enumerate() {
                    let mut column = shards[at % count].head.value.column_mut(at / count);
                    rows.iter().zip(values).for_each(|(row, x)| column[*row] = x * count as f32);
                }
            }
        }
    }
}

/// A tensor of a network, without a copy of its values.
#[derive(Debug)]
pub struct TensorView<'a> {
    /// Such as `layers.0.weight`.
    pub name: String,
    /// Dimensions, outermost first.
    pub shape: Vec<usize>,
    values: Values<'a>,
}

#[derive(Debug)]
enum Values<'a> {
    OfShards(Entry, &'a [ShardState]),
    Plain(&'a [f32]),
}

impl Tensor {
    /// The same tensor as a view.
    #[must_use]
    pub fn view(&self) -> TensorView<'_> {
        let name = self.name.clone();
        let shape = self.shape.clone();
        TensorView { name, shape, values: Values::Plain(&self.data) }
    }
}

impl TensorView<'_> {
    /// Passes the values to `each` as little-endian bytes, a block at a time.
    pub fn for_each_block(&self, each: &mut dyn FnMut(&[u8])) {
        match &self.values {
            Values::OfShards(entry, shards) => {
                in_blocks(entry.values(shards, &entry.row_order()), each)
            }
            Values::Plain(values) => in_blocks(values.iter().copied(), each),
        }
    }

    /// Passes the values to `each`, in row-major order.
    ///
    /// # Errors
    /// The first error that `each` returns.
    pub fn try_for_each<E>(&self, each: impl FnMut(f32) -> Result<(), E>) -> Result<(), E> {
        match &self.values {
            Values::OfShards(entry, shards) => {
                entry.values(shards, &entry.row_order()).try_for_each(each)
            }
            Values::Plain(values) => values.iter().copied().try_for_each(each),
        }
    }
}

impl Network {
    /// As [`Network::tensors`], without copying them.
    #[must_use]
    pub fn tensor_views(&self) -> Vec<TensorView<'_>> {
        let spec = self.spec();
        let of_layer = |(layer, shards)| {
            entries(spec, layer).into_iter().map(move |entry| {
                let name = entry.name.clone();
                let shape = entry.shape.clone();
                TensorView { name, shape, values: Values::OfShards(entry, shards) }
            })
        };
        self.shards().chunks(spec.shards_per_layer).enumerate().flat_map(of_layer).collect()
    }

    /// The model's tensors, as listed in `docs/reference/TRAINING.md`. Label slots come before pixels. A head
    /// is divided by the number of shards, so one product with the layer's outputs gives their mean.
    #[must_use]
    pub fn tensors(&self) -> Vec<Tensor> {
        let copy = |TensorView { name, shape, values }| {
            let data = match values {
                Values::OfShards(entry, shards) => {
                    entry.values(shards, &entry.row_order()).collect()
                }
                Values::Plain(values) => values.to_vec(),
            };
            Tensor { name, shape, data }
        };
        self.tensor_views().into_iter().map(copy).collect()
    }

    /// A network with a model's weights and a fresh training state.
    ///
    /// # Errors
    /// If the spec is invalid, or a tensor is missing, has the wrong shape or is not finite.
    pub fn from_tensors(spec: NetworkSpec, tensors: &[Tensor]) -> Result<Self, NetworkError> {
        spec.check()?;
        let mut shards = Vec::new();
        for layer in 0..spec.depth() {
            // Find the tensors first, so that a spec alone cannot cause a large allocation.
            let entries = entries(&spec, layer);
            let values =
                entries.iter().map(|entry| find_tensor(tensors, &entry.name, &entry.shape));
            let values = values.collect::<Result<Vec<_>, _>>()?;
            let zeros = |index| ShardState::zeros(&spec, Shard { layer, index });
            let mut states: Vec<_> = (0..spec.shards_per_layer).map(zeros).collect();
            entries.iter().zip(values).for_each(|(entry, values)| entry.load(values, &mut states));
            shards.extend(states);
        }
        Self::from_shards(spec, shards)
    }

    /// The same network with the values that `find` returns for a tensor's name and shape.
    pub(super) fn with_tensors<'a>(
        mut self,
        find: impl Fn(&str, &[usize]) -> Result<Option<&'a [f32]>, NetworkError>,
    ) -> Result<Self, NetworkError> {
        for (layer, shards) in self.shards.chunks_mut(self.spec.shards_per_layer).enumerate() {
            for entry in entries(&self.spec, layer) {
                if let Some(values) = find(&entry.name, &entry.shape)? {
                    entry.load(values, shards);
                }
            }
        }
        Ok(self)
    }
}

//! A network as named tensors in PyTorch's layout, and back; their hash; and their names in a pretrained network.
//!
//! Rule: a model holds only the values that inference needs. Shards are concatenated along the
//! outputs, and the mean over shards is folded into the heads.

use std::{collections::BTreeMap, ops::Range};

use ndarray::Array2;

use super::{
    Layers, Network, NetworkError,
    named_tensor::{Tensor, find_tensor},
};
use crate::{
    backbone::{FrozenNetwork, tokens::Adapter},
    map::Map,
    numerics::{bytes::in_blocks, matrix::flat},
    onnx::{Attribute, OnnxGraph, OnnxValue},
    ops::Op,
    optimizer::{Group, ParameterSpec},
    shard::{ShardState, batch_norm::scale},
    spec::{NetworkSpec, Shard},
};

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
                    for (row, x) in rows.iter().zip(values) {
                        column[*row] = *x;
                    }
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
                    for (row, x) in rows.iter().zip(values) {
                        column[*row] = x * count as f32;
                    }
                }
            }
        }
    }
}

/// A tensor of a network, without a copy of its values.
#[derive(Debug)]
pub struct TensorView<'a> {
    /// Its name, such as `layers.0.weight`.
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
    /// A view of this tensor.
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
        let mut views = Vec::new();
        for (layer, shards) in self.shards().chunks(spec.shards_per_layer).enumerate() {
            for entry in entries(spec, layer) {
                let name = entry.name.clone();
                let shape = entry.shape.clone();
                views.push(TensorView { name, shape, values: Values::OfShards(entry, shards) });
            }
        }
        views
    }

    /// The model's tensors, as listed in `docs/reference/TRAINING.md`. Label slots come before pixels. A head
    /// is divided by the number of shards, so one product with the layer's outputs gives their mean.
    #[must_use]
    pub fn tensors(&self) -> Vec<Tensor> {
        let mut tensors = Vec::new();
        for TensorView { name, shape, values } in self.tensor_views() {
            let data = match values {
                Values::OfShards(entry, shards) => {
                    entry.values(shards, &entry.row_order()).collect()
                }
                Values::Plain(values) => values.to_vec(),
            };
            tensors.push(Tensor { name, shape, data });
        }
        tensors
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
            let mut states: Vec<_> = (0..spec.shards_per_layer)
                .map(|index| ShardState::zeros(&spec, Shard { layer, index }))
                .collect();
            for (entry, values) in entries.iter().zip(values) {
                entry.load(values, &mut states);
            }
            shards.extend(states);
        }
        Self::from_shards(spec, shards)
    }

    /// This network with the values that `find` returns for a tensor's name and shape.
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

    /// The hash of the model: [`hash_layers`] of it.
    #[must_use]
    pub fn model_hash(&self) -> blake3::Hash {
        let Ok(hash) = hash_layers(&mut &*self);
        hash
    }

    /// A network whose stages have published weights, and whose heads are new.
    ///
    /// # Errors
    /// If the spec is invalid, or a tensor is missing, has the wrong shape or is not finite.
    pub fn from_published(spec: NetworkSpec, tensors: &[Tensor]) -> Result<Self, NetworkError> {
        spec.check()?;
        let names = published_names(&spec);
        Self::init(spec).with_tensors(|name, shape| {
            names.get(name).map(|published| find_tensor(tensors, published, shape)).transpose()
        })
    }

    /// The tensors of the ordinary network that gives the same answers; `None` unless the layers are stages
    /// with all their weights. The last two are the weight and bias of its classifier.
    #[must_use]
    pub fn to_published(&self) -> Option<Vec<Tensor>> {
        let pretrained = self.spec().layers.pretrained()?;
        let mut tensors = Vec::new();
        if pretrained.tuning.freezes_weights {
            let frozen = self.spec().layers.frozen()?;
            for (layer, adapters) in self.adapters().into_iter().enumerate() {
                for (at, (op, adapter)) in self.spec().ops(layer).iter().zip(adapters).enumerate() {
                    let Op::Tokens(op) = op else { return None };
                    tensors.extend(frozen.token_op(layer, at)?.published(op, adapter));
                }
                tensors.extend(frozen.published_head(layer, self.spec().layers.map(1)));
            }
        } else {
            let mut names = published_names(self.spec());
            for tensor in self.tensors() {
                if let Some(name) = names.remove(&tensor.name) {
                    tensors.push(Tensor { name, ..tensor });
                }
            }
        }

        tensors.extend(folded_head(self, pretrained.classifier, true)?);
        Some(tensors)
    }

    /// Adds the nodes from `pixels`, which are 0 to 255, to the logits. `None` where [`Network::to_published`] is.
    #[doc(hidden)]
    pub fn write_stages(
        &self,
        graph: &mut impl OnnxGraph,
        pixels: &OnnxValue,
    ) -> Option<OnnxValue> {
        let layers = &self.spec().layers;
        let pretrained = layers.pretrained()?;
        let pooled = if pretrained.tuning.has_joint_head {
            let frozen = layers.frozen()?;
            let maps = frozen.write_onnx(graph, layers.map(0), &self.adapters(), pixels);
            let each: Vec<_> = maps
                .iter()
                .enumerate()
                .map(|(group, tokens)| frozen.write_pooled(graph, group, layers.map(1), tokens))
                .collect();
            graph.op_with("Concat", &each.iter().collect::<Vec<_>>(), [("axis", Attribute::Int(1))])
        } else {
            let frozen =
                FrozenNetwork::new(pretrained, &layers.channels(), &self.to_published()?).ok()?;
            let maps = frozen.write_onnx(graph, layers.map(0), &[], pixels);
            graph.op("GlobalAveragePool", &[maps.last()?])
        };

        let rows = graph.flatten(&pooled);
        let [weight, bias] = folded_head(self, pretrained.classifier, true)?
            .map(|tensor| graph.floats(&tensor.shape, &tensor.data));
        Some(graph.linear(&[&rows, &weight, &bias]))
    }

    /// The weight and bias of the head that reads only the last layer.
    #[doc(hidden)]
    #[must_use]
    pub fn last_layer_classifier(&self) -> Option<[Tensor; 2]> {
        folded_head(self, self.spec().layers.pretrained()?.classifier, false)
    }

    /// Divides the scores of a network with adapters.
    #[doc(hidden)]
    pub fn calibrate(&mut self, temperature: f32) {
        if let Some((place, top)) =
            self.spec.wiring(self.spec.top_shard()).joint.zip(self.shards.last_mut())
        {
            top.parameter_mut(place.weights).value /= temperature;
            top.parameter_mut(place.bias).value /= temperature;
        }
    }

    /// The adapters, by layer and operation.
    fn adapters(&self) -> Vec<Vec<Option<Adapter<'_>>>> {
        let wirings = self.spec().shards().into_iter().map(|shard| self.spec().wiring(shard));
        wirings
            .zip(self.shards())
            .map(|(wiring, state)| wiring.layer.iter().map(|wired| state.adapter(wired)).collect())
            .collect()
    }
}

/// The hash of a model. Plain BLAKE3 over the number of tensors and then, for every tensor in the
/// order of their names' bytes, its name, its shape and its values as f32: all little-endian,
/// each list with its length before it, lengths and extents as u64, the values' length in bytes.
#[must_use]
pub fn model_hash(tensors: &[Tensor]) -> blake3::Hash {
    let mut sorted: Vec<&Tensor> = tensors.iter().collect();
    sorted.sort_by(|a, b| a.name.cmp(&b.name));
    let mut hasher = begin_hash(sorted.len());
    for tensor in sorted {
        add_tensor(&mut hasher, &tensor.name, &tensor.shape, tensor.data.iter().copied());
    }
    hasher.finalize()
}

/// Starts the hash of `count` tensors.
fn begin_hash(count: usize) -> blake3::Hasher {
    let mut hasher = blake3::Hasher::new();
    hasher.update(&number(count));
    hasher
}

fn add_tensor(
    hasher: &mut blake3::Hasher,
    name: &str,
    shape: &[usize],
    values: impl Iterator<Item = f32>,
) {
    hasher.update(&number(name.len())).update(name.as_bytes());
    hasher.update(&number(shape.len()));
    for extent in shape {
        hasher.update(&number(*extent));
    }
    hasher.update(&number(size_of::<f32>() * shape.iter().product::<usize>()));
    in_blocks(values, &mut |bytes| _ = hasher.update(bytes));
}

fn number(n: usize) -> [u8; 8] {
    (n as u64).to_le_bytes()
}

/// Equals [`model_hash`], but needs only one layer in memory at a time.
///
/// # Errors
/// If a layer cannot be loaded.
pub fn hash_layers<L: Layers>(layers: &mut L) -> Result<blake3::Hash, L::Error> {
    let spec = layers.spec().clone();
    let mut all: Vec<Entry> = (0..spec.depth()).flat_map(|layer| entries(&spec, layer)).collect();
    all.sort_by(|a, b| a.name.cmp(&b.name));
    let mut hasher = begin_hash(all.len());
    // `heads.*` sorts before `layers.*`, and the tensors of a layer stay together.
    let (heads, others) =
        all.split_at(all.partition_point(|entry| matches!(entry.source, Source::Head)));
    for entry in heads {
        add_heads(&mut hasher, entry, &layers.heads(entry.layer)?);
    }
    for entries in others.chunk_by(|a, b| a.layer == b.layer) {
        add_layer(&mut hasher, entries, &layers.layer(entries[0].layer)?);
    }
    Ok(hasher.finalize())
}

// These two are not generic, so that they are compiled with this package's optimisation.
fn add_heads(hasher: &mut blake3::Hasher, entry: &Entry, heads: &[Array2<f32>]) {
    add_tensor(
        hasher,
        &entry.name,
        &entry.shape,
        entry.head_values(heads.iter(), &entry.row_order()),
    );
}

fn add_layer(hasher: &mut blake3::Hasher, entries: &[Entry], shards: &[ShardState]) {
    for entry in entries {
        add_tensor(hasher, &entry.name, &entry.shape, entry.values(shards, &entry.row_order()));
    }
}

/// The published name of each tensor of the stages. Those of the heads have none.
fn published_names(spec: &NetworkSpec) -> BTreeMap<String, String> {
    let Some(pretrained) = spec.layers.pretrained() else { return BTreeMap::new() };
    pretrained.published_names(&spec.layers.channels()).into_iter().collect()
}

/// The last head, whose normalisation is folded into a linear module with this name.
fn folded_head(network: &Network, module: &str, may_be_joint: bool) -> Option<[Tensor; 2]> {
    let last = network.shards().last()?;
    let mut wiring = network.spec().wiring(network.spec().top_shard());
    // The joint head has its bias after the product, and any other before it.
    let (weights, statistics, before, after) = match wiring.joint {
        Some(place) if may_be_joint => (
            last.parameter(place.weights).value.t(),
            place.statistics,
            &[][..],
            flat(&last.parameter(place.bias).value),
        ),
        _ => (
            last.head.value.view(),
            wiring.head.pop()?.statistics,
            flat(&last.hidden[0].value),
            &[][..],
        ),
    };

    let or_zero = |biases: &[f32], at: usize| biases.get(at).copied().map_or(0.0, f64::from);
    let (channels, classes) = weights.dim();
    let (means, variances) = last.statistics[statistics].split_at(channels);
    let scales: Vec<f32> = variances.iter().copied().map(scale).collect();
    let shifts: Vec<f64> =
        (0..channels).map(|at| or_zero(before, at) - f64::from(means[at] * scales[at])).collect();

    let mut weight = Vec::new();
    let mut bias = Vec::new();
    for (at, class) in weights.columns().into_iter().enumerate() {
        weight.extend(class.iter().zip(&scales).map(|(weight, scale)| weight * scale));
        let terms = class.iter().zip(&shifts).map(|(weight, shift)| f64::from(*weight) * shift);
        bias.push((terms.sum::<f64>() + or_zero(after, at)) as f32);
    }
    Some([
        Tensor { name: format!("{module}.weight"), shape: vec![classes, channels], data: weight },
        Tensor { name: format!("{module}.bias"), shape: vec![classes], data: bias },
    ])
}

//! The hash of a model.

use ndarray::Array2;

use super::Network;
use super::layers::Layers;
use super::named_tensor::Tensor;
use super::tensors::{Entry, entries};
use crate::numerics::bytes::in_blocks;
use crate::shard::ShardState;

/// The hash of a model. Plain BLAKE3 over the number of tensors and then, for every tensor in the
/// order of their names' bytes, its name, its shape and its values as f32: all little-endian,
/// each list with its length before it, lengths and extents as u64, the values' length in bytes.
#[must_use]
pub fn model_hash(tensors: &[Tensor]) -> blake3::Hash {
    let mut sorted: Vec<&Tensor> = tensors.iter().collect();
    sorted.sort_by(|a, b| a.name.cmp(&b.name));
    let mut hasher = begin(sorted.len());
    for tensor in sorted {
        add(&mut hasher, &tensor.name, &tensor.shape, tensor.data.iter().copied());
    }
    hasher.finalize()
}

/// Starts the hash of `count` tensors.
fn begin(count: usize) -> blake3::Hasher {
    let mut hasher = blake3::Hasher::new();
    hasher.update(&number(count));
    hasher
}

fn add(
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
    let mut hasher = begin(all.len());
    // `heads.*` sorts before `layers.*`, and the tensors of a layer stay together.
    let (heads, others) = all.split_at(spec.depth());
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
    add(hasher, &entry.name, &entry.shape, entry.head_values(heads.iter(), &entry.row_order()));
}

fn add_layer(hasher: &mut blake3::Hasher, entries: &[Entry], shards: &[ShardState]) {
    for entry in entries {
        add(hasher, &entry.name, &entry.shape, entry.values(shards, &entry.row_order()));
    }
}

impl Network {
    /// The hash of the model: [`hash_layers`] of it.
    #[must_use]
    pub fn model_hash(&self) -> blake3::Hash {
        let Ok(hash) = hash_layers(&mut &*self);
        hash
    }
}

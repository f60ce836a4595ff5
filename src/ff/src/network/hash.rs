//! The hash of a model.

use super::Network;
use super::layers::Layers;
use super::named_tensor::Tensor;
use super::tensors::{Entry, entries};

/// Values hashed at a time.
const BLOCK: usize = 1 << 14;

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
    let mut bytes = Vec::with_capacity(size_of::<f32>() * BLOCK);
    // Nested iterators run faster with `for_each` than with `for`.
    values.for_each(|value| {
        bytes.extend_from_slice(&value.to_le_bytes());
        if bytes.len() >= size_of::<f32>() * BLOCK {
            hasher.update(&bytes);
            bytes.clear();
        }
    });
    hasher.update(&bytes);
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
        let heads = layers.heads(entry.layer)?;
        let rows = entry.row_order();
        add(&mut hasher, &entry.name, &entry.shape, entry.head_values(heads.iter(), &rows));
    }
    for entries in others.chunk_by(|a, b| a.layer == b.layer) {
        let shards = layers.layer(entries[0].layer)?;
        for entry in entries {
            add(&mut hasher, &entry.name, &entry.shape, entry.values(&shards, &entry.row_order()));
        }
    }
    Ok(hasher.finalize())
}

impl Network {
    /// The hash of the model: [`hash_layers`] of it.
    #[must_use]
    pub fn model_hash(&self) -> blake3::Hash {
        let Ok(hash) = hash_layers(&mut &*self);
        hash
    }
}

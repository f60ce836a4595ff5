//! Fuzz targets for the parsers of untrusted bytes.
//!
//! A target panics if its parser does, or if an accepted input fails a round trip or a check of the result.

use std::{io::Write as _, path::Path, sync::LazyLock};

use crate::{
    data::{self, Data, manifest::Manifest},
    ff::{self, Delta, Encoding, NetworkSpec, Objective, Optimizer, Shard, ShardState},
    model::Model,
    spec::{
        Spec,
        checkpoint::{decode, decode_change, decode_head, decode_table, decode_weights, encode},
    },
};

const SHARD: Shard = Shard { layer: 0, index: 0 };

/// A small network, and a valid checkpoint of its first shard.
static CHECKPOINT: LazyLock<(NetworkSpec, Vec<u8>)> = LazyLock::new(|| {
    let spec = NetworkSpec::default_for(Objective::Softmax, Optimizer::Adam, vec![6, 4], 3);
    let spec = NetworkSpec { delta: Delta::F32, branches: 2, steps: 30, batch_size: 2, ..spec };
    let state = ShardState { step: 6, ..ShardState::init(&spec, SHARD) };
    let bytes = encode(&state, &spec, SHARD);
    (spec, bytes)
});

/// Adds the first byte of `changes` to the length of `valid`, and the others to its bytes.
fn altered(valid: &[u8], changes: &[u8]) -> Vec<u8> {
    let (first, rest) = changes.split_first().unwrap_or((&0, &[]));
    let mut bytes = valid.to_vec();
    bytes.resize(valid.len().saturating_add_signed(isize::from(*first as i8)), 0);
    bytes.iter_mut().zip(rest).for_each(|(byte, change)| *byte = byte.wrapping_add(*change));
    bytes
}

/// A checkpoint, a table and a branch's change.
pub fn checkpoint(changes: &[u8]) {
    let (spec, valid) = &*CHECKPOINT;
    let bytes = altered(valid, changes);
    if let Ok(state) = decode(&bytes, spec, SHARD, 6) {
        assert_eq!(encode(&state, spec, SHARD), bytes);
        assert_eq!(decode_head(&bytes, spec, SHARD, 6).as_ref(), Ok(&state.head.value));
        assert_eq!(decode_weights(&bytes, spec, SHARD, 6), Ok(state.only_weights()));
    }
    let _ = decode_table(&bytes, spec, 20, 6);
    let _ = decode_change(&bytes, spec, SHARD, 6, 12);
    let _ = decode_change(changes, spec, SHARD, 6, 12);
}

/// An activation batch, in each encoding.
pub fn activations(changes: &[u8]) {
    for encoding in [Encoding::U8, Encoding::U4, Encoding::F32] {
        let spec = NetworkSpec { encoding, ..CHECKPOINT.0.clone() };
        let bytes = altered(&vec![0; ff::encoded_len(&spec, SHARD)], changes);
        if let Ok(activations) = ff::decode(&bytes, &spec, SHARD) {
            assert!(activations.states.iter().all(|value| value.is_finite()));
        }
    }
}

/// The spec of a run.
pub fn spec(bytes: &[u8]) {
    if let Ok(spec) = Spec::from_canonical(bytes) {
        assert_eq!(spec.canonical(), bytes);
        let _ = spec.run_plan();
    }
}

/// A model file, and a peer's catalogue of them.
pub fn model(bytes: &[u8]) {
    #[cfg(feature = "net")]
    crate::node::lifecycle::offers::read_listing(bytes);
    crate::node::lifecycle::offers::Offer::read(bytes, ffp2p_proto::Hash([0; 32]));
    let _ = Model::read(Path::new("model"), bytes);
}

/// An image in any format.
pub fn image(bytes: &[u8]) {
    for shape in [[1, 8, 8], [3, 5, 5]] {
        if let Ok(pixels) = data::picture(bytes, shape, data::Tones::default()) {
            assert_eq!(pixels.len(), shape.iter().product::<usize>());
        }
    }
}

/// A data set in one file, or a manifest; the first byte selects the format.
pub fn set(bytes: &[u8]) {
    let (kind, bytes) = bytes.split_first().unwrap_or((&0, &[]));
    let (kind, ending) = match kind % 4 {
        0 => ("csv", ".csv"),
        1 => ("npz", ".npz"),
        2 => ("folder", ".tar"),
        _ => {
            if let Some(manifest) = Manifest::read(bytes) {
                assert_eq!(Manifest::read(&manifest.to_bytes()), Some(manifest));
            }
            return;
        }
    };
    let Ok(mut file) = tempfile::Builder::new().suffix(ending).tempfile() else { return };
    if file.write_all(bytes).is_ok() {
        let _ = Data::open(&format!("{kind}:{}", file.path().display()));
    }
}

#[cfg(test)]
#[path = "../tests/fuzz/replay.rs"]
mod corpus;

#[cfg(test)]
mod tests {
    use super::*;

    fn replay(name: &str, reader: fn(&[u8])) {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fuzz/corpus").join(name);
        corpus::replay(&folder, reader);
    }

    #[test]
    fn no_bytes_of_a_peer_do_harm() {
        replay("checkpoint", checkpoint);
        replay("activations", activations);
        replay("spec", spec);
    }

    #[test]
    fn no_bytes_of_a_file_do_harm() {
        replay("model", model);
        replay("image", image);
        replay("set", set);
    }
}

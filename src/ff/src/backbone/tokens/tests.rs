//! A narrow DINOv2 with made-up weights, against the values of `transformers` (tests/lab/dinov2_reference.py).

use std::collections::BTreeMap;

use ndarray::Array2;
use serde::Deserialize;

use crate::backbone::encoder::dinov2::DINOV2;
use crate::backbone::frozen_op::{FrozenOp, run_stage};
use crate::{Buffers, Fidelity, FrozenNetwork, Map, Pretrained, Rounding, Tensor};

const CHANNELS: &[usize] = &[128];
const SIDE: usize = 42;
const SAMPLES: usize = 48;

#[derive(Deserialize)]
struct Reference {
    shapes: BTreeMap<String, Vec<usize>>,
    /// Samples of the output after this many operations.
    values: BTreeMap<usize, Vec<f32>>,
}

fn reference() -> Reference {
    serde_json::from_str(include_str!("reference.json")).unwrap()
}

pub(super) fn made_up(name: &str, count: usize) -> impl Iterator<Item = f32> + use<> {
    let first: u64 = name.bytes().map(u64::from).sum();
    (first..).take(count).map(|at| ((at * at % 1009 * 31 + at * 7) % 2003) as f32 / 1001.0 - 1.0)
}

pub(super) fn tensors() -> Vec<Tensor> {
    let tensor = |(name, shape): (String, Vec<usize>)| {
        let size = if [2, 4].contains(&shape.len()) { 0.2 } else { 1.0 };
        let data = made_up(&name, shape.iter().product()).map(|x| size * x).collect();
        Tensor { name, shape, data }
    };
    reference().shapes.into_iter().map(tensor).collect()
}

fn photo(name: &str, side: usize) -> Vec<u8> {
    made_up(name, 3 * side * side).map(|x| (128.0 + 127.0 * x) as u8).collect()
}

#[test]
fn each_operation_gives_the_values_of_pytorch() {
    let map = Map::photo(SIDE);
    let ops = DINOV2.stages(CHANNELS, map).concat();
    let tensors = tensors();
    let weights: Vec<_> =
        ops.iter().map(|op| FrozenOp::load(op, 0, &tensors, true).unwrap()).collect();
    let input = Array2::from_shape_vec((1, map.values()), made_up("photo", map.values()).collect())
        .unwrap();
    for (count, expected) in reference().values {
        let output = run_stage(
            &ops[..count],
            &weights,
            input.clone(),
            Fidelity::Fast,
            &mut Buffers::default(),
        );
        let found: Vec<_> = output.iter().step_by(output.len() / SAMPLES + 1).collect();
        assert_eq!(found.len(), expected.len());
        let error: f32 = found.into_iter().zip(&expected).map(|(a, b)| (a - b).powi(2)).sum();
        let error = (error / expected.iter().map(|x| x * x).sum::<f32>()).sqrt();
        // Only the embedding has no integer product.
        assert!(error < if count == 1 { 1e-4 } else { 0.02 }, "after {count} operations: {error}");
    }
}

#[test]
fn features_are_pinned_and_do_not_depend_on_other_photos() {
    let network = FrozenNetwork::new(DINOV2, CHANNELS, &tensors()).unwrap();
    let mut all = Vec::new();
    // The second side is no multiple of the patch.
    for side in [SIDE, 75] {
        let photos = [photo("a", side), vec![0; 3 * side * side], photo("c", side)];
        let together = network.features(&photos.each_ref().map(Vec::as_slice), side);
        assert_eq!(together, photos.map(|photo| network.features(&[&photo], side).concat()));
        all.extend(together.concat());
    }
    if Rounding::measured().is_usual() {
        assert_eq!(&blake3::hash(&all).to_hex()[..16], "6eb588ea6b94a1e3");
    }
}

#[test]
fn extreme_weights_give_features_and_a_missing_tensor_is_named() {
    for extreme in [0.0, f32::MAX] {
        let mut tensors = tensors();
        tensors.iter_mut().for_each(|tensor| tensor.data.fill(extreme));
        let network = FrozenNetwork::new(DINOV2, CHANNELS, &tensors).unwrap();
        assert_eq!(network.features(&[&photo("a", SIDE)], SIDE).concat().len(), 2 * CHANNELS[0]);
    }
    let mut tensors = tensors();
    tensors.retain(|tensor| tensor.name != "encoder.layer.1.mlp.fc2.bias");
    let has_tensor = |name: &str| tensors.iter().any(|tensor| tensor.name == name);
    assert_eq!(Pretrained::recognize(has_tensor), Some(DINOV2));
    let error = FrozenNetwork::new(DINOV2, CHANNELS, &tensors).unwrap_err().to_string();
    assert!(error.contains("encoder.layer.1.mlp.fc2.bias"), "{error}");
}

#[test]
fn the_compact_form_gives_the_same_features_and_exports() {
    let original = FrozenNetwork::new(DINOV2, CHANNELS, &tensors()).unwrap();
    let compact = original.compact(&tensors());
    let loaded = FrozenNetwork::new(DINOV2, CHANNELS, &compact).unwrap();
    let photo = photo("photo", SIDE);
    for fidelity in [Fidelity::Fast, Fidelity::Precise] {
        let features = |network: &FrozenNetwork| network.features_with(&[&photo], SIDE, fidelity);
        assert_eq!(features(&loaded), features(&original));
    }
    assert_eq!(loaded.compact(&compact), compact);
}

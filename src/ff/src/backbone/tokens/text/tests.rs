//! Tests of a small text encoder with random weights.

use super::{TextDescription, TextFamily, TextNetwork};
use crate::backbone::Fidelity;
use crate::network::Tensor;
use crate::numerics::reductions::{byte, dot};
use crate::rng::{Key, Purpose};

const TINY: TextDescription = TextDescription {
    family: TextFamily::Roberta,
    width: 32,
    depth: 4,
    heads: 2,
    mlp_width: 64,
    epsilon: 1e-5,
    vocabulary: 50,
    positions: 20,
    first_position: 2,
    token_types: 1,
    start_token: 0,
    end_token: 2,
};

fn network(seed: u64) -> TextNetwork {
    let mut stream = Key::new(seed, Purpose::Weights).stream();
    let shapes = TINY.tensor_shapes();
    let mut random = |wanted: &str| {
        let (name, shape) = shapes.iter().find(|(name, _)| name == wanted)?.clone();
        let mean = f32::from(name.ends_with("Norm.weight"));
        let data = (0..shape.iter().product()).map(|_| mean + 0.1 * stream.normal()).collect();
        Some(Tensor { name, shape, data })
    };
    let mut compact = Vec::new();
    TINY.quantize(&mut random, &mut |tensor| compact.push(tensor)).unwrap();
    let mut read = |name: &str| compact.iter().find(|tensor| tensor.name == name).cloned();
    let words = read(TextDescription::COMPACT_WORDS).unwrap().data.into_iter().map(byte);
    TextNetwork::from_source(TINY, words.collect(), &mut read).unwrap()
}

fn text(len: usize) -> Vec<u32> {
    (0..len as u32).map(|at| (at * at + len as u32) % 50).collect()
}

#[test]
fn features_do_not_depend_on_the_batch() {
    let texts = Vec::from_iter((0..60).map(|number| text(number * 37 % 71)));
    for (seed, fidelity) in [(1, Fidelity::Fast), (2, Fidelity::Fast), (3, Fidelity::Precise)] {
        let network = network(seed);
        let together = network.features(&texts, fidelity);
        for size in [1, 7] {
            let apart = texts.chunks(size).flat_map(|some| network.features(some, fidelity));
            assert_eq!(Vec::from_iter(apart), together);
        }
        assert!(together.chunks(TINY.width).all(|mean| (dot(mean, mean) - 1.0).abs() < 1e-4));
    }
}

#[test]
fn every_token_up_to_the_limit_counts() {
    let network = network(1);
    let with_change = |at: usize| {
        let mut ids = text(100);
        ids[at] = u32::MAX;
        network.features(&[ids], Fidelity::Fast)
    };
    assert_eq!(with_change(TINY.max_tokens()), with_change(99));
    assert_ne!(with_change(TINY.max_tokens() - 1), with_change(99));
}

#[test]
fn sizes_out_of_bounds_are_refused() {
    assert_eq!(TINY.check(), Ok(()));
    for wrong in [
        TextDescription { heads: 0, ..TINY },
        TextDescription { heads: 5, ..TINY },
        TextDescription { depth: usize::MAX, ..TINY },
        TextDescription { first_position: 19, ..TINY },
        TextDescription { end_token: 50, ..TINY },
        TextDescription { epsilon: f32::NAN, ..TINY },
    ] {
        assert!(wrong.check().is_err(), "{wrong:?}");
    }
}

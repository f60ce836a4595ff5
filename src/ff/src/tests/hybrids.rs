//! Learning without labels.

use super::{
    assert_independent_of_threads, assert_shards_match_network, batch, tiny, trained,
    with_hybrid_negatives,
};
use crate::{Encoding, Inline, LayerInput, Network, NetworkSpec, Optimizer, Precision, SpecError};

fn spec(shards: usize) -> NetworkSpec {
    with_hybrid_negatives(tiny(Optimizer::Sgd, Encoding::U8, shards), [4, 5])
}

#[test]
fn labels_change_the_heads_and_no_layer() {
    let spec = spec(2);
    assert_eq!(spec.check(), Ok(()));
    let mut mislabelled = Network::init(spec.clone());
    for step in 0..spec.steps {
        let mut input = batch(&spec, step);
        input.labels.reverse();
        mislabelled.learn(&LayerInput::from_batch(&input), &Inline);
    }
    for (one, other) in trained(&spec, &Inline).shards().iter().zip(mislabelled.shards()) {
        assert_eq!((&one.weights, &one.bias), (&other.weights, &other.bias));
        assert_ne!(one.head, other.head);
    }
}

#[test]
fn threads_and_machines_change_no_bit() {
    for products in [Precision::F32, Precision::I8] {
        let mut spec = spec(2);
        spec.layers = spec.layers.with_products(products);
        assert_independent_of_threads(&spec);
        assert_shards_match_network(&spec);
    }
}

#[test]
fn an_image_size_that_does_not_fit_the_input_is_refused() {
    for size in [[0, 0], [1, 20], [20, 1], [3, 3], [usize::MAX, 2]] {
        let refused = with_hybrid_negatives(spec(1), size).check();
        assert!(matches!(refused, Err(SpecError::Alone("negative_data", _))), "{size:?}");
    }
}

//! Convolutions whose logits are the goodness of their channels.

use ndarray::Axis;

use super::{
    assert_gradients_are_slopes, assert_independent_of_threads, assert_shards_match_network,
    images, tiny_for, trained,
};
use crate::{
    Architecture, Contrast, Encoding, Goodness, Inline, Network, NetworkSpec, Norm, Objective,
    Optimizer, Precision, embed, model_hash,
};

/// Four classes, which get unequal groups of ten channels.
fn spec(layers: &str, goodness: Goodness, optimizer: Optimizer) -> NetworkSpec {
    let contrast = Contrast { goodness, goodness_head: true, ..Contrast::default() };
    let layers = layers.parse::<Architecture>().unwrap().with_contrast(contrast);
    let spec = tiny_for(Objective::Softmax, optimizer, Encoding::U8, 1);
    NetworkSpec { layers, norm: Norm::Batch, label_smoothing: 0.1, ..spec }
}

#[test]
fn gradients_are_the_slopes_of_the_smoothed_loss() {
    for goodness in [Goodness::Squares, Goodness::Activities] {
        let spec = spec("2x7x6,4c3p2+10c3,6c3", goodness, Optimizer::Sgd);
        assert_eq!(spec.check(), Ok(()));
        assert_gradients_are_slopes(&spec, 0);
        assert_gradients_are_slopes(&spec, 1);
    }
}

#[test]
fn a_logit_is_the_scaled_mean_of_its_channels_in_all_shards() {
    let plain = spec("2x7x6,8c3p2,20c3", Goodness::Activities, Optimizer::Adam);
    let network = trained(&NetworkSpec { shards_per_layer: 2, ..plain }, &Inline);
    let (pixels, _) = images(network.spec(), 99);
    let logits = network.answer(&pixels, false, &Inline).softmax;
    let Ok(means) = embed(&mut &network, &pixels, 1, &Inline);
    for (class, own) in [0..2, 2..5, 5..7, 7..10].into_iter().enumerate() {
        let channels = Vec::from_iter(own.flat_map(|channel| [channel, channel + 10]));
        let expected = 4.0 * means.select(Axis(1), &channels).mean_axis(Axis(1)).unwrap();
        assert!((expected - logits.column(class)).iter().all(|error| error.abs() < 1e-5));
    }
}

#[test]
fn a_model_has_no_head() {
    let network = trained(&spec("2x7x6,8c3p2,6c3", Goodness::Squares, Optimizer::Adam), &Inline);
    let tensors = network.tensors();
    assert!(tensors.iter().all(|tensor| !tensor.name.contains("head")));
    let loaded = Network::from_tensors(network.spec().clone(), &tensors).unwrap();
    assert_eq!(loaded.model_hash(), model_hash(&tensors));
}

#[test]
fn threads_and_machines_change_no_bit() {
    let mut spec = spec("3x12x12,16c3p2+20c3,12c3", Goodness::Squares, Optimizer::Muon);
    spec.layers = spec.layers.with_products(Precision::I8);
    spec.steps = 4;
    assert_independent_of_threads(&spec);
    assert_shards_match_network(&spec);
}

//! Pairs of convolutions with one head.

use super::{
    assert_gradients_are_slopes, assert_independent_of_threads, assert_shards_match_network,
    images, tiny_for, trained,
};
use crate::{Encoding, Head, Inline, Network, NetworkSpec, Norm, Objective, Optimizer, SpecError};

fn spec(layers: &str, optimizer: Optimizer) -> NetworkSpec {
    let spec = tiny_for(Objective::Softmax, optimizer, Encoding::U8, 1);
    NetworkSpec { layers: layers.parse().unwrap(), norm: Norm::Batch, ..spec }
}

#[test]
fn a_pair_computes_what_its_two_layers_do() {
    for (lower, upper) in [("4c3p2", "6c3"), ("4c3", "6c3p2")] {
        let pair = spec(&format!("2x7x6,{lower}+{upper}"), Optimizer::Adam);
        let pair = trained(&pair, &Inline);
        let singles = spec(&format!("2x7x6,{lower},{upper}"), Optimizer::Adam);
        let mut tensors = pair.tensors();
        for tensor in &mut tensors {
            tensor.name = match tensor.name.contains("first") {
                true => tensor.name.replace("first.", ""),
                false => tensor.name.replace(".0.", ".1."),
            };
        }
        // The lower layer's own head, which no answer reads.
        tensors.extend(Network::init(singles.clone()).tensors());
        let singles = Network::from_tensors(singles, &tensors).unwrap();
        let (pixels, _) = images(pair.spec(), 99);
        let [one, other] =
            [pair, singles].map(|network| network.answer(&pixels, false, &Inline).softmax);
        assert_eq!(one, other);
    }
}

#[test]
fn the_gradient_crosses_the_pair() {
    for layers in ["2x7x6,4c3p2+6c3", "2x7x6,4c3+6c3p2", "2x9x8,4c3p2+6c3p2"] {
        assert_gradients_are_slopes(&spec(layers, Optimizer::Sgd), 0);
    }
}

#[test]
fn threads_and_machines_change_no_bit() {
    let layers = "3x12x12,16c3p2+18c3,6c3+8c3p2";
    let spec =
        NetworkSpec { steps: 4, head: Head::Conv, whiten: true, ..spec(layers, Optimizer::Muon) };
    assert_eq!(spec.layers.to_string(), layers);
    assert_independent_of_threads(&spec);
    assert_shards_match_network(&spec);
}

#[test]
fn impossible_pairs_are_refused() {
    for layers in ["1x8x8,4c3+5", "1x8x8,5+4c3", "1x8x8,4c3+4c3+4c3", "1x8x8,4c3+"] {
        assert!(layers.parse::<crate::Architecture>().is_err(), "{layers}");
    }
    let check = |layers| spec(layers, Optimizer::Adam).check();
    assert_eq!(check("1x8x8,0c3+4c3"), Err(SpecError::Width(0)));
    assert_eq!(check("1x2x2,4c3p2+4c3"), Err(SpecError::NoMap));
    assert_eq!(check("1x99x99,60000c3+4c3"), Err(SpecError::Map));
    let split = NetworkSpec { shards_per_layer: 2, ..spec("1x8x8,4c3+4c3", Optimizer::Adam) };
    assert!(matches!(split.check(), Err(SpecError::Alone("shards", _))));
}

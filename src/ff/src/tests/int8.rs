//! Networks whose layers multiply 8-bit integers.

use super::{
    assert_independent_of_threads, assert_shards_match_network, images, tiny_for, trained,
};
use crate::{
    Architecture, Encoding, Head, Inline, Network, NetworkSpec, Norm, Objective, Optimizer,
    Precision,
};

fn spec(layers: &str, optimizer: Optimizer, products: Precision) -> NetworkSpec {
    let layers = layers.parse::<Architecture>().unwrap().with_products(products);
    NetworkSpec {
        layers,
        norm: Norm::Batch,
        ..tiny_for(Objective::Softmax, optimizer, Encoding::U8, 1)
    }
}

#[test]
fn threads_and_machines_change_no_bit() {
    let brief = |layers, optimizer| NetworkSpec {
        steps: 3,
        batch_size: 7,
        ..spec(layers, optimizer, Precision::I8)
    };
    for spec in [
        NetworkSpec {
            head: Head::Conv,
            whiten: true,
            ..brief("3x12x12,16c3p2+20c3,6c3+8c3p2", Optimizer::Muon)
        },
        NetworkSpec { shards_per_layer: 2, ..brief("3x9x7,8c3,24c3p2", Optimizer::Adam) },
        brief("3x21x18,20r/3,72r", Optimizer::Sgd),
    ] {
        assert_independent_of_threads(&spec);
        assert_shards_match_network(&spec);
    }
}

#[test]
fn encoded_inputs_give_the_bytes_of_decoded_ones() {
    let spec = tiny_for(Objective::Goodness, Optimizer::Sgd, Encoding::U8, 2);
    let spec = NetworkSpec { layers: spec.layers.clone().with_products(Precision::I8), ..spec };
    assert!(spec.reads_encoded(crate::Shard { layer: 1, index: 0 }));
    assert_independent_of_threads(&spec);
    assert_shards_match_network(&spec);
}

#[test]
fn integers_learn_as_floats_do_and_answer_with_floats() {
    let [floats, bytes] = [Precision::F32, Precision::I8].map(|products| {
        let spec = spec("3x8x8,8c3p2+8c3,12c3", Optimizer::Adam, products);
        trained(&NetworkSpec { lr: 0.01, head_lr: 0.01, ..spec }, &Inline)
    });
    assert_ne!(floats.model_hash(), bytes.model_hash());
    let (pixels, labels) = images(bytes.spec(), 99);
    let correct = |network: &Network| network.evaluate(&pixels, &labels, &Inline).softmax_correct;
    assert!(
        correct(&floats) >= 14 && correct(&bytes) >= 14,
        "{} {}",
        correct(&floats),
        correct(&bytes)
    );
    let twin = Network::from_tensors(floats.spec().clone(), &bytes.tensors()).unwrap();
    assert_eq!(
        twin.answer(&pixels, false, &Inline).softmax,
        bytes.answer(&pixels, false, &Inline).softmax
    );
}

/// A stored run must continue with the bytes that it began with.
#[test]
fn the_model_is_pinned() {
    let hashes = ["3x12x12,16c3p2+20c3,8c3", "3x40x36,20r,72r"].map(|layers| {
        let spec = NetworkSpec { steps: 3, ..spec(layers, Optimizer::Adam, Precision::I8) };
        trained(&spec, &Inline).model_hash().to_hex()[..16].to_owned()
    });
    assert!(
        !crate::Rounding::measured().is_usual()
            || hashes == ["374ca9b69c8bed01", "538568502488dcb6"],
        "{hashes:?}"
    );
}

#[test]
fn dense_layers_learn_in_integers_under_every_objective_and_norm() {
    for (objective, norm) in [
        (Objective::Goodness, Norm::Rms),
        (Objective::Softmax, Norm::Rms),
        (Objective::Softmax, Norm::Batch),
    ] {
        let usual = tiny_for(objective, Optimizer::Adam, Encoding::U8, 2);
        let floats = NetworkSpec { norm, lr: 0.01, head_lr: 0.01, steps: 60, ..usual };
        let layers = floats.layers.clone().with_products(Precision::I8);
        let bytes = NetworkSpec { layers, ..floats.clone() };
        assert_independent_of_threads(&bytes);
        assert_shards_match_network(&bytes);
        let [floats, bytes] = [floats, bytes].map(|spec| trained(&spec, &Inline));
        assert_ne!(floats.shards(), bytes.shards());
        let (pixels, labels) = images(bytes.spec(), 99);
        let correct = bytes.evaluate(&pixels, &labels, &Inline).softmax_correct;
        assert!(correct >= 14, "{objective:?}, {norm:?}: {correct}");
    }
}

#[test]
fn the_notation_omits_the_products() {
    let with = |text: &str| text.parse::<Architecture>().unwrap().with_products(Precision::I8);
    assert_eq!(with("784,10").to_string(), "784,10");
    assert_eq!(with("1x8x8,4c3").to_string(), "1x8x8,4c3");
    assert!("1x8x8,4c3,i8".parse::<Architecture>().is_err());
}

#[test]
fn a_spec_names_its_products_beside_the_layers() {
    for (products, fields) in [
        (Precision::F32, r#"{"layers":["1x8x8","4c3"],"classes""#),
        (Precision::I8, r#"{"layers":["1x8x8","4c3"],"products":"i8","classes""#),
    ] {
        let spec = spec("1x8x8,4c3", Optimizer::Adam, products);
        let text = serde_json::to_string(&spec).unwrap();
        assert!(text.starts_with(fields), "{text}");
        assert_eq!(serde_json::from_str::<NetworkSpec>(&text).unwrap(), spec);
    }
}

//! A further pretrained network is a description and a line in the table. This tiny one shows that all else follows.

use ndarray::Array2;

use super::description::{ConvolutionalStages, Pretrained, Stages};
use super::frozen::FrozenNetwork;
use super::readout::Readout;
use super::tuning::Tuning;
use crate::layer::{Sign, Window};
use crate::ops::{ConvNormAct, INPUT, OpList, pretrained_names};
use crate::samples::photo::PixelScaling;
use crate::{
    Attribute, Batch, Head, Inline, Key, LayerInput, Map, Network, NetworkSpec, Objective,
    OnnxGraph, OnnxValue, Optimizer, Precision, Purpose, ResNet, Shard,
};

pub(super) const TINY: Pretrained = Pretrained {
    name: "tiny",
    title: "TinyNet",
    letter: 't',
    tuning: Tuning::FULL,
    weights: &[],
    compact: None,
    min_side: 8,
    max_side: 64,
    side_step: 4,
    scaling: PixelScaling { means: [0.5; 3], deviations: [0.25; 3] },
    is_quantized: false,

    readout: Readout::RootsOfMeans,
    stages: Stages::Convolutional(&ConvolutionalStages {
        channels: &[4, 8],
        slowdowns: &[2, 1],
        detector_stages: &[0..1, 1..2],
        stage,
    }),
    classifier: "classifier",
    unused: &[],
};

/// Halves the map without a ReLU, so that the second convolution reads signed values.
fn stage(ops: &mut OpList, _: usize, channels: usize) {
    let names = pretrained_names!("reduce", "stages.#.reduce", "stages.#.norm1");
    let reduce = ops.convolution(names, INPUT, channels, Window { side: 3, stride: 2 });
    let reduced = ops.push(ConvNormAct { has_relu: false, ..reduce });
    let names = pretrained_names!("mix", "stages.#.mix", "stages.#.norm2");
    let mix = ops.convolution(names, reduced, channels, Window { side: 1, stride: 1 });
    ops.push(ConvNormAct { shortcut: Some(reduced), ..mix });
}

const SIDE: usize = 12;
const STEPS: u64 = 20;
const PHOTOS: usize = 8;
const LAYERS: &str = "3x12x12,4t/2,8t";

fn spec(precision: Precision) -> NetworkSpec {
    let layers = LAYERS.parse::<crate::Architecture>().unwrap().with_products(precision);
    let usual = NetworkSpec::default_for(Objective::Softmax, Optimizer::Adam, layers, 2);
    NetworkSpec {
        head: Head::Mlp,
        batch_size: PHOTOS,
        steps: STEPS,
        lr: 0.01,
        head_lr: 0.01,
        ..usual
    }
}

fn photos() -> Array2<u8> {
    let mut stream = Key::new(1, Purpose::Data).stream();
    Array2::from_shape_simple_fn((PHOTOS, 3 * SIDE * SIDE), || (255.0 * stream.unit()) as u8)
}

fn pixels() -> Array2<f32> {
    photos().mapv(|pixel| f32::from(pixel) / 255.0)
}

fn tuned(precision: Precision) -> Network {
    let spec = spec(precision);
    let labels: Vec<u8> = (0..PHOTOS as u8).map(|photo| photo % 2).collect();
    let input = Batch::new(&spec, pixels(), crate::samples::widened(&labels), Vec::new());
    let mut network = Network::init(spec);
    for _ in 0..STEPS {
        network.learn(&LayerInput::from_batch(&input), &Inline);
    }
    network
}

fn frozen(network: &Network) -> FrozenNetwork {
    FrozenNetwork::new(TINY, &TINY.channels(), &network.to_published().unwrap()).unwrap()
}

#[test]
fn its_name_notation_and_cost_follow() {
    assert_eq!(Pretrained::named("tiny"), Some(TINY));
    let spec = spec(Precision::F32);
    assert_eq!(spec.check(), Ok(()));
    assert_eq!(spec.layers.to_string(), LAYERS);
    assert!(spec.layers.is_whole_pretrained());
    let macs: Vec<u64> = spec.shards().into_iter().map(|shard| spec.product_macs(shard)).collect();
    assert_eq!(macs, [6 * 6 * 4 * (9 * 3 + 4), 3 * 3 * 8 * (9 * 4 + 8)]);
    assert_eq!(TINY.detector_groups(), [0..4, 4..12]);
    let mixed = NetworkSpec { layers: "3x12x12,4t,8r".parse().unwrap(), ..spec };
    assert!(mixed.check().is_err());
}

#[test]
fn its_tensors_have_their_published_names() {
    let network = tuned(Precision::F32);
    let published = network.to_published().unwrap();
    let has_tensor = |name: &str| published.iter().any(|tensor| tensor.name == name);
    for name in ["stages.1.reduce.weight", "stages.2.norm2.running_var", "classifier.bias"] {
        assert!(has_tensor(name), "{name}");
    }
    assert_eq!(published.len(), TINY.tensor_names().len() + 2);
    assert_eq!(Pretrained::recognize(has_tensor), Some(TINY));
    let restarted = Network::from_published(network.spec().clone(), &published).unwrap();
    for (old, new) in network.tensors().into_iter().zip(restarted.tensors()) {
        assert_eq!(old == new, !old.name.contains("head"), "{}", old.name);
    }
    assert!(network.to_resnet().is_none() && ResNet::of(&frozen(&network)).is_none());
}

#[test]
fn its_frozen_features_give_the_answers_of_the_tuned_network() {
    let network = tuned(Precision::F32);
    let frozen = frozen(&network);
    let features = frozen.features(&[&photos().row(0).to_vec()], SIDE).concat();
    assert_eq!(features.len(), TINY.features());
    let scale = frozen.stage_scales()[1];
    let means = features[4..].iter().map(|feature| (f32::from(*feature) / scale).powi(2));
    let published = network.to_published().unwrap();
    let [.., weight, bias] = &published[..] else { panic!("no classifier") };
    let logits = network.answer(&pixels(), false, &Inline).softmax;
    for (class, logit) in logits.row(0).iter().enumerate() {
        let weights = &weight.data[8 * class..][..8];
        let sum: f32 = means.clone().zip(weights).map(|(mean, weight)| mean * weight).sum();
        // A feature is rounded to a byte, by at most half a step of its root.
        let errors = means
            .clone()
            .zip(weights)
            .map(|(mean, weight)| weight.abs() * ((mean.sqrt() + 0.5 / scale).powi(2) - mean));
        let error = (sum + bias.data[class] - logit).abs();
        assert!(error <= errors.sum::<f32>() + 1e-3, "{sum} {logit}");
    }
}

#[test]
fn signed_inner_values_keep_their_sign_in_8_bit_products() {
    let shard = Shard { layer: 1, index: 0 };
    let wiring = spec(Precision::I8).wiring(shard);
    let signs: Vec<Sign> = wiring.layer.iter().map(|wired| wired.input_sign).collect();
    assert_eq!(signs, [Sign::Unsigned, Sign::Signed]);
    let [floats, integers] = [Precision::F32, Precision::I8].map(|precision| {
        let spec = spec(precision);
        let input = Batch::new(&spec, pixels(), vec![0; PHOTOS], Vec::new());
        Network::init(spec)
            .layer_outputs(0, 0, &LayerInput::from_batch(&input), &Inline)
            .remove(0)
            .states
    });
    let largest_error = (&floats - &integers).fold(0.0, |most: f32, error| most.max(error.abs()));
    assert!(largest_error > 0.0 && largest_error < 0.25, "{largest_error}");
}

/// Records each node with its inputs.
#[derive(Default)]
struct Nodes(Vec<String>);

impl OnnxGraph for Nodes {
    fn op_with(
        &mut self,
        kind: &str,
        inputs: &[&OnnxValue],
        _: impl IntoIterator<Item = (&'static str, Attribute)>,
    ) -> OnnxValue {
        let inputs: Vec<&str> = inputs.iter().map(|input| input.as_str()).collect();
        self.0.push(format!("{kind} {}", inputs.join(" ")));
        format!("%{}", self.0.len())
    }

    fn floats(&mut self, shape: &[usize], _: &[f32]) -> OnnxValue {
        format!("{shape:?}")
    }

    fn signed_bytes(&mut self, shape: &[usize], _: Vec<u8>) -> OnnxValue {
        format!("{shape:?}")
    }

    fn ints(&mut self, values: &[i64]) -> OnnxValue {
        format!("{values:?}")
    }
}

#[test]
fn its_onnx_graph_follows() {
    let mut nodes = Nodes::default();
    let frozen = frozen(&tuned(Precision::F32));
    let outputs = frozen.write_onnx(&mut nodes, Map::photo(SIDE), &[], &"pixels".to_owned());
    let expected = [
        "Sub pixels [1, 3, 1, 1]",
        "Div %1 [1, 3, 1, 1]",
        "Conv %2 [4, 3, 3, 3] [4]",
        "Conv %3 [4, 4, 1, 1] [4]",
        "Add %4 %3",
        "Relu %5",
        "Conv %6 [8, 4, 3, 3] [8]",
        "Conv %7 [8, 8, 1, 1] [8]",
        "Add %8 %7",
        "Relu %9",
    ];
    assert_eq!(nodes.0, expected);
    assert_eq!(outputs, ["%6", "%10"]);
}

#[test]
fn its_features_in_integers_are_near_those_in_floats() {
    const QUANTIZED: Pretrained = Pretrained { is_quantized: true, ..TINY };
    let network = tuned(Precision::F32);
    let quantized =
        FrozenNetwork::new(QUANTIZED, &TINY.channels(), &network.to_published().unwrap());
    let photos = photos();
    let photos: Vec<&[u8]> = photos.as_slice().unwrap().chunks(photos.ncols()).collect();
    let [floats, integers] = [frozen(&network), quantized.unwrap()]
        .map(|network| network.features(&photos, SIDE).concat());
    let largest_error = floats.iter().zip(integers).map(|(a, b)| a.abs_diff(b)).max().unwrap();
    assert!((1..=3).contains(&largest_error), "{largest_error}");
}

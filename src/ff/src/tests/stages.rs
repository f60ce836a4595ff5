//! Stages of a ResNet: their gradients, one step against PyTorch, and their form as an ordinary ResNet.

use ndarray::Array2;

use super::{
    assert_gradients_are_slopes, assert_independent_of_threads, assert_shards_match_network,
    images, tiny_for, trained,
};
use crate::{
    Batch, Encoding, Head, Inline, LayerInput, Network, NetworkSpec, Norm, Objective, Optimizer,
    ResNet, SpecError, Tensor,
};

fn spec(layers: &str, optimizer: Optimizer) -> NetworkSpec {
    let spec = tiny_for(Objective::Softmax, optimizer, Encoding::U8, 1);
    NetworkSpec { layers: layers.parse().unwrap(), norm: Norm::Batch, head: Head::Mlp, ..spec }
}

#[test]
fn the_gradient_crosses_blocks_and_shortcuts() {
    let spec = NetworkSpec { head: Head::Linear, ..spec("3x14x11,4r,6r", Optimizer::Sgd) };
    assert_gradients_are_slopes(&spec, 0);
    assert_gradients_are_slopes(&spec, 1);
}

/// The numbers of `noise` in `tests/lab/torch_step.py`: -1 to 1.
fn noise(name: &str, count: usize) -> Vec<f32> {
    let seed = name.bytes().fold(0_u64, |seed, byte| (31 * seed + u64::from(byte)) % 65_521);
    let next = |state: &u64| Some((state * 1_103_515_245 + 12_345) % (1 << 31));
    let states = std::iter::successors(Some(seed), next).skip(1).take(count);
    states.map(|state| (state >> 15) as f32 / 32_768.0 - 1.0).collect()
}

/// `torch_step.txt` has the change of each tensor: its length, and its part along a random direction.
#[test]
fn a_step_equals_that_of_pytorch() {
    let spec = NetworkSpec {
        lr: 10.0,
        head_lr: 10.0,
        label_smoothing: 0.1,
        batch_size: 8,
        encoding: Encoding::F32,
        ..spec("3x26x22,4r/2,6r", Optimizer::Sgd)
    };
    let mut before = Network::init(spec.clone()).tensors();
    for Tensor { name, data, .. } in &mut before {
        let centre = f32::from(u8::from(name.ends_with("gain") || name.ends_with("var")));
        *data = noise(name, data.len()).iter().map(|x| centre + 0.3 * x).collect();
    }
    let mut network = Network::from_tensors(spec.clone(), &before).unwrap();
    let pixels =
        Array2::from_shape_vec((8, 3 * 26 * 22), noise("pixels", 8 * 3 * 26 * 22)).unwrap();
    let labels = (0..8).map(|sample| sample % 4).collect();
    network.learn(
        &LayerInput::from_batch(&Batch::new(&spec, pixels * 0.5 + 0.5, labels, Vec::new())),
        &Inline,
    );

    let lines =
        include_str!("torch_step.txt").lines().map(|line| line.split(' ').collect::<Vec<_>>());
    let expected: Vec<Vec<&str>> = lines.collect();
    assert_eq!(expected.len(), before.len());
    for (before, after) in before.iter().zip(network.tensors()) {
        let line = expected.iter().find(|line| line[0] == after.name).unwrap();
        let [length, along] = [1, 2].map(|at| line[at].parse::<f32>().unwrap());
        let change: Vec<f32> = after.data.iter().zip(&before.data).map(|(a, b)| a - b).collect();
        let dot = |other: &[f32]| change.iter().zip(other).map(|(a, b)| a * b).sum::<f32>();
        let found = [dot(&change).sqrt(), dot(&noise("direction", change.len()))];
        let is_near = |found: f32, expected: f32| (found - expected).abs() < 1e-3 * length + 1e-6;
        assert!(is_near(found[0], length) && is_near(found[1], along), "{line:?} {found:?}");
    }
}

#[test]
fn threads_and_machines_change_no_bit() {
    let spec = NetworkSpec { steps: 3, dropout: 0.1, ..spec("3x21x18,18r/3,70r", Optimizer::Adam) };
    assert_independent_of_threads(&spec);
    assert_shards_match_network(&spec);
}

#[test]
fn the_ordinary_resnet_has_the_same_answers_and_starts_a_new_run() {
    let spec = spec("3x20x20,4r,6r", Optimizer::Adam);
    let network = trained(&NetworkSpec { lr: 0.01, head_lr: 0.01, ..spec.clone() }, &Inline);
    let usual = network.to_resnet().unwrap();
    let find = |name: &str| &usual.iter().find(|tensor| tensor.name == name).unwrap().data;
    let photo: Vec<u8> = images(&spec, 99).0.row(0).iter().map(|x| (255.0 * x) as u8).collect();
    let resnet = ResNet::with_stages(&usual, &[4, 6]).unwrap();
    let features = resnet.stage_features(&[&photo, &[7; 1200]], 20);
    assert_eq!(features[0], resnet.stage_features(&[&photo], 20)[0]);
    let pixels = Array2::from_shape_fn((1, photo.len()), |(_, at)| f32::from(photo[at]) / 255.0);
    for (class, logit) in network.answer(&pixels, false, &Inline).softmax.iter().enumerate() {
        let means = features[0][4..]
            .iter()
            .map(|feature| (f32::from(*feature) / resnet.stage_scales()[1]).powi(2));
        let sum: f32 = means.zip(&find("fc.weight")[6 * class..]).map(|(x, w)| x * w).sum();
        // Features are rounded to bytes.
        assert!((sum + find("fc.bias")[class] - logit).abs() < 0.05, "{sum} {logit}");
    }
    let again = Network::from_resnet(spec.clone(), &usual).unwrap();
    for (old, new) in network.tensors().into_iter().zip(again.tensors()) {
        assert_eq!(old == new, !old.name.contains("head"), "{}", old.name);
    }
    assert!(Network::from_resnet(spec, &usual[1..]).is_err());
}

#[test]
fn impossible_stages_are_refused() {
    let blamed = |spec: NetworkSpec| match spec.check() {
        Err(SpecError::Alone(setting, _)) => setting,
        other => panic!("{other:?}"),
    };
    let good = spec("3x2x2,4r,4r,4r", Optimizer::Adam);
    assert_eq!(good.check(), Ok(()), "maps may shrink to one position");
    for layers in ["3x9x9,4r,5", "3x9x9,4c3,4r", "1x9x9,4r"] {
        assert_eq!(blamed(spec(layers, Optimizer::Adam)), "layers");
    }
    assert_eq!(blamed(NetworkSpec { shards_per_layer: 2, ..good.clone() }), "shards");
    assert_eq!(blamed(NetworkSpec { whiten: true, ..good }), "whiten");
    assert_eq!(spec("3x999x999,60000r", Optimizer::Adam).check(), Err(SpecError::Map));
    assert_eq!(spec("3x9x9,0r", Optimizer::Adam).check(), Err(SpecError::Width(0)));
}

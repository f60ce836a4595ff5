//! Narrow groups with adapters: their gradients, their bytes, and the ordinary network that they fold into.

use std::collections::BTreeMap;

use ndarray::Array2;

use super::tests::{made_up, tensors};
use crate::backbone::encoder::dinov2::{DINOV2, DINOV2_GROUPS};
use crate::backbone::frozen_op::{FrozenOp, run_stage};
use crate::numerics::matrix::{flat, flat_mut, matrix};
use crate::numerics::reductions::dot;
use crate::ops::Pooling;
use crate::samples::widened;
use crate::tests::Scoped;
use crate::{
    Activations, Answers, Architecture, Batch, Buffers, Change, Delta, Encoding, Fidelity,
    FrozenNetwork, Inline, LayerInput, Mean, Network, NetworkSpec, Objective, Optimizer, Precision,
    Rounding, Shard, ShardState, Workers, decode, encode,
};

const PHOTOS: usize = 12;
const TUNED: Shard = Shard { layer: 1, index: 0 };

fn spec() -> NetworkSpec {
    let layers = "3x42x42,128d,128d".parse::<Architecture>().unwrap().with_products(Precision::I8);
    layers
        .attach(FrozenNetwork::new(DINOV2_GROUPS, &layers.channels(), &tensors()).unwrap().into());
    let usual = NetworkSpec::default_for(Objective::Softmax, Optimizer::Adam, layers, 3);
    let spec = NetworkSpec {
        encoding: Encoding::F32,
        batch_size: PHOTOS,
        steps: 10,
        steps_per_epoch: 2,
        lr: 0.01,
        ..usual
    };
    assert_eq!(spec.check(), Ok(()));
    spec
}

fn labels() -> Vec<u8> {
    (0..PHOTOS as u8).map(|photo| photo % 3).collect()
}

fn made_up_rows(name: &str, width: usize) -> Array2<f32> {
    Array2::from_shape_vec((PHOTOS, width), made_up(name, PHOTOS * width).collect()).unwrap()
}

fn photos() -> Array2<f32> {
    made_up_rows("photos", 3 * 42 * 42) / 2.0 + 0.5
}

fn made_up_state(spec: &NetworkSpec) -> ShardState {
    let mut state = ShardState::init(spec, TUNED);
    for (parameter, declared) in state.iter_mut().zip(spec.parameters(TUNED)) {
        parameter
            .value
            .iter_mut()
            .zip(made_up(declared.name, declared.size()))
            .for_each(|(to, x)| *to = 0.1 * x);
    }
    state
}

/// The loss, and its gradient for each parameter. Adam's first moment is a tenth of it after one step.
fn loss_and_gradients(spec: &NetworkSpec, mut state: ShardState) -> (f32, Vec<Vec<f32>>) {
    let input = Activations {
        states: made_up_rows("tokens", spec.input_width(TUNED)),
        logits: Array2::zeros((PHOTOS, spec.output_logits())),
    };
    let (_, report) = state.learn(
        spec,
        TUNED,
        &LayerInput::from_outputs(&input, &widened(&labels())),
        &mut Buffers::default(),
        &Inline,
    );
    (
        report.loss,
        state.iter().map(|parameter| parameter.first.iter().map(|x| -10.0 * x).collect()).collect(),
    )
}

fn relative_error(found: &[f32], expected: &[f32]) -> f32 {
    assert_eq!(found.len(), expected.len());
    let squares: f32 = found.iter().zip(expected).map(|(a, b)| (a - b).powi(2)).sum();
    (squares / dot(expected, expected)).sqrt()
}

#[test]
fn the_gradients_of_a_step_are_those_of_pytorch() {
    let mut expected: BTreeMap<String, Vec<f32>> =
        serde_json::from_str(include_str!("gradients.json")).unwrap();
    let spec = spec();
    let (_, gradients) = loss_and_gradients(&spec, made_up_state(&spec));
    for (declared, gradient) in
        spec.parameters(TUNED).zip(gradients).filter(|(_, gradient)| !gradient.is_empty())
    {
        let sampled: Vec<f32> = gradient.iter().copied().step_by(gradient.len() / 16 + 1).collect();
        let error = relative_error(&sampled, &expected.remove(declared.name).unwrap());
        // PyTorch rounds neither weights nor activations.
        assert!(error < 0.12, "{}: {error}", declared.name);
    }
    assert!(expected.is_empty());
}

#[test]
fn the_gradients_are_those_of_finite_differences() {
    const CHANGE_OF_LOSS: f32 = 0.01;
    let fast = spec();
    let spec = NetworkSpec { layers: fast.layers.without_products(), ..fast };
    let (_, gradients) = loss_and_gradients(&spec, made_up_state(&spec));
    for (at, gradient) in gradients.iter().enumerate().filter(|(_, gradient)| !gradient.is_empty())
    {
        let [higher, lower] = [CHANGE_OF_LOSS, -CHANGE_OF_LOSS].map(|change| {
            let mut state = made_up_state(&spec);
            let length = change / dot(gradient, gradient);
            flat_mut(&mut state.parameter_mut(at).value)
                .iter_mut()
                .zip(gradient)
                .for_each(|(x, slope)| *x += length * slope);
            loss_and_gradients(&spec, state).0
        });
        let ratio = (higher - lower) / (2.0 * CHANGE_OF_LOSS);
        assert!((ratio - 1.0).abs() < 0.03, "parameter {at}: {ratio}");
    }
}

fn trained(spec: &NetworkSpec, steps: u64, workers: &dyn Workers) -> Network {
    let mut network = Network::init(spec.clone());
    let input = Batch::new(spec, photos(), widened(&labels()), Vec::new());
    (0..steps).for_each(|_| drop(network.learn(&LayerInput::from_batch(&input), workers)));
    network
}

#[test]
fn tuning_learns_and_its_bytes_are_pinned_on_any_threads() {
    let spec = spec();
    let network = trained(&spec, spec.steps, &Inline);
    for threads in [3, 16] {
        assert!(network == trained(&spec, spec.steps, &Scoped(threads)));
    }
    assert_eq!(Answers::labels(&network.answer(&photos(), false, &Inline).softmax), labels());
    if Rounding::measured().is_usual() {
        assert_eq!(&network.model_hash().to_hex()[..16], "65950b966448c9ad");
    }
}

#[test]
fn stateless_steps_learn_and_their_bytes_are_pinned_on_any_threads() {
    let spec = NetworkSpec { optimizer: Optimizer::Muon, ..spec() };
    let network = trained(&spec, spec.steps, &Inline);
    assert!(network == trained(&spec, spec.steps, &Scoped(3)));
    let input = Batch::new(&spec, photos(), widened(&labels()), Vec::new());
    let loss = network.clone().learn(&LayerInput::from_batch(&input), &Inline).0[1].loss;
    assert!(loss < 0.9, "chance is 1.1: {loss}");
    if Rounding::measured().is_usual() {
        assert_eq!(&network.model_hash().to_hex()[..16], "6097145cc2d5cd4f");
    }
}

#[test]
fn the_joint_head_takes_no_outer_step() {
    let spec = NetworkSpec { optimizer: Optimizer::Muon, branches: 8, ..spec() };
    let top = spec.top_shard();
    let joint = spec.wiring(top).joint.unwrap();
    let start = ShardState::init(&spec, top);
    let mut end = start.clone();
    end.parameter_mut(joint.weights).value += 0.25;
    let after = Change::between(&spec, top, &start, end).applied(&spec, &start, 0..8, 8);
    assert!(after.parameter(joint.weights).value.iter().all(|x| *x == 0.25));
}

#[test]
fn a_stateless_change_has_no_moments_and_eight_branches_double_it() {
    let start = ShardState::init(&spec(), TUNED);
    let mut end = start.clone();
    end.head.value += 0.25;
    for delta in [Delta::F32, Delta::U4] {
        let spec = NetworkSpec { optimizer: Optimizer::Muon, branches: 8, delta, ..spec() };
        let after =
            Change::between(&spec, TUNED, &start, end.clone()).applied(&spec, &start, 0..8, 8);
        assert!(after.head.value.iter().all(|x| *x == 0.5));
        assert!(after.iter().all(|parameter| parameter.first.is_empty()));
        assert!(spec.parameters(TUNED).all(|declared| spec.change_moments(&declared).is_empty()));
    }
}

#[test]
fn the_published_tensors_give_the_same_answers_without_adapters() {
    let spec = spec();
    let mut network = trained(&spec, spec.steps, &Inline);
    network.calibrate(0.5);
    let tensors = network.to_published().unwrap();
    let mut below = Batch::new(&spec, photos(), widened(&labels()), Vec::new()).pixels;
    let mut features = Array2::zeros((PHOTOS, 0));
    for ops in [0, 1].map(|layer| spec.ops(layer)) {
        let weights: Vec<_> =
            ops.iter().map(|op| FrozenOp::load(op, 0, &tensors, true).unwrap()).collect();
        below = run_stage(&ops, &weights, below, Fidelity::Precise, &mut Buffers::default());
        let mut pooled = Array2::zeros((PHOTOS, 256));
        Pooling::ClassTokenAndMean.run(spec.output(TUNED), flat(&below), flat_mut(&mut pooled));
        features.append(ndarray::Axis(1), pooled.view()).unwrap();
    }
    let [.., weight, bias] = &tensors[..] else { panic!("no classifier") };
    let logits = features.dot(&matrix(&weight.data, 512).t()) + matrix(&bias.data, 3);
    let error = relative_error(
        &Vec::from_iter(logits),
        flat(&network.answer(&photos(), false, &Inline).softmax),
    );
    assert!(error < 0.02, "{error}");
    assert!(FrozenNetwork::new(DINOV2, &[128; 2], &tensors).is_ok());
}

#[test]
fn the_validation_changes_no_weight_and_its_answers_survive_a_merge() {
    let mut spec = spec();
    spec.layers.set_validation_steps(2);
    let [before, halfway, after] = [8, 9, 10].map(|steps| trained(&spec, steps, &Inline));
    assert_eq!(before.model_hash(), after.model_hash());
    let [before, halfway, after] =
        [before, halfway, after].map(|network| network.into_shards().remove(1));
    assert_eq!(spec.validation_logits(&halfway.statistics), None);
    let logits = spec.validation_logits(&after.statistics).unwrap();
    assert_eq!(Answers::labels(&logits), labels().repeat(2));
    let mut mean = Mean::of(Change::between(&spec, TUNED, &before, before.clone()));
    mean.add(&Change::between(&spec, TUNED, &before, after));
    assert_eq!(spec.validation_logits(&mean.finish(&spec).statistics), Some(logits));
}

#[test]
fn signed_outputs_travel_and_missing_weights_are_a_fault() {
    let first = Shard { layer: 0, index: 0 };
    let step = |spec: &NetworkSpec| {
        let input = Batch::new(spec, photos(), widened(&labels()), Vec::new());
        ShardState::init(spec, first).learn(
            spec,
            first,
            &LayerInput::from_batch(&input),
            &mut Buffers::default(),
            &Inline,
        )
    };
    let spec = spec();
    let (outputs, _) = step(&spec);
    assert!(decode(&encode(&outputs, &spec, first), &spec, first) == Ok(outputs));
    let without = NetworkSpec { layers: spec.layers.bare(), ..spec };
    let (outputs, report) = step(&without);
    assert!(
        report.fault.is_some()
            && decode(&encode(&outputs, &without, first), &without, first).is_err()
    );
}

//! Losses against finite differences, calibration on samples of a known law, and metrics against scikit-learn's.

use ndarray::{Array2, array};

use super::*;
use crate::{
    Batch, Buffers, Inline, Key, LayerInput, NetworkSpec, Norm, Objective, Optimizer, Purpose,
    Shard, ShardState,
};

/// `law` turns a normal number into a value.
fn drawn(seed: u64, shape: (usize, usize), law: impl Fn(f64) -> f64) -> Array2<f64> {
    let mut stream = Key::new(seed, Purpose::Data).stream();
    Array2::from_shape_simple_fn(shape, || law(stream.normal().into()))
}

fn number(values: &Array2<f64>) -> Target {
    Target::Number(NumberScale::fit(values))
}

/// Labels, a symmetric number and a skewed one, each with the right outputs of its samples.
fn targets(seed: u64) -> [(Target, Array2<f32>); 3] {
    let labels = drawn(seed, (400, 3), |x| f64::from(x > 0.5));
    let plain = drawn(seed, (400, 1), |x| 50.0 + 7.0 * x);
    let skewed = drawn(seed, (400, 1), |x| 1e5 * libm::exp(x));
    let all = [
        (Target::Labels(LabelSet::fit(&labels)), labels),
        (number(&plain), plain),
        (number(&skewed), skewed),
    ];
    assert_eq!(all[1].0.as_number().unwrap().origin().round(), all[1].1.mean().unwrap().round());
    assert_eq!(all[2].0.as_number().unwrap().origin(), 0.0);
    all.map(|(target, values)| {
        let outputs = target.encode(&values);
        (target, outputs)
    })
}

fn spec(target: &Target, outputs: usize) -> NetworkSpec {
    // In a narrow layer, a sample may have one active unit, at which normalisation jumps.
    let mut spec = NetworkSpec::default_for(Objective::Softmax, Optimizer::Sgd, [6, 32], outputs);
    spec.layers.set_target(target.clone());
    assert_eq!(spec.check(), Ok(()));
    spec
}

#[test]
fn each_loss_has_the_derivatives_of_its_value() {
    for (target, outputs) in targets(1) {
        let target = target.elementwise().unwrap();
        for (logit, truth) in drawn(2, outputs.dim(), |x| 3.0 * x).iter().zip(&outputs) {
            let at = |step: f64| target.loss(logit + step, f64::from(*truth));
            let Loss { value, gradient, .. } = at(0.0);
            let slope = (at(1e-6).value - at(-1e-6).value) / 2e-6;
            assert!(
                value > -1e-9 && (slope + gradient).abs() < 1e-5 * (1.0 + slope.abs()),
                "{slope} {gradient}"
            );
        }
        assert!([-1e30, 1e30].iter().all(|logit| target.loss(*logit, 1.0).gradient.is_finite()));
    }
}

#[test]
fn a_step_follows_the_gradient_of_the_reported_loss() {
    for (norm, (target, outputs)) in
        [Norm::Rms, Norm::Batch].into_iter().flat_map(|norm| targets(3).map(|case| (norm, case)))
    {
        let spec = NetworkSpec {
            norm,
            weight_decay: 0.0,
            head_weight_decay: 0.0,
            ..spec(&target, outputs.ncols())
        };
        let shard = Shard { layer: 0, index: 0 };
        let pixels = drawn(4, (outputs.nrows(), 6), |x| x).mapv(|x| x as f32);
        let batch =
            Batch::new(&spec, pixels, vec![0; outputs.nrows()], Vec::new()).with_outputs(outputs);
        let step = |mut state: ShardState| {
            let input = LayerInput::from_batch(&batch);
            let (_, report) = state.learn(&spec, shard, &input, &mut Buffers::default(), &Inline);
            (state, f64::from(report.loss))
        };
        let mut before = ShardState::init(&spec, shard);
        before.head.value = drawn(5, before.head.value.dim(), |x| 0.2 * x).mapv(|x| x as f32);
        let (after, _) = step(before.clone());
        for part in [0, before.iter().count() - 1] {
            let change = &after.parameter(part).value - &before.parameter(part).value;
            let slopes = Array2::from_shape_fn(change.dim(), |at| {
                let [more, less] = [1e-2, -1e-2].map(|shift| {
                    let mut state = before.clone();
                    state.parameter_mut(part).value[at] += shift;
                    step(state).1
                });
                less - more
            });
            let change = change.mapv(f64::from);
            let cosine = (&change * &slopes).sum()
                / ((&change * &change).sum() * (&slopes * &slopes).sum()).sqrt();
            assert!(cosine > 0.999, "{target:?} {norm:?} {part}: {cosine}");
        }
    }
}

#[test]
fn intervals_cover_nine_in_ten_small_and_large_numbers() {
    for seed in 0..5 {
        let samples = |seed: u64| {
            let signal = drawn(seed, (3000, 1), |x| x);
            let values = (&signal + &drawn(seed + 100, (3000, 1), |x| 0.3 * x)).mapv(libm::exp);
            // The logits are twice as sure as they should be.
            (signal.mapv(|x| 2.0 * x as f32), values)
        };
        let (logits, values) = samples(seed);
        let target = number(&values);
        let held_out = Validation::new(&spec(&target, 1), &logits, target.encode(&values));
        let (target, _) = target.calibrated(&held_out).unwrap();
        let (logits, values) = samples(seed + 10);
        for is_large in [false, true] {
            let half =
                Vec::from_iter((0..3000).filter(|row| (logits[[*row, 0]] > 0.0) == is_large));
            let outputs = target.outputs(logits.select(Axis(0), &half));
            let found = target.metrics(&outputs, &values.select(Axis(0), &half)).unwrap().metrics;
            assert!(
                (0.85..0.95).contains(&found[&Metric::Coverage]) && found[&Metric::R2] > 0.5,
                "{found:?}"
            );
        }
    }
}

#[test]
fn a_typo_does_not_change_the_scale_much() {
    let mut values = drawn(1, (300, 1), |x| 50.0 + 7.0 * x);
    let clean = NumberScale::fit(&values);
    values[[7, 0]] = 1e300;
    let scale = NumberScale::fit(&values);
    assert!(
        scale.is_sound() && scale.unit() < 1.5 * clean.unit() && scale.origin() > 45.0,
        "{scale:?}"
    );
    for odd in [array![[3.0]], array![[1e-310], [0.0]], array![[-1e308], [1e308]]] {
        let scale = NumberScale::fit(&odd);
        assert!(scale.is_sound() && scale.estimate(0.3).value.is_finite(), "{scale:?}");
    }
}

fn assert_near(found: &MetricValues, expected: &[f64]) {
    assert_eq!(found.len(), expected.len());
    assert!(
        found.values().zip(expected).all(|(one, other)| (one - other).abs() < 1e-5),
        "{found:?}"
    );
}

#[test]
fn metrics_are_those_of_scikit_learn() {
    let values = array![[3.0], [-0.5], [2.0], [7.0]];
    let target = number(&array![[-10.0], [10.0]]);
    let found =
        target.metrics(&target.encode(&array![[2.5], [0.0], [2.0], [8.0]]), &values).unwrap();
    assert_near(&found.metrics, &[0.948_608, 0.5, 0.612_372]);
    assert_near(&found.baseline, &[-1.132_762, 3.125, 3.944_933]);

    let values = array![[0.0, 1.0, 0.0], [0.0, 1.0, 0.0], [1.0, 0.0, 0.0], [1.0, 1.0, 0.0]];
    let outputs = array![[0.1, 0.9, 0.0], [0.4, 0.6, 0.0], [0.35, 0.6, 0.7], [0.8, 0.2, 0.0]];
    let found = Target::Labels(LabelSet::fit(&values)).metrics(&outputs, &values).unwrap();
    assert_near(&found.metrics, &[0.6, 0.444_444, 0.546_296]);
    assert_near(&found.baseline, &[0.769_231, 0.507_937, 0.416_667]);
}

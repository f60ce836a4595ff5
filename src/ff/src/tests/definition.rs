//! One step against the definition, written out in double precision without any sharing.

use ndarray::{Array2, Axis, concatenate};

use super::{batch, mask, tiny, with_hybrid_negatives};
use crate::numerics::matrix::rows;
use crate::samples::hybrids::with_hybrids;
use crate::{
    Activations, Batch, Buffers, Contrast, Encoding, Goodness, GoodnessLoss, Inline,
    LabelEmbedding, LayerInput, NetworkSpec, Optimizer, Shard, ShardState, StepReport,
};

const BATCH: usize = 16;

/// Shards of a layer, dropout, and where the labels are. Without labels, the negatives are hybrids.
const CASES: [(usize, f32, LabelEmbedding); 4] = [
    (2, 0.25, LabelEmbedding::None),
    (1, 0.0, LabelEmbedding::Overlay),
    (2, 0.0, LabelEmbedding::Append),
    (2, 0.25, LabelEmbedding::Overlay),
];

/// Each goodness with each loss, at its default and at another setting.
fn contrasts() -> Vec<Contrast> {
    let mut all = Vec::new();
    for goodness in [Goodness::Squares, Goodness::Activities] {
        let hinton = Contrast { goodness, ..Contrast::default() };
        let symba = Contrast { loss: GoodnessLoss::Symba, ..hinton };
        all.extend([
            hinton,
            Contrast { threshold: 0.4, ..hinton },
            symba,
            Contrast { scale: 9.0, ..symba },
        ]);
    }
    all
}

fn all_steps() -> impl Iterator<Item = (usize, Step)> {
    let cases = contrasts().into_iter().flat_map(|contrast| CASES.map(|case| (case, contrast)));
    cases.flat_map(|(case, contrast)| steps(case, contrast).into_iter().enumerate())
}

/// The inputs of the three passes of the first layer, label by label.
fn overlay(spec: &NetworkSpec, input: &Batch) -> Array2<f64> {
    let slot = |pass: usize, image: usize, k: usize| match pass {
        0 => f64::from(u8::from(usize::from(input.labels[image]) == k)),
        1 => f64::from(u8::from(usize::from(input.negatives[image]) == k)),
        _ => 1.0 / spec.classes as f64,
    };
    let strength = f64::from(spec.label_strength);
    let value = |(row, k): (usize, usize)| match k < spec.classes {
        true => strength * slot(row / BATCH, row % BATCH, k),
        false => f64::from(input.pixels[[row % BATCH, k]]),
    };
    normalized(&Array2::from_shape_fn((3 * BATCH, input.pixels.ncols()), value))
}

fn normalized(x: &Array2<f64>) -> Array2<f64> {
    let squares = (x * x).sum_axis(Axis(1)) / x.ncols() as f64;
    x / &squares.sqrt().insert_axis(Axis(1))
}

/// The inputs of a step: the input of the shard, and the factors of dropout.
struct RunConfig {
    inputs: Array2<f64>,
    mask: Array2<f64>,
    contrast: Contrast,
}

impl RunConfig {
    fn goodness(&self, h: &Array2<f64>) -> Vec<f64> {
        let power = if self.contrast.goodness == Goodness::Squares { 2 } else { 1 };
        h.powi(power).sum_axis(Axis(1)).to_vec()
    }

    fn normalized(&self, h: &Array2<f64>) -> Array2<f64> {
        match self.contrast.goodness {
            Goodness::Squares => normalized(h),
            Goodness::Activities => h / &h.mean_axis(Axis(1)).unwrap().insert_axis(Axis(1)),
        }
    }
}

/// Outputs before normalisation.
fn outputs(state: &ShardState, given: &RunConfig) -> Array2<f64> {
    let z = given.inputs.dot(&state.weights.value.mapv(f64::from));
    let z = z + state.bias.value.mapv(f64::from);
    z.mapv(|z| z.max(0.0)) * &given.mask
}

/// Sum over the mini-batch of ln p(positive) + ln (1 - p(negative)). With SymBa, both are ln p(the pair's order).
fn likelihood(state: &ShardState, given: &RunConfig) -> f64 {
    let h = outputs(state, given);
    let width = h.ncols() as f64;
    let goodness = given.goodness(&h);
    let threshold = f64::from(given.contrast.threshold) * width;
    let alpha = f64::from(given.contrast.scale);
    let pair = |(positive, negative): (&f64, &f64)| match given.contrast.loss {
        GoodnessLoss::Hinton => {
            -(threshold - positive).exp().ln_1p() - (negative - threshold).exp().ln_1p()
        }
        GoodnessLoss::Symba => -2.0 * (-alpha * (positive - negative) / width).exp().ln_1p(),
    };
    goodness[..BATCH].iter().zip(&goodness[BATCH..]).map(pair).sum()
}

/// Sum over the mini-batch of the log-likelihood of the labels.
fn head_likelihood(state: &ShardState, given: &RunConfig, below: &Array2<f32>, y: &[u8]) -> f64 {
    let states = given.normalized(&outputs(state, given));
    let first = if states.nrows() == 3 * BATCH { 2 * BATCH } else { 0 };
    let neutral = states.select(Axis(0), &(first..first + BATCH).collect::<Vec<_>>());
    let logits = neutral.dot(&state.head.value.mapv(f64::from)) + below.mapv(f64::from);
    let case = |(row, y): (usize, &u8)| {
        let total: f64 = logits.row(row).iter().map(|x| x.exp()).sum();
        logits[[row, usize::from(*y)]] - total.ln()
    };
    y.iter().enumerate().map(case).sum()
}

/// The gradient a step took, from the smoothed gradient it left behind at step 0.
fn gradient(first: &[f32], at: usize) -> f64 {
    f64::from(first[at]) * 10.0 * BATCH as f64
}

fn close(found: f64, expected: f64) {
    assert!((found - expected).abs() < 2e-3 * expected.abs().max(0.5), "{found} {expected}");
}

/// The slope of `f` where a value of a tensor moves.
fn slope(
    tensor: fn(&mut ShardState) -> &mut Array2<f32>,
    at: usize,
    state: &ShardState,
    f: &dyn Fn(&ShardState) -> f64,
) -> f64 {
    let mut more = state.clone();
    let mut less = state.clone();
    // The sum of activities has a kink where a unit turns on, which a wider step would straddle.
    let step = 1e-6;
    let values = [&mut more, &mut less].map(|s| &mut tensor(s).as_slice_mut().unwrap()[at]);
    let [up, down] = values;
    (*up, *down) = (*up + step, *down - step);
    let moved = f64::from(*up) - f64::from(*down);
    (f(&more) - f(&less)) / moved
}

struct Step {
    before: ShardState,
    after: ShardState,
    given: RunConfig,
    below: Array2<f32>,
    labels: Vec<u8>,
    out: Activations,
    report: StepReport,
}

/// A new shard whose bias and head are not zero.
fn awake(spec: &NetworkSpec, shard: Shard) -> ShardState {
    let mut state = ShardState::init(spec, shard);
    state.bias.value.fill(0.05);
    let value = |(unit, class): (usize, usize)| ((unit * 7 + class * 3) % 5) as f32 / 9.0;
    state.head.value = Array2::from_shape_fn(state.head.value.dim(), value);
    state
}

/// A step of the first and one of the second layer, of every shard, with a head that is not zero.
fn steps(
    (shards, dropout, label_embedding): (usize, f32, LabelEmbedding),
    contrast: Contrast,
) -> Vec<Step> {
    let mut spec = NetworkSpec {
        peer_normalization: 0.0,
        label_strength: 1.5,
        dropout,
        label_embedding,
        ..tiny(Optimizer::Sgd, Encoding::F32, shards)
    };
    spec.layers = spec.layers.with_contrast(contrast);
    if label_embedding == LabelEmbedding::None {
        spec = with_hybrid_negatives(spec, [4, 5]);
    }
    let input = batch(&spec, 0);
    let nothing = Array2::zeros((BATCH, spec.classes));
    let mut buffers = Buffers::default();
    let mut below = None::<Activations>;
    let mut steps = Vec::new();
    for layer in 0..2 {
        let mut outs = Vec::new();
        for index in 0..shards {
            let shard = Shard { layer, index };
            let mut after = awake(&spec, shard);
            let before = after.clone();
            let (out, report) = match &below {
                None => after.learn(
                    &spec,
                    shard,
                    &LayerInput::from_batch(&input),
                    &mut buffers,
                    &Inline,
                ),
                Some(below) => after.learn(
                    &spec,
                    shard,
                    &LayerInput::from_outputs(below, &input.labels),
                    &mut buffers,
                    &Inline,
                ),
            };
            let inputs = match &below {
                None if spec.embeds_labels() => overlay(&spec, &input),
                None => normalized(&with_hybrids(&spec, 0, &input.pixels).mapv(f64::from)),
                Some(below) => below.states.mapv(f64::from),
            };
            outs.push(out.clone());
            let below = below.as_ref().map_or_else(|| nothing.clone(), |b| b.logits.clone());
            steps.push(Step {
                before,
                after,
                given: RunConfig { inputs, mask: mask(&spec, shard), contrast },
                below,
                labels: input.labels.iter().map(|label| *label as u8).collect(),
                out,
                report,
            });
        }
        let mut whole = crate::concat(&outs);
        whole.logits +=
            &Array2::from_shape_fn(whole.logits.dim(), |(i, k)| ((i + k) % 3) as f32 / 4.0);
        below = Some(whole);
    }
    steps
}

#[test]
fn outputs_logits_and_reports_are_the_definition() {
    for (k, step) in all_steps() {
        let h = outputs(&step.before, &step.given);
        let states = step.given.normalized(&h);
        let near = |(a, b): (&f32, &f64)| (f64::from(*a) - b).abs() < 1e-4;
        assert!(step.out.states.iter().zip(&states).all(near));
        let pairs = -likelihood(&step.before, &step.given) / (2 * BATCH) as f64;
        close(f64::from(step.report.loss), pairs);
        let head = head_likelihood(&step.before, &step.given, &step.below, &step.labels);
        close(f64::from(step.report.head_loss), -head / BATCH as f64);
        let positive = step.given.goodness(&h).iter().take(BATCH).sum::<f64>() / BATCH as f64;
        close(f64::from(step.report.positive_goodness), positive);
        if h.ncols() == 32 && k == 0 {
            assert_eq!(step.out.logits, step.below, "the first layer adds nothing");
        }
    }
}

#[test]
fn gradients_are_half_the_slope_of_the_likelihood() {
    for (_, step) in all_steps() {
        // SymBa counts a pair twice, and leaves alpha over the width to the learning rate.
        let Contrast { loss, scale: alpha, .. } = step.given.contrast;
        let width = step.before.bias.value.len() as f64;
        let factor = if loss == GoodnessLoss::Symba { width / f64::from(2.0 * alpha) } else { 1.0 };
        let f = |state: &ShardState| factor * likelihood(state, &step.given) / 2.0;
        for at in (0..step.before.weights.value.len()).step_by(3) {
            let expected = slope(|s| &mut s.weights.value, at, &step.before, &f);
            close(gradient(&step.after.weights.first, at), expected);
        }
        for at in 0..step.before.bias.value.len() {
            let expected = slope(|s| &mut s.bias.value, at, &step.before, &f);
            close(gradient(&step.after.bias.first, at), expected);
        }
    }
}

#[test]
fn the_head_climbs_its_likelihood() {
    for (_, step) in all_steps() {
        let f = |state: &ShardState| head_likelihood(state, &step.given, &step.below, &step.labels);
        for at in 0..step.before.head.value.len() {
            let expected = slope(|s| &mut s.head.value, at, &step.before, &f);
            close(gradient(&step.after.head.first, at), expected);
        }
    }
}

#[test]
fn peers_pull_towards_their_mean_even_when_dead() {
    let spec = tiny(Optimizer::Sgd, Encoding::F32, 1);
    let off = NetworkSpec { peer_normalization: 0.0, ..spec.clone() };
    let shard = Shard { layer: 0, index: 0 };
    let input = batch(&spec, 0);
    let mut with = ShardState::init(&spec, shard);
    let mut buffers = Buffers::default();
    with.bias.value[[0, 3]] = -100.0;
    let mut without = with.clone();
    with.learn(&spec, shard, &LayerInput::from_batch(&input), &mut buffers, &Inline);
    without.learn(&off, shard, &LayerInput::from_batch(&input), &mut buffers, &Inline);
    assert_eq!(with.statistics, without.statistics);
    assert!((with.statistics[3] - 0.45).abs() < 1e-6, "0.9 of 0.5 and no output");
    let mean = with.statistics.iter().sum::<f32>() / 32.0;
    for (k, peer) in with.statistics.iter().enumerate() {
        let pull = gradient(&with.bias.first, k) - gradient(&without.bias.first, k);
        close(pull, f64::from(0.03 * (mean - peer)) * BATCH as f64);
    }
    assert_eq!(without.bias.first[3], 0.0);
    assert!(with.bias.first[3] > 0.0);
}

#[test]
fn rows_keep_the_order_of_the_passes() {
    let spec = tiny(Optimizer::Sgd, Encoding::F32, 1);
    let mut input = batch(&spec, 0);
    input.negatives = input.labels.iter().map(|label| *label as u8).collect();
    let shard = Shard { layer: 0, index: 0 };
    let buffers = &mut Buffers::default();
    let (out, _) = ShardState::init(&spec, shard).learn(
        &spec,
        shard,
        &LayerInput::from_batch(&input),
        buffers,
        &Inline,
    );
    let part = |k: usize| rows(&out.states, k * BATCH..(k + 1) * BATCH);
    assert_eq!(part(0), part(1));
    assert_ne!(part(0), part(2));
    let both = concatenate(Axis(0), &[part(0), part(1)]).unwrap();
    assert_eq!(both, rows(&out.states, 0..2 * BATCH));
}

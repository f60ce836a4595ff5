//! Convolutions, pooling and batch normalisation: one step against its definition in double precision,
//! value by value, and whole runs.

use ndarray::{Array2, Array4, Axis};

use super::{
    assert_independent_of_threads, assert_shards_match_network, batch, images, mask, tiny_for,
    trained,
};
use crate::samples::augment::view_of;
use crate::{
    Activations, Answers, Buffers, Encoding, Head, Inline, Key, LayerInput, Network, NetworkSpec,
    Norm, Objective, Optimizer, Purpose, Shard, ShardState, StepReport, concat, model_hash,
};

const BATCH: usize = 16;

/// Layers, shards of each, dropout, and heads.
type Case = (&'static str, usize, f32, Head);

const CASES: [Case; 9] = [
    ("2x7x5,4c3p2,6c3,5", 1, 0.0, Head::Linear),
    ("2x7x5,4c3,6c3p2", 2, 0.0, Head::Linear),
    ("1x9x11,4c3,6", 2, 0.25, Head::Linear),
    ("12,8,6", 2, 0.25, Head::Linear),
    ("2x7x5,4c3p2,6c3", 1, 0.0, Head::Mlp),
    ("12,8", 2, 0.25, Head::Mlp),
    ("3x7x5,4c3p2,6c3", 2, 0.0, Head::Linear),
    ("2x19x9,4c3p2,6c3", 1, 0.0, Head::Conv),
    ("1x5x9,4c3,8", 2, 0.25, Head::Conv),
];

fn spec((layers, shards, dropout, head): Case, optimizer: Optimizer) -> NetworkSpec {
    let spec = tiny_for(Objective::Softmax, optimizer, Encoding::F32, shards);
    // Coloured images are whitened.
    let whiten = layers.starts_with("3x");
    NetworkSpec {
        layers: layers.parse().unwrap(),
        norm: Norm::Batch,
        head,
        dropout,
        whiten,
        ..spec
    }
}

/// A step of a shard. `inputs` is samples x channels x rows x columns.
struct Step {
    spec: NetworkSpec,
    shard: Shard,
    before: ShardState,
    after: ShardState,
    inputs: Array4<f64>,
    mask: Array2<f64>,
    labels: Vec<u8>,
    out: Activations,
    report: StepReport,
}

/// A step of every shard, each with a bias and a head that are not zero.
fn steps(case: Case) -> Vec<Step> {
    let spec = spec(case, Optimizer::Sgd);
    let input = batch(&spec, 0);
    let (mut steps, mut below): (Vec<Step>, Option<Activations>) = (Vec::new(), None);
    let mut buffers = Buffers::default();
    for layer in 0..spec.depth() {
        let mut outs = Vec::new();
        for index in 0..spec.shards_per_layer {
            let shard = Shard { layer, index };
            let mut after = ShardState::init(&spec, shard);
            // Identity filters would cause ties in pooling, where the slope is undefined.
            let mut stream = Key { layer: layer as u32, ..Key::new(5, Purpose::Data) }.stream();
            after.weights.value.mapv_inplace(|x| x + 0.2 * stream.normal());
            after.bias.value.fill(0.05);
            let value = |(at, class): (usize, usize)| ((at * 7 + class * 3) % 5) as f32 / 9.0;
            after.head.value = Array2::from_shape_fn(after.head.value.dim(), value);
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
            let read = below.as_ref().map_or(&input.pixels, |below| &below.states);
            let layout = spec.input(layer);
            let height = layout.map.height;
            let width = layout.map.width;
            let shape = (BATCH, layout.map.channels, height, width);
            let value = |(sample, channel, y, x): (usize, usize, usize, usize)| {
                let at = (channel * height + y) * width + x;
                f64::from(read[[sample, layout.offset(at)]])
            };
            let inputs = Array4::from_shape_fn(shape, value);
            let mask = mask(&spec, shard);
            outs.push(out.clone());
            let spec = spec.clone();
            let labels = input.labels.iter().map(|label| *label as u8).collect();
            steps.push(Step { spec, shard, before, after, inputs, mask, labels, out, report });
        }
        below = Some(concat(&outs));
    }
    steps
}

/// The pooled pre-activations: samples x channels x rows x columns.
fn products(state: &ShardState, step: &Step) -> Array4<f64> {
    let spec = &step.spec;
    let layer = step.shard.layer;
    let filter = spec.product(layer).with(|op| op.weights().rows);
    let output = spec.output(step.shard);
    let (_, channels, height, width) = step.inputs.dim();
    let weight = |at: usize, k: usize| f64::from(state.weights.value[[filter.offset(at), k]]);
    if spec.product(layer).layer.is_dense() {
        return Array4::from_shape_fn((BATCH, output.channels, 1, 1), |(sample, k, _, _)| {
            let read = step.inputs.index_axis(Axis(0), sample);
            read.iter().enumerate().map(|(at, x)| x * weight(at, k)).sum()
        });
    }
    let at = |sample: usize, k: usize, y: usize, x: usize| {
        let taps = (0..channels * 9).map(|tap| (tap, tap / 9, y + tap % 9 / 3, x + tap % 3));
        let inside =
            taps.filter(|(_, _, y, x)| (1..=height).contains(y) && (1..=width).contains(x));
        inside.map(|(tap, c, y, x)| step.inputs[[sample, c, y - 1, x - 1]] * weight(tap, k)).sum()
    };
    let shape = (BATCH, output.channels, output.height, output.width);
    Array4::from_shape_fn(shape, |(sample, k, y, x)| {
        if output.height == height {
            return at(sample, k, y, x);
        }
        let four = [(0, 0), (0, 1), (1, 0), (1, 1)];
        let values = four.map(|(dy, dx)| at(sample, k, 2 * y + dy, 2 * x + dx));
        values.into_iter().fold(f64::MIN, f64::max)
    })
}

/// The shard's outputs and logits.
fn forward(state: &ShardState, step: &Step) -> (Array4<f64>, Array2<f64>) {
    let mut maps = products(state, step);
    for (k, mut channel) in maps.axis_iter_mut(Axis(1)).enumerate() {
        let mean = channel.mean().unwrap();
        let variance = channel.mapv(|z| (z - mean).powi(2)).mean().unwrap();
        let bias = f64::from(state.bias.value[[0, k]]);
        channel.mapv_inplace(|z| ((z - mean) / (variance + 1e-5).sqrt() + bias).max(0.0));
        for (sample, mut map) in channel.outer_iter_mut().enumerate() {
            map *= step.mask[[sample, k]];
        }
    }
    let logits = logits(state, step, &maps);
    (maps, logits)
}

/// Maps averaged to at most `most` positions a side.
fn averaged(maps: &Array4<f64>, most: usize) -> Array4<f64> {
    let (samples, channels, height, width) = maps.dim();
    let rows = height.min(most);
    let columns = width.min(most);
    let side = |at: usize, count: usize, side: usize| {
        let end = ((at + 1) * side).div_ceil(count);
        at * side / count..end
    };
    Array4::from_shape_fn((samples, channels, rows, columns), |(sample, k, y, x)| {
        let y = side(y, rows, height);
        let x = side(x, columns, width);
        let count = (y.len() * x.len()) as f64;
        let positions = y.flat_map(|y| x.clone().map(move |x| (y, x)));
        positions.map(|(y, x)| maps[[sample, k, y, x]]).sum::<f64>() / count
    })
}

/// A row for each sample: position by position, and at a position channel by channel.
fn flattened(maps: &Array4<f64>) -> Array2<f64> {
    let (samples, channels, height, width) = maps.dim();
    Array2::from_shape_fn((samples, height * width * channels), |(sample, at)| {
        let position = at / channels;
        let k = at % channels;
        maps[[sample, k, position / width, position % width]]
    })
}

/// The outputs of a head's hidden layer.
fn hidden(maps: &Array4<f64>, weights: &Array2<f32>, has_filters: bool) -> Array4<f64> {
    let (samples, channels, height, width) = maps.dim();
    let (rows, columns) = if has_filters { (height, width) } else { (1, 1) };
    let patches = || {
        let shape = (samples * rows * columns, 9 * channels);
        Array2::from_shape_fn(shape, |(row, at)| {
            let sample = row / (rows * columns);
            let position = row % (rows * columns);
            let tap = at / channels;
            let k = at % channels;
            let y = position / columns + tap / 3;
            let x = position % columns + tap % 3;
            let is_inside = (1..=height).contains(&y) && (1..=width).contains(&x);
            if is_inside { maps[[sample, k, y - 1, x - 1]] } else { 0.0 }
        })
    };
    let read = if has_filters { patches() } else { flattened(maps) };
    let mut made = read.dot(&weights.mapv(f64::from));
    for mut unit in made.columns_mut() {
        let mean = unit.mean().unwrap();
        let variance = unit.mapv(|z| (z - mean).powi(2)).mean().unwrap();
        unit.mapv_inplace(|z| ((z - mean) / (variance + 1e-5).sqrt()).max(0.0));
    }
    Array4::from_shape_fn((samples, made.ncols(), rows, columns), |(sample, unit, y, x)| {
        made[[(sample * rows + y) * columns + x, unit]]
    })
}

/// The logits of a head that reads these maps.
fn logits(state: &ShardState, step: &Step, maps: &Array4<f64>) -> Array2<f64> {
    let has_filters = step.spec.head == Head::Conv;
    let mut read = averaged(maps, if has_filters { 7 } else { 4 });
    for weights in state.hidden.iter().filter(|weights| !weights.value.is_empty()) {
        let has_filters = has_filters && !step.spec.product(step.shard.layer).layer.is_dense();
        read = averaged(&hidden(&read, &weights.value, has_filters), 4);
    }
    flattened(&read).dot(&state.head.value.mapv(f64::from))
}

/// Sum over the mini-batch of the log-likelihood of the labels by the shard's own head.
fn likelihood(state: &ShardState, step: &Step) -> f64 {
    let (_, logits) = forward(state, step);
    let case = |(row, label): (usize, &u8)| {
        let total: f64 = logits.row(row).iter().map(|x| x.exp()).sum();
        logits[[row, usize::from(*label)]] - total.ln()
    };
    step.labels.iter().enumerate().map(case).sum()
}

#[test]
fn outputs_losses_and_statistics_are_the_definition() {
    for step in CASES.into_iter().flat_map(steps) {
        let (maps, _) = forward(&step.before, &step);
        let (_, channels, _, width) = maps.dim();
        for ((sample, k, y, x), expected) in maps.indexed_iter() {
            let found = step.out.states[[sample, (y * width + x) * channels + k]];
            assert!((f64::from(found) - expected).abs() < 1e-4, "{found} {expected}");
        }
        let loss = -likelihood(&step.before, &step) / BATCH as f64;
        assert!((f64::from(step.report.loss) - loss).abs() < 1e-4);
        let products = products(&step.before, &step);
        for (k, channel) in products.axis_iter(Axis(1)).enumerate() {
            let mean = channel.mean().unwrap();
            let variance = channel.mapv(|z| (z - mean).powi(2)).mean().unwrap();
            let found = [k, channels + k].map(|at| f64::from(step.after.statistics[at]));
            assert!((found[0] - 0.1 * mean).abs() < 1e-5, "{found:?} {mean}");
            assert!((found[1] - 0.9 - 0.1 * variance).abs() < 1e-5, "{found:?} {variance}");
        }
    }
}

/// Checks the smoothed gradient that a step left in a tensor against the slope of the likelihood.
fn climbs(step: &Step, tensor: fn(&mut ShardState) -> &mut Array2<f32>, first: &[f32]) {
    for at in (0..first.len()).step_by(1 + first.len() / 40) {
        let moved = |by: f32| {
            let mut state = step.before.clone();
            let value = &mut tensor(&mut state).as_slice_mut().unwrap()[at];
            *value += by;
            (f64::from(*value), likelihood(&state, step))
        };
        // Small enough that hardly any unit crosses the kink of its ReLU.
        let (up, more) = moved(1e-6);
        let (down, less) = moved(-1e-6);
        let expected = (more - less) / (up - down);
        let found = f64::from(first[at]) * 160.0;
        assert!((found - expected).abs() < 3e-3 * expected.abs().max(0.5), "{found} {expected}");
    }
}

#[test]
#[ignore = "long: run by .ci/run"]
fn every_tensor_climbs_the_local_likelihood() {
    for step in CASES.into_iter().flat_map(steps) {
        climbs(&step, |state| &mut state.weights.value, &step.after.weights.first);
        climbs(&step, |state| &mut state.bias.value, &step.after.bias.first);
        climbs(&step, |state| &mut state.hidden[0].value, &step.after.hidden[0].first);
        climbs(&step, |state| &mut state.hidden[1].value, &step.after.hidden[1].first);
        climbs(&step, |state| &mut state.head.value, &step.after.head.first);
    }
}

#[test]
fn threads_change_no_bit() {
    for (shards, head, optimizer) in [
        (1, Head::Linear, Optimizer::Adam),
        (2, Head::Mlp, Optimizer::Muon),
        (1, Head::Conv, Optimizer::Muon),
    ] {
        let case = ("3x12x12,16c3p2,18c3,6c3p2,20", shards, 0.2, head);
        let spec = NetworkSpec { steps: 4, ..spec(case, optimizer) };
        assert_independent_of_threads(&spec);
    }
}

#[test]
fn separate_shards_match_the_network() {
    for encoding in [Encoding::F32, Encoding::U8, Encoding::U4] {
        let spec = NetworkSpec { encoding, ..spec(CASES[1], Optimizer::Sgd) };
        assert_shards_match_network(&spec);
    }
}

#[test]
fn it_learns_and_its_model_classifies_alike() {
    let cases = [
        (("1x6x8,8c3p2,8c3,12", 2, 0.0, Head::Linear), Optimizer::Adam, 0.005),
        (("20,32,32", 1, 0.1, Head::Linear), Optimizer::Adam, 0.005),
        (("1x6x8,8c3p2,8c3", 2, 0.0, Head::Mlp), Optimizer::Adam, 0.005),
        (("1x6x8,8c3p2,8c3,12", 2, 0.0, Head::Linear), Optimizer::Muon, 0.03),
        (("1x6x8,8c3p2,8c3", 2, 0.0, Head::Conv), Optimizer::Muon, 0.03),
    ];
    for (case, optimizer, lr) in cases {
        let spec = NetworkSpec { steps: 150, lr, head_lr: 0.02, ..spec(case, optimizer) };
        let network = trained(&spec, &Inline);
        let mut score = crate::Evaluation::default();
        let copy = Network::from_tensors(spec.clone(), &network.tensors()).unwrap();
        assert_eq!(model_hash(&network.tensors()), network.model_hash());
        assert_eq!(copy.model_hash(), network.model_hash());
        for step in 1000..1010 {
            let (pixels, labels) = images(&spec, step);
            let found = network.evaluate(&pixels, &labels, &Inline);
            assert_eq!(copy.evaluate(&pixels, &labels, &Inline), found);
            score = score.and(&found);
        }
        assert!(score.softmax_correct > 140, "{score:?}");
        assert_eq!(score.layers_correct.last(), Some(&score.softmax_correct));
    }
}

#[test]
fn mirrored_images_are_the_same_to_two_views() {
    let spec = NetworkSpec { views: 2, ..spec(CASES[0], Optimizer::Adam) };
    let network = trained(&spec, &Inline);
    let (pixels, labels) = images(&spec, 77);
    let other = view_of(spec.layers.map(0), &pixels, 1);
    let said = Answers::labels(&network.answer(&pixels, false, &Inline).softmax);
    assert_eq!(Answers::labels(&network.answer(&other, false, &Inline).softmax), said);
    let score = network.evaluate(&pixels, &labels, &Inline);
    let right = said.iter().zip(&labels).filter(|(a, b)| a == b).count();
    assert_eq!((score.samples, score.softmax_correct), (16, right as u32));
}

#[test]
fn a_run_is_pinned() {
    let hash = |case, optimizer| {
        let spec = NetworkSpec { encoding: Encoding::U8, ..spec(case, optimizer) };
        trained(&spec, &Inline).model_hash().to_hex()[..16].to_owned()
    };
    assert_eq!(CASES.map(|case| hash(case, Optimizer::Adam)), PINNED);
    assert_eq!(hash(CASES[0], Optimizer::Muon), PINNED_MUON);
}

/// On processors with fused multiply-add.
const PINNED_MUON: &str = "0e28db416716ba96";

/// On processors with fused multiply-add.
const PINNED: [&str; 9] = [
    "3f81bb06588e49c7",
    "96c3cdcc605d0ba8",
    "20f91a0a12458733",
    "486ea0dc31926aeb",
    "4cafdc75cea029f5",
    "acea018759ff1721",
    "b4f1308658441a08",
    "3a5aa424535b5639",
    "af2a00b2c3f52064",
];

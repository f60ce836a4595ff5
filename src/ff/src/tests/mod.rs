//! Tests of the mathematics as a whole: generated data, and helpers the other test modules share.

mod definition;
mod goodness_head;
mod hybrids;
mod int8;
mod local;
mod maps;
mod pairs;
mod runs;
mod stages;

use ndarray::Array2;

use crate::shard::dropout::Dropout;
use crate::{
    Batch, Buffers, Contrast, Encoding, Inline, Key, LabelEmbedding, LayerInput, NegativeData,
    Negatives, Network, NetworkSpec, Objective, Optimizer, Purpose, Shard, ShardState, Task,
    Workers, concat, decode, encode, negative_labels,
};

/// Threads in this number, started again for every call.
pub(crate) struct Scoped(pub(crate) usize);

#[expect(clippy::disallowed_methods, reason = "tests bring the threads")]
impl Workers for Scoped {
    fn count(&self) -> usize {
        self.0
    }

    fn run<'a>(&self, tasks: Vec<Task<'a>>) {
        std::thread::scope(|scope| {
            for task in tasks {
                scope.spawn(task);
            }
        });
    }
}

/// A network of two layers for four classes.
pub(crate) fn tiny(optimizer: Optimizer, encoding: Encoding, shards: usize) -> NetworkSpec {
    tiny_for(Objective::Goodness, optimizer, encoding, shards)
}

/// As [`tiny`], with any objective.
pub(crate) fn tiny_for(
    objective: Objective,
    optimizer: Optimizer,
    encoding: Encoding,
    shards: usize,
) -> NetworkSpec {
    NetworkSpec {
        encoding,
        shards_per_layer: shards,
        batch_size: 16,
        steps: 30,
        steps_per_epoch: 10,
        seed: 42,
        ..NetworkSpec::default_for(objective, optimizer, vec![20, 32, 32], 4)
    }
}

/// A network of the goodness objective that learns from hybrids of images of this height and width.
pub(crate) fn with_hybrid_negatives(spec: NetworkSpec, image_size: [usize; 2]) -> NetworkSpec {
    let contrast =
        Contrast { negative_data: NegativeData::Hybrids, image_size, ..spec.layers.contrast() };
    NetworkSpec {
        layers: spec.layers.with_contrast(contrast),
        negatives: Negatives::None,
        label_embedding: LabelEmbedding::None,
        label_strength: 0.0,
        ..spec
    }
}

/// Generated images of a step and their labels: a class lights its own share of the pixels.
pub(crate) fn images(spec: &NetworkSpec, step: u64) -> (Array2<f32>, Vec<u8>) {
    let mut stream = Key { epoch: step, ..Key::new(spec.seed, Purpose::Data) }.stream();
    let labels: Vec<u8> =
        (0..spec.batch_size).map(|_| stream.below(spec.classes as u32) as u8).collect();
    let shape = (spec.batch_size, spec.layers.map(0).values());
    let pixel = |(image, pixel): (usize, usize)| {
        let lit = pixel % spec.classes == usize::from(labels[image]);
        0.5 * stream.unit() + if lit { 0.4 } else { 0.0 }
    };
    (Array2::from_shape_fn(shape, pixel), labels)
}

/// A mini-batch of generated images.
pub(crate) fn batch(spec: &NetworkSpec, step: u64) -> Batch {
    let (pixels, labels) = images(spec, step);
    let samples: Vec<u32> = (0..spec.batch_size as u32).collect();
    let negatives = negative_labels(spec, step / spec.steps_per_epoch, &samples, &labels, None);
    Batch::new(spec, pixels, crate::samples::widened(&labels), negatives)
}

/// The dropout of the first step of a shard: the factor of each unit.
pub(crate) fn mask(spec: &NetworkSpec, shard: Shard) -> Array2<f64> {
    let mut mask = Dropout::new(spec, shard, 0).mask(spec.output(shard).channels);
    let mut ones = Array2::ones((spec.passes() * spec.batch_size, spec.width(shard)));
    for (index, mut row) in ones.outer_iter_mut().enumerate() {
        mask.apply(index, row.as_slice_mut().unwrap());
    }
    ones.mapv(f64::from)
}

/// The network of a spec after all its steps.
pub(crate) fn trained(spec: &NetworkSpec, workers: &dyn Workers) -> Network {
    let mut network = Network::init(spec.clone());
    for step in 0..spec.steps {
        network.learn(&LayerInput::from_batch(&batch(spec, step)), workers);
    }
    network
}

/// Training and evaluation give the same bits on any number of threads.
fn assert_independent_of_threads(spec: &NetworkSpec) {
    let alone = trained(spec, &Inline);
    let (pixels, labels) = images(spec, 99);
    let score = alone.evaluate(&pixels, &labels, &Inline);
    for count in [1, 2, 3] {
        let together = trained(spec, &Scoped(count));
        assert_eq!(together, alone, "{count} workers");
        assert_eq!(together.evaluate(&pixels, &labels, &Scoped(count)), score);
    }
}

/// The shards of two layers, connected only by encoded activations, train like the network.
fn assert_shards_match_network(spec: &NetworkSpec) {
    let buffers = &mut Buffers::default();
    let mut states = Network::init(spec.clone()).into_shards();
    for step in 0..spec.steps {
        let input = batch(spec, step);
        let mut lower = Vec::new();
        for (shard, state) in spec.shards().into_iter().zip(&mut states) {
            if shard.layer == 0 {
                let (out, _) =
                    state.learn(spec, shard, &LayerInput::from_batch(&input), buffers, &Inline);
                lower.push(decode(&encode(&out, spec, shard), spec, shard).unwrap());
                buffers.give(out.states);
            } else {
                state.learn(
                    spec,
                    shard,
                    &LayerInput::from_outputs(&concat(&lower), &input.labels),
                    buffers,
                    &Inline,
                );
            }
        }
    }
    assert_eq!(Network::from_shards(spec.clone(), states).unwrap(), trained(spec, &Inline));
}

/// The gradient of each parameter of a layer is the slope of its loss, by finite differences. For plain SGD.
fn assert_gradients_are_slopes(spec: &NetworkSpec, layer: usize) {
    let input = batch(spec, 500);
    let shard = Shard { layer, index: 0 };
    let mut network = trained(&NetworkSpec { steps: 5, lr: 0.3, ..spec.clone() }, &Inline);
    let below = (layer > 0)
        .then(|| network.layer_outputs(0, 0, &LayerInput::from_batch(&input), &Inline).remove(0));
    let step = |mut state: ShardState| {
        let buffers = &mut Buffers::default();
        let (_, report) = match &below {
            None => state.learn(spec, shard, &LayerInput::from_batch(&input), buffers, &Inline),
            Some(below) => state.learn(
                spec,
                shard,
                &LayerInput::from_outputs(below, &input.labels),
                buffers,
                &Inline,
            ),
        };
        (state, report.loss)
    };
    let before = network.into_shards().remove(layer).only_weights();
    let (after, _) = step(before.clone());
    for (at, parameter) in
        after.iter().enumerate().filter(|(_, parameter)| !parameter.value.is_empty())
    {
        // The first step leaves a tenth of the gradient as momentum.
        let length = parameter.first.iter().map(|moment| moment * moment).sum::<f32>().sqrt();
        let loss = |by: f32| {
            let mut state = before.clone();
            let values = state.parameter_mut(at).value.iter_mut();
            values.zip(&parameter.first).for_each(|(x, d)| *x += by * d / length);
            step(state).1
        };
        let slope = (loss(-0.0005) - loss(0.0005)) / 0.001;
        let is_near = (slope / (10.0 * length) - 1.0).abs() < 0.03;
        assert!(is_near, "{} {at}: {slope} {length}", spec.layers);
    }
}

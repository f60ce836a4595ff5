//! The softmax head of a shard: the label that its neutral outputs speak for.
//!
//! Rule: no gradient ever travels down to another shard. With the goodness objective only the head's
//! own weights learn from it, and it corrects the logits of the layers below; with the softmax
//! objective it stands alone and its shard learns with it.

use std::borrow::Cow;

use ndarray::{Array2, ArrayView2};

use super::batch_norm::Moments;
use super::dropout::Dropout;
use super::state::ShardState;
use crate::layer::averages::Averages;
use crate::layer::convolution::Convolution;
use crate::layer::dense::{Gradient, update};
use crate::numerics::Buffers;
use crate::numerics::matrix::{flat, flat_mut, rows};
use crate::numerics::product::times;
use crate::numerics::reductions::argmax;
use crate::numerics::workers::{Mark, Phase, Workers};
use crate::optimizer::{Parameter, Rule};
use crate::spec::{Map, NetworkSpec, Shard};

/// The classification of a mini-batch.
pub(crate) struct Outcome {
    /// Mean cross-entropy, in nats.
    pub(crate) loss: f32,
    /// Samples whose largest logit was the label's.
    pub(crate) correct: u32,
}

/// Turns accumulated logits (B x classes) into ascent directions of the log-likelihood: one-hot
/// label minus softmax, the share `smoothing` of the label being spread over all classes. The outcome
/// is that of the label itself.
pub(crate) fn directions(logits: &mut Array2<f32>, labels: &[u8], smoothing: f32) -> Outcome {
    let classes = logits.ncols();
    let share = smoothing / classes as f32;
    let (mut loss, mut correct) = (0.0f64, 0);
    for (row, &label) in flat_mut(logits).chunks_exact_mut(classes).zip(labels) {
        let (label, best) = (usize::from(label), argmax(row));
        correct += u32::from(best == label);
        let (top, own) = (row[best], row[label]);
        let mut total = 0.0;
        for x in row.iter_mut() {
            *x = libm::expf(*x - top);
            total += *x;
        }
        loss += f64::from(libm::logf(total) - (own - top));
        for x in row.iter_mut() {
            *x = -(*x / total);
        }
        if smoothing > 0.0 {
            row.iter_mut().for_each(|x| *x += share);
        }
        row[label] += 1.0 - smoothing;
    }
    Outcome { loss: (loss / labels.len() as f64) as f32, correct }
}

/// A hidden layer of a head, and what it made of a mini-batch of N samples.
struct Hidden {
    /// How the map below it became what it reads.
    averages: Option<Averages>,
    /// Where it has filters.
    convolution: Option<Convolution>,
    /// N x values.
    read: Array2<f32>,
    moments: Moments,
    /// N x values: normalised products, then the directions of the products.
    products: Array2<f32>,
    /// N x values.
    outputs: Array2<f32>,
}

impl Hidden {
    /// Normalised over the mini-batch, or by what is remembered.
    fn new(
        (averages, convolution): (Option<Averages>, Option<Convolution>),
        read: Array2<f32>,
        weights: &Array2<f32>,
        remembered: Option<Moments>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Self {
        let (samples, units) = (read.nrows(), weights.ncols());
        let mut products = match &convolution {
            Some(it) => it.products(weights, &read, buffers.of_head(), workers),
            None => times(read.view(), weights.view(), workers),
        };
        let measure = || Moments::measure(flat(&products), samples, units, workers);
        let moments = remembered.unwrap_or_else(measure);
        let (none, mut outputs) = (vec![0.0; units], Array2::zeros(products.dim()));
        let (values, made) = (flat_mut(&mut products), flat_mut(&mut outputs));
        moments.activate(values, &none, &Dropout::none(), made, samples, workers);
        Self { averages, convolution, read, moments, products, outputs }
    }

    /// The directions of its outputs become those of its products; returns those of what it read. Its weights
    /// have not learned from them yet.
    fn descend(
        &mut self,
        mut directions: Array2<f32>,
        weights: &Array2<f32>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Array2<f32> {
        let (normalized, outputs) = (flat(&self.products), flat(&self.outputs));
        let (back, samples) = (flat_mut(&mut directions), self.outputs.nrows());
        // There is no bias that would want their sums.
        let _ = self.moments.directions(normalized, outputs, 1.0, back, samples, workers);
        self.products = directions;
        match &self.convolution {
            Some(it) => it.input_directions(weights, &self.products, buffers.of_head(), workers),
            None => times(self.products.view(), weights.t(), workers),
        }
    }

    /// Its weights follow the directions that [`Hidden::descend`] left.
    fn train(
        self,
        weights: &mut Parameter,
        rule: &Rule,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) {
        let Some(convolution) = self.convolution else {
            let blocks = &mut buffers.blocks;
            return learn(weights, self.read.view(), &self.products, rule, blocks, workers);
        };
        let buffers = buffers.of_head();
        buffers.h = self.products;
        convolution.update(weights, &self.read, rule, buffers, workers);
    }
}

/// What a head made of a mini-batch of N samples, up to its output.
pub(crate) struct HeadPass<'a> {
    /// N x values: the shard's outputs.
    states: &'a Array2<f32>,
    hidden: Vec<Hidden>,
    averages: Option<Averages>,
    /// N x values.
    read: Cow<'a, Array2<f32>>,
}

impl HeadPass<'_> {
    /// What the head's output reads: N x values.
    pub(crate) fn read(&self) -> ArrayView2<'_, f32> {
        self.read.view()
    }

    /// The directions of the shard's outputs, from the errors of the head's output (N x classes), through
    /// weights that have not learned from them yet.
    pub(crate) fn descend(
        &mut self,
        state: &ShardState,
        errors: &Array2<f32>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Array2<f32> {
        let mut directions = times(errors.view(), state.head.value.t(), workers);
        let mut averages = self.averages;
        for (hidden, weights) in self.hidden.iter_mut().zip(&state.hidden).rev() {
            if let Some(averages) = averages {
                let mut maps = Array2::zeros(hidden.outputs.dim());
                averages.spread(&directions, &mut maps, workers);
                directions = maps;
            }
            directions = hidden.descend(directions, &weights.value, buffers, workers);
            averages = hidden.averages;
        }
        let mut maps = buffers.take(self.states.dim());
        match averages {
            Some(averages) => averages.spread(&directions, &mut maps, workers),
            None => maps.assign(&directions),
        }
        maps
    }
}

/// A parameter follows the directions (N x columns) of what it made of `read` (N x rows).
fn learn(
    parameter: &mut Parameter,
    read: ArrayView2<'_, f32>,
    directions: &Array2<f32>,
    rule: &Rule,
    blocks: &mut Vec<Vec<f32>>,
    workers: &dyn Workers,
) {
    let extra = rows(directions, 0..0);
    let gradient = Gradient { inputs: read, directions: directions.view(), extra };
    update(parameter, &gradient, rule, blocks, workers);
}

impl ShardState {
    /// What the head makes of a shard's outputs (N x values) before its own output; normalised over the
    /// mini-batch, or as training remembers where images are classified.
    pub(crate) fn head_pass<'a>(
        &self,
        spec: &NetworkSpec,
        shard: Shard,
        states: &'a Array2<f32>,
        classifies: bool,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> HeadPass<'a> {
        workers.mark(Mark::Phase(Phase::Head));
        let (maps, output) = spec.head_maps(shard);
        let (mut below, mut hidden) = (spec.output(shard), Vec::<Hidden>::new());
        for (at, map) in maps.into_iter().enumerate() {
            let outputs = hidden.last().map_or(states, |it| &it.outputs);
            let averages = Averages::between(below, map);
            let read = averages.map_or_else(|| outputs.clone(), |it| it.read(outputs, workers));
            let filters = || Convolution::of_head(map, output.channels);
            let convolution = spec.has_head_filters(shard.layer).then(filters);
            below = convolution.map_or(Map::flat(output.channels), |it| it.output());
            let remembered = classifies.then(|| Moments::of(self.running()[1 + at]));
            let (form, weights) = ((averages, convolution), &self.hidden[at].value);
            hidden.push(Hidden::new(form, read, weights, remembered, buffers, workers));
        }
        let averages = Averages::between(below, output);
        let read = match (averages, hidden.last()) {
            (Some(it), last) => {
                Cow::Owned(it.read(last.map_or(states, |last| &last.outputs), workers))
            }
            (None, Some(last)) => Cow::Owned(last.outputs.clone()),
            (None, None) => Cow::Borrowed(states),
        };
        HeadPass { states, hidden, averages, read }
    }

    /// The logits of the layers below plus those of this shard: N x classes.
    pub(crate) fn logits(
        &self,
        read: ArrayView2<'_, f32>,
        below: &Array2<f32>,
        workers: &dyn Workers,
    ) -> Array2<f32> {
        workers.mark(Mark::Phase(Phase::Head));
        times(read, self.head.value.view(), workers) + below
    }

    /// The head's output follows its errors (N x classes).
    pub(crate) fn train_output(
        &mut self,
        spec: &NetworkSpec,
        read: ArrayView2<'_, f32>,
        errors: &Array2<f32>,
        blocks: &mut Vec<Vec<f32>>,
        workers: &dyn Workers,
    ) {
        let rule = Rule::new(spec, self.step, errors.nrows(), spec.head_group());
        learn(&mut self.head, read, errors, &rule, blocks, workers);
    }

    /// The hidden layers of the head follow the directions that its errors left there.
    pub(crate) fn train_hidden(
        &mut self,
        spec: &NetworkSpec,
        layer: usize,
        pass: HeadPass<'_>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) {
        let rule = Rule::new(spec, self.step, pass.states.nrows(), spec.hidden_group(layer));
        let mut running = 2 * self.bias.value.len();
        for (hidden, weights) in pass.hidden.into_iter().zip(&mut self.hidden) {
            hidden.moments.remember(&mut self.statistics[running..]);
            running += 2 * weights.value.ncols();
            hidden.train(weights, &rule, buffers, workers);
        }
    }
}

#[cfg(test)]
mod tests {
    use ndarray::array;

    use super::*;

    #[test]
    fn directions_are_the_gradient_of_the_log_likelihood() {
        let logits = array![[0.3f32, -1.2, 2.0], [40.0, 0.0, -900.0]];
        let labels = [1, 0];
        let loss =
            |logits: &Array2<f32>| f64::from(directions(&mut logits.clone(), &labels, 0.0).loss);
        let mut exact = logits.clone();
        let outcome = directions(&mut exact, &labels, 0.0);
        assert_eq!(outcome.correct, 1);
        for k in 0..3 {
            let (mut more, mut less) = (logits.clone(), logits.clone());
            more[[0, k]] += 1e-2;
            less[[0, k]] -= 1e-2;
            let slope = (loss(&more) - loss(&less)) / 2e-2;
            let expected = -f64::from(exact[[0, k]]) / 2.0;
            assert!((slope - expected).abs() < 1e-4, "{slope} {expected}");
        }
        assert!(exact.iter().all(|x| x.is_finite()));
        let mut smooth = logits.clone();
        directions(&mut smooth, &labels, 0.3);
        let label = |row: usize, k: usize| f32::from(u8::from(usize::from(labels[row]) == k));
        for ((row, k), x) in smooth.indexed_iter() {
            let expected = exact[[row, k]] + 0.1 - 0.3 * label(row, k);
            assert!((x - expected).abs() < 1e-6, "{x} {expected}");
        }
    }
}

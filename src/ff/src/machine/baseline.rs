//! The benchmark's baseline: only the matrix products of a step.
//!
//! They have the step's shapes but not its blocking, so the comparison also measures that.

use ndarray::Array2;

use crate::numerics::matrix::{columns, rows, rows_mut};
use crate::numerics::product::product;
use crate::numerics::workers::Workers;
use crate::ops::{Op, TokenKind};
use crate::rng::{Key, Purpose};
use crate::spec::{NetworkSpec, Objective, Shard};

/// The matrix products of every shard of a network, on random numbers.
#[derive(Debug)]
pub struct ProductBaseline(Vec<ShardProducts>);

/// The operands of one shard.
#[derive(Debug)]
struct ShardProducts {
    /// Tile rows x in.
    inputs: Array2<f32>,
    /// In x tile rows, column-major as in a gradient.
    transposed: Array2<f32>,
    weights: Array2<f32>,
    outputs: Array2<f32>,
    gradient: Array2<f32>,
    /// Total rows of the forward and of the backward pass.
    count: [usize; 2],
    head: Vec<HeadProduct>,
    /// Whether the error goes back through the head.
    through_head: bool,
}

/// The operands of one product of a head.
#[derive(Debug)]
struct HeadProduct {
    inputs: Array2<f32>,
    weights: Array2<f32>,
    outputs: Array2<f32>,
}

/// The sizes of the tiles that cover `count` rows.
fn tiles(count: usize, most: usize) -> impl Iterator<Item = usize> {
    (0..count).step_by(most.max(1)).map(move |start| most.min(count - start))
}

impl ShardProducts {
    fn new(spec: &NetworkSpec, shard: Shard) -> Self {
        // The error passes back through the other operations of a layer, as it does through a head.
        let ops = spec.ops(shard.layer);
        let lowest = ops.iter().find_map(Op::as_conv_norm_act).expect("a layer has a product");
        let name = lowest.names.weight;
        let product = lowest.product.unwrap_or_else(|| spec.product(shard.layer));
        let (main, tile) = product.with(|op| (op.weights(), op.tile_rows()));

        let batch = spec.batch_size;
        let is_goodness = spec.objective == Objective::Goodness;
        // The first layer multiplies an image once for all passes.
        let (forward, backward) = if spec.embeds_labels() && shard.layer == 0 {
            (batch, batch)
        } else {
            (spec.passes() * batch, spec.objective.trained_passes() * batch)
        };
        let weights = main.shape();
        let (fan_in, fan_out) = weights;
        let positions = main.uses;
        let rows = tile.unwrap_or(forward);

        let mut stream = Key::new(spec.seed, Purpose::Data).stream();
        let mut random = |shape| Array2::from_shape_simple_fn(shape, || stream.normal());
        let others = spec
            .parameters(shard)
            .filter(|parameter| parameter.name != name && parameter.macs() > 0);
        let head = others.map(|parameter| HeadProduct {
            inputs: random((batch * parameter.uses, parameter.rows.map.values())),
            weights: random(parameter.shape()),
            outputs: random((batch * parameter.uses, parameter.columns)),
        });
        Self {
            head: head.collect(),
            inputs: random((rows, fan_in)),
            transposed: random((rows, fan_in)).reversed_axes(),
            weights: random(weights),
            outputs: random((rows, fan_out)),
            gradient: random(weights),
            count: [forward * positions, backward * positions],
            through_head: !is_goodness,
        }
    }

    /// The products of a transformer's linear module. Its gradient stands for that of its input, which is as large.
    fn of_linear(op: &Op, batch: usize) -> Option<Self> {
        let Op::Tokens(op) = op else { return None };
        let TokenKind::Linear(linear) = op.kind else { return None };
        let rows = batch * op.input_map.height;
        let inputs = Array2::ones((op.input_map.height, op.input_map.channels));
        let weights = Array2::ones((inputs.ncols(), op.channels));
        Some(Self {
            transposed: inputs.clone().reversed_axes(),
            outputs: Array2::ones((inputs.nrows(), op.channels)),
            gradient: weights.clone(),
            count: [rows, linear.adapter.map_or(0, |_| rows)],
            head: Vec::new(),
            through_head: false,
            inputs,
            weights,
        })
    }

    fn run(&mut self, workers: &dyn Workers) {
        let Self { inputs, transposed, weights, outputs, gradient, head, .. } = self;
        for count in tiles(self.count[0], inputs.nrows()) {
            let outputs = rows_mut(outputs, 0..count);
            product(rows(inputs, 0..count), weights.view(), outputs, workers);
        }
        for HeadProduct { inputs, weights, outputs } in head {
            product(inputs.view(), weights.view(), outputs.view_mut(), workers);
            if self.through_head {
                product(outputs.view(), weights.t(), inputs.view_mut(), workers);
            }
            product(inputs.t(), outputs.view(), weights.view_mut(), workers);
            // Keeps the numbers from growing from run to run.
            weights.fill(1.0);
        }
        for count in tiles(self.count[1], transposed.ncols()) {
            let transposed = columns(transposed, 0..count);
            product(transposed, rows(outputs, 0..count), gradient.view_mut(), workers);
        }
    }

    fn macs(&self) -> u64 {
        let products = self.weights.len() * self.count.iter().sum::<usize>();
        let passes = 2 + usize::from(self.through_head);
        let head = self
            .head
            .iter()
            .map(|product| passes * product.weights.len() * product.outputs.nrows());
        (products + head.sum::<usize>()) as u64
    }
}

impl ProductBaseline {
    /// The products of a step of this network.
    #[must_use]
    pub fn new(spec: &NetworkSpec) -> Self {
        if spec.layers.tuning().has_tokens {
            let ops = (0..spec.depth()).flat_map(|layer| spec.ops(layer));
            return Self(
                ops.filter_map(|op| ShardProducts::of_linear(&op, spec.batch_size)).collect(),
            );
        }
        Self(spec.shards().into_iter().map(|shard| ShardProducts::new(spec, shard)).collect())
    }

    /// Computes every product once.
    pub fn run(&mut self, workers: &dyn Workers) {
        for shard in &mut self.0 {
            shard.run(workers);
        }
    }

    /// Multiply-accumulates of one [`ProductBaseline::run`].
    #[must_use]
    pub fn macs(&self) -> u64 {
        self.0.iter().map(ShardProducts::macs).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Architecture, Inline, Optimizer};

    #[test]
    fn the_same_work_as_the_step() {
        let convolutional: Architecture = "2x19x9,4c3p2,6c3,8".parse().unwrap();
        for (objective, layers) in [
            (Objective::Goodness, Architecture::from([20, 8, 6])),
            (Objective::Softmax, Architecture::from([20, 8, 6])),
            (Objective::Softmax, convolutional),
        ] {
            let default = NetworkSpec::default_for(objective, Optimizer::Sgd, layers, 4);
            for spec in [NetworkSpec { shards_per_layer: 2, ..default.clone() }, default] {
                let mut baseline = ProductBaseline::new(&spec);
                let macs: u64 = spec.shards().into_iter().map(|shard| spec.step_macs(shard)).sum();
                assert_eq!(baseline.macs(), macs);
                baseline.run(&Inline);
            }
        }
    }
}

//! The cost of the work of a run, on any machine whose speed is known.
//!
//! Rule: everything is counted in floating point operations of whole training steps, as
//! `ffp2p bench step` counts them, so that one number describes a machine: one that trains twice as
//! fast also encodes and encrypts twice as fast.

use ffp2p_proto::{RunPlan, ShardId, sim::Costs};

use crate::{
    ff::{NetworkSpec, Shard, encoded_len},
    spec::checkpoint,
    train::bench::{StepCost, gain},
};

/// Billions of floating-point operations.
type Gflop = f64;

/// Thousands of multiply-accumulates, the simulator's unit, in a GFLOP.
const KILOMACS: f64 = 5e5;

/// Millions of multiply-accumulates per second of a machine of `gflops`.
pub(super) fn macs(gflops: f64) -> u64 {
    (gflops * 500.0).max(1.0) as u64
}

fn kilomacs(work: Gflop) -> u64 {
    (work * KILOMACS).max(0.0) as u64
}

/// The cost of each kind of work.
#[derive(Clone, Debug, PartialEq)]
pub struct CostModel {
    /// Cost of a step by layer, in operations of its products.
    pub layers: Vec<f64>,
    /// Drawing one generated training image.
    pub drawing: Gflop,
    /// Encoding and hashing a megabyte of activations.
    pub encoding: Gflop,
    /// Decoding a megabyte of activations.
    pub decoding: Gflop,
    /// Work of the decisions and the store for a step of a shard.
    pub handling: Gflop,
    /// Sending or receiving a megabyte.
    pub megabyte: Gflop,
    /// Sending or receiving a message or a request; receiving a gossiped message.
    pub message: Gflop,
    /// Sending a gossiped message to one peer of many, or receiving it once more.
    pub copy: Gflop,
}

/// Costs measured on one core of 50 to 100 GFLOP/s (docs/reference/PERFORMANCE.md), those of the network and the
/// decisions next to shards of infinite width. That of a message is fitted to rooms of 4 to 64 nodes.
///
/// In the lab's longer runs, nodes spend 76 to 83 % of their time on training, up to 4 % each on encoding and merging,
/// up to 7 % on scores, up to 8 % on audits and first results, and 4 to 12 % on waiting.
const MEASURED: CostModel = CostModel {
    layers: Vec::new(),
    drawing: 0.0008,
    encoding: 0.05,
    decoding: 0.035,
    handling: 0.0065,
    megabyte: 0.42,
    message: 0.022,
    copy: 0.007,
};

/// The shard width at which a machine reaches half of its peak speed.
const HALF_SPEED_UNITS: f64 = 112.0;

/// The cost of the first of several layers with integer products, relative to its share of them. It has the largest maps.
const FIRST_LAYER: f64 = 1.3;

/// What a node's own activations cost, relative to others': `ffp2p train` rounds them too, and they come in batches.
const LOCAL: f64 = 0.5;

/// The fraction of its peak speed that a machine reaches with these shards. Network work is unaffected.
fn reach(network: &NetworkSpec) -> f64 {
    let shards = network.shards();
    let units: usize = shards.iter().map(|&shard| network.width(shard)).sum();
    let mean = units as f64 / shards.len().max(1) as f64;
    mean / (mean + HALF_SPEED_UNITS)
}

impl CostModel {
    /// These costs of layers and of drawing, and the measured ones of everything else.
    fn with_layers(network: &NetworkSpec, layers: Vec<f64>, drawing: Gflop) -> Self {
        let reach = reach(network);
        let gain = gain(network);
        Self {
            layers,
            drawing,
            encoding: MEASURED.encoding * gain,
            decoding: MEASURED.decoding * gain,
            handling: MEASURED.handling * reach * gain,
            megabyte: MEASURED.megabyte * reach * gain,
            message: MEASURED.message * reach * gain,
            copy: MEASURED.copy * reach * gain,
        }
    }

    /// The default costs, where nothing was measured. `gflops` count whole steps, so the layers share
    /// out the cost of the steps.
    #[must_use]
    pub fn default_for(network: &NetworkSpec, is_drawn: bool) -> Self {
        let first = Shard { layer: 0, index: 0 };
        let all: f64 =
            network.shards().into_iter().map(|shard| network.step_macs(shard) as f64).sum();
        let share = (network.step_macs(first) * network.shards_per_layer as u64) as f64 / all;
        let has_maps = network.layers.is_convolutional() && !network.layers.tuning().has_tokens;
        let own = if gain(network) > 1.0 && share < 0.5 && has_maps { FIRST_LAYER } else { 1.0 };
        let others = (1.0 - own * share) / (1.0 - share).max(1e-9);
        let own = if network.depth() == 1 { 1.0 } else { own };
        let layers = (0..network.depth()).map(|layer| if layer == 0 { own } else { others });
        let drawing = if is_drawn { MEASURED.drawing } else { 0.0 };
        Self::with_layers(network, layers.collect(), drawing)
    }

    /// The costs measured on this machine, and its GFLOP/s.
    #[must_use]
    pub fn measured(network: &NetworkSpec, cost: &StepCost, drawing_seconds: f64) -> (Self, f64) {
        let gflops = cost.operations as f64 / cost.step / 1e9;
        let spent = |layer: usize| {
            let phases =
                cost.phases.iter().filter(|phase| phase.layer == layer).map(|phase| phase.seconds);
            phases.sum::<f64>() + if layer == 0 { cost.input } else { 0.0 }
        };
        let layers = 0..network.depth();
        let all: f64 = layers.clone().map(spent).sum();
        let factors = layers.map(|layer| {
            let macs =
                network.step_macs(Shard { layer, index: 0 }) * network.shards_per_layer as u64;
            spent(layer) / all * cost.operations as f64 / (2.0 * macs as f64)
        });
        (Self::with_layers(network, factors.collect(), drawing_seconds * gflops), gflops)
    }

    /// The cost of a step of a shard in `ffp2p train`.
    pub(super) fn step(&self, network: &NetworkSpec, shard: Shard) -> Gflop {
        let factor = self.layers.get(shard.layer).copied().unwrap_or(1.0);
        2.0 * network.step_macs(shard) as f64 / 1e9 * factor
    }

    /// The cost of scoring test samples: the neutral pass, and one for each label where labels enter the
    /// input; there the first layer's passes share one product.
    pub(super) fn scoring(&self, network: &NetworkSpec, samples: u32) -> Gflop {
        let passes = if network.embeds_labels() { 1 + network.classes } else { network.passes() };
        let macs = network.shards().into_iter().map(|shard| {
            let passes = if shard.layer == 0 { 1 } else { passes };
            network.product_macs(shard) as f64 * passes as f64
        });
        let all: f64 = macs.sum();
        2.0 * all * f64::from(samples) / 1e9
    }

    /// The cost of the last score, which uses floats and all views.
    pub(super) fn last_scoring(&self, network: &NetworkSpec, samples: u32) -> Gflop {
        self.scoring(network, samples) * gain(network) * f64::from(network.views)
    }

    /// Reading or writing a change. Rounding costs the same in every encoding.
    fn change(&self, network: &NetworkSpec, shard: Shard) -> Gflop {
        self.encoding * 4.0 * network.weight_count(shard) as f64 / 1e6
    }

    /// The cost of a chapter's end in `ffp2p train`.
    pub(super) fn merging(&self, network: &NetworkSpec) -> Gflop {
        let passes = if network.is_merged() { 2 * network.branches + 1 } else { 0 };
        network
            .shards()
            .into_iter()
            .map(|shard| f64::from(passes) * self.change(network, shard))
            .sum()
    }

    /// All costs for the simulator; `scored` test samples are scored after an epoch.
    pub(super) fn costs(
        &self,
        network: &NetworkSpec,
        plan: &RunPlan,
        train_samples: u32,
        scored: u32,
    ) -> Costs {
        let megabytes = |shard| encoded_len(network, shard) as f64 / 1e6;
        // A layer's shards that do a step one after the other decode what they read once. Where a shard
        // does a whole chapter before the next one does, each decodes all of it.
        let batches = if plan.is_by_chapter() { network.shards_per_layer as f64 } else { 1.0 };

        let local = if plan.is_by_chapter() { LOCAL } else { 1.0 };
        let exchanging = |shard: Shard| {
            let below = shard.layer.checked_sub(1).map(|layer| Shard { layer, index: 0 });
            let read = below.map_or(0.0, |below| batches * megabytes(below));
            let id = ShardId((shard.layer * network.shards_per_layer) as u16);
            let made = if plan.readers(id).is_empty() { 0.0 } else { megabytes(shard) };
            local * (self.handling + self.encoding * made + self.decoding * read)
        };

        let refreshing = |shard: Shard| {
            let forward = 2.0 * network.product_macs(shard) as f64 / 1e9;
            let passes = if shard.layer == 0 { 1 } else { network.passes() };
            forward * (passes * network.batch_size) as f64 + exchanging(shard)
        };
        let table = self.encoding * f64::from(train_samples) / 1e6;
        let top = network.feedback_shard().map_or(0.0, |shard| {
            self.decoding * megabytes(Shard { layer: shard.layer - 1, index: 0 })
        });
        let list = |work: &dyn Fn(Shard) -> Gflop, feedback: Gflop| {
            let layers = (0..network.depth()).map(|layer| Shard { layer, index: 0 });
            layers.map(|shard| kilomacs(work(shard))).chain([kilomacs(feedback)]).collect()
        };

        Costs {
            train: list(&|shard| self.step(network, shard) + exchanging(shard), top),
            refresh: list(&refreshing, 0.0),
            checkpoint: list(
                &|shard| self.encoding * checkpoint::encoded_len(network, shard, 0) as f64 / 1e6,
                table,
            ),
            change: list(&|shard| self.change(network, shard), 0.0),
            evaluate: kilomacs(self.scoring(network, scored)),
            prepare: kilomacs(self.drawing * f64::from(train_samples)),
            message: kilomacs(self.message),
            copy: kilomacs(self.copy),
            megabyte: kilomacs(self.megabyte),
            spread: SPREAD,
            least_us: 1,
        }
    }
}

/// Random deviation of the time of a step, at most, per mille.
const SPREAD: u64 = 30;

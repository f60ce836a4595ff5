//! The operations of a shard and of its head, where each has its parameters and statistics, and the sizes that follow.
//!
//! A head's hidden layers have batch normalisation and ReLU, but no bias; on a dense layer, `--head conv` adds two
//! dense layers. The head of the last stage normalises the mean of each channel, adds a bias, and is linear. The head
//! of a group normalises any class token and the mean of the patches.
//!
//! Rule: the order of the parameters is the order in checkpoints, changes and initialisation: the layer's last
//! operation, its others, any joint head, two places for the head's operations (0 x 0 if absent), and the head's output.

use std::ops::Range;

use super::{NetworkSpec, Objective, Shard, choices::Head};
use crate::{
    layer::{Layer, Sign},
    map::{Layout, Map},
    ops::{ConvNormAct, INPUT, Names, Op, OpList, TokenKind},
    optimizer::{Group, ParameterSpec},
};

/// Maps are average-pooled to this side for a head's output layer. It learns faster than 1 or 2.
const HEAD_SIDE: usize = 4;

/// Maps are average-pooled to this side for the head of a pretrained stage, which has more channels.
const STAGE_HEAD_SIDE: usize = 2;

/// Maps are average-pooled to this side for a head's first convolution, which benefits from more detail.
const FILTERED_SIDE: usize = 7;

/// Filters of each of a head's convolutions.
const HEAD_FILTERS: usize = 64;

/// Units of a head's hidden layer. More would cost more than the layer itself.
const HEAD_UNITS: usize = 256;

const HEAD_NAMES: [Names; 2] =
    [Names::new("head.weight", None), Names::new("head.next.weight", None)];

/// An operation, with its place in a shard.
#[derive(Debug, Clone)]
pub(crate) struct WiredOp {
    pub(crate) op: Op,
    /// The sign of its main input.
    pub(crate) input_sign: Sign,
    /// The index at which its parameters begin in the shard's list.
    pub(crate) first_parameter: usize,
    /// Its running means and variances, with batch normalisation.
    pub(crate) statistics: Range<usize>,
}

/// The indices of the joint head's parameters, and the running means and variances of its features.
#[derive(Debug)]
pub(crate) struct JointPlace {
    /// Classes x features.
    pub(crate) weights: usize,
    pub(crate) bias: usize,
    pub(crate) statistics: Range<usize>,
}

#[derive(Debug, Default)]
pub(crate) struct Wiring {
    pub(crate) layer: Vec<WiredOp>,
    /// The head's operations, up to the input of its output layer.
    pub(crate) head: Vec<WiredOp>,
    /// Only the top group of a network with adapters has it.
    pub(crate) joint: Option<JointPlace>,
    pub(crate) parameters: Vec<ParameterSpec>,
    /// The number of running statistics.
    statistics: usize,
}

impl Wiring {
    fn place_joint(&mut self, classes: usize, features: usize) {
        let weights = self.parameters.len();
        let statistics = self.statistics..self.statistics + 2 * features;
        let declared = ParameterSpec::new(
            "head.joint.weight",
            Group::HeadWeights,
            Layout::of(Map::flat(classes)),
            features,
        );
        self.parameters.push(ParameterSpec { has_statistics: true, ..declared });
        self.parameters.push(ParameterSpec::bias("head.joint.bias", classes));
        self.statistics = statistics.end;
        self.joint = Some(JointPlace { weights, bias: weights + 1, statistics });
    }

    /// Gives an operation the next free parameters and statistics.
    fn place(&mut self, op: Op, input_sign: Sign, has_statistics: bool) -> WiredOp {
        let first_parameter = self.parameters.len();
        let first_statistic = self.statistics;
        for parameter in op.parameters(has_statistics) {
            if parameter.has_statistics {
                let means_and_variances = parameter.columns.saturating_mul(2);
                self.statistics = self.statistics.saturating_add(means_and_variances);
            }
            self.parameters.push(parameter);
        }
        WiredOp { op, input_sign, first_parameter, statistics: first_statistic..self.statistics }
    }
}

/// The sign of each value of a list.
fn signs(ops: &[Op], input: Sign) -> Vec<Sign> {
    let mut signs = vec![input];
    for op in ops {
        signs.push(op.output_sign(signs[op.input()]));
    }
    signs
}

impl NetworkSpec {
    pub(crate) fn wiring(&self, shard: Shard) -> Wiring {
        let has_statistics = !self.norm.is_rms();
        let mut wiring = Wiring::default();

        // Whitening ends with a ReLU, and the encodings between layers have no negative values.
        let reads_pixels = shard.layer == 0 && !self.whiten;
        let mut ops = self.ops(shard.layer);
        let layer_signs = signs(&ops, if reads_pixels { Sign::Signed } else { Sign::Unsigned });
        let output_sign = layer_signs[ops.len()];
        assert!(
            output_sign == Sign::Unsigned || self.layers.tuning().has_tokens,
            "a layer ends with a ReLU"
        );

        ops.rotate_right(1);
        for op in ops {
            let wired = wiring.place(op, layer_signs[op.input()], has_statistics);
            wiring.layer.push(wired);
        }
        wiring.layer.rotate_left(1);

        let nothing = Layout::of(Map::flat(0));
        if wiring.parameters.is_empty() {
            // Even the state of a frozen layer has these two.
            wiring.parameters.extend(
                ["weight", "bias"].map(|name| ParameterSpec::new(name, Group::Weights, nothing, 0)),
            );
        }
        if self.layers.tuning().has_joint_head && shard == self.top_shard() {
            wiring.place_joint(self.classes, self.output_logits());
        }

        let first_of_head = wiring.parameters.len();
        let head = self.head_ops(shard);
        let (features, logits) = if self.layers.contrast().goodness_head {
            (nothing, 0)
        } else {
            (Layout::of(head.output()), self.classes)
        };
        let head = head.finish();
        let head_signs = signs(&head, output_sign);
        for op in head {
            let wired = wiring.place(op, head_signs[op.input()], has_statistics);
            wiring.head.push(wired);
        }

        for parameter in &mut wiring.parameters[first_of_head..] {
            parameter.group = parameter.group.in_head();
        }
        for absent in &HEAD_NAMES[wiring.parameters.len() - first_of_head..] {
            wiring.parameters.push(ParameterSpec::new(
                absent.weight,
                Group::HeadWeights,
                nothing,
                0,
            ));
        }
        wiring.parameters.push(ParameterSpec::new("output", Group::Output, features, logits));
        wiring
    }

    /// The operations of a shard's head, up to the input of its output layer.
    pub(crate) fn head_ops(&self, shard: Shard) -> OpList {
        let map = self.output(shard);
        let has_stages = self.layers.has_stages();
        let pooled = map.within(if has_stages { STAGE_HEAD_SIDE } else { HEAD_SIDE });
        let mut ops = OpList::new(map);
        match self.head {
            _ if self.layers.contrast().goodness_head => {}
            // It folds into the single linear layer that the pretrained network ends with.
            _ if self.layers.tuning().has_tokens
                || (has_stages && shard.layer + 1 == self.depth()) =>
            {
                let names = Names { bias: Some("head.bias"), ..HEAD_NAMES[0] };
                let means = if let Some(pretrained) = self.layers.pretrained()
                    && pretrained.tuning.has_tokens
                {
                    let pooling = pretrained.pooling();
                    ops.tokens(INPUT, pooling.vectors() * map.channels, TokenKind::Pooling(pooling))
                } else {
                    ops.average(INPUT, map.within(1))
                };
                ops.push(ConvNormAct::norm_only(names, means, ops.map(means)));
            }
            Head::Linear => {
                ops.average(INPUT, pooled);
            }
            Head::Mlp => {
                let means = ops.average(INPUT, pooled);
                let product = Layer::Dense(HEAD_UNITS).on(pooled);
                ops.push(ConvNormAct::new(HEAD_NAMES[0], means, product));
            }
            Head::Conv => {
                let layer = if self.product(shard.layer).layer.is_dense() {
                    Layer::Dense(HEAD_FILTERS)
                } else {
                    Layer::Convolution { channels: HEAD_FILTERS, pools: false }
                };
                let inputs = [map.within(FILTERED_SIDE), Map { channels: HEAD_FILTERS, ..pooled }];
                let mut below = INPUT;
                for (names, input) in HEAD_NAMES.into_iter().zip(inputs) {
                    let means = ops.average(below, input);
                    below = ops.push(ConvNormAct::new(names, means, layer.on(input)));
                }
            }
        }
        ops
    }

    /// The inputs of a head's hidden layers and of its output layer, after average pooling.
    #[must_use]
    pub fn head_maps(&self, shard: Shard) -> (Vec<Map>, Map) {
        let head = self.head_ops(shard);
        let features = head.output();
        let ops = head.finish();
        let inputs = ops
            .iter()
            .filter_map(Op::as_conv_norm_act)
            .map(|op| op.product.map_or(op.map, |product| product.input.map));
        (inputs.collect(), features)
    }

    /// A shard's parameters: weights and bias of its last product, the others of a pair or a stage, the head's
    /// two hidden layers (0 x 0 if absent) and the head's output.
    pub fn parameters(&self, shard: Shard) -> impl Iterator<Item = ParameterSpec> + use<> {
        self.wiring(shard).parameters.into_iter()
    }

    /// How many of [`NetworkSpec::parameters`] belong to the layer. The head's follow them.
    #[must_use]
    pub fn layer_parameters(&self, shard: Shard) -> usize {
        self.wiring(shard).parameters.len() - OF_HEAD
    }

    /// The number of a shard's weights, without biases and the head's output, which are small.
    #[must_use]
    pub fn weight_count(&self, shard: Shard) -> usize {
        let weights =
            self.parameters(shard).filter(|parameter| parameter.group.is_hidden_weights());
        weights.map(|parameter| parameter.size()).fold(0, usize::saturating_add)
    }

    /// Each parameter with the ranges of its running means and variances in a shard's statistics.
    /// The ranges are empty if it has none.
    pub(crate) fn statistics_ranges(
        &self,
        shard: Shard,
    ) -> impl Iterator<Item = (ParameterSpec, [Range<usize>; 2])> {
        let mut end = 0;
        self.parameters(shard).map(move |parameter| {
            let channels = if parameter.has_statistics { parameter.columns } else { 0 };
            let start = end;
            end += 2 * channels;
            (parameter, [start..start + channels, start + channels..end])
        })
    }

    /// The number of a shard's running statistics.
    #[must_use]
    pub fn statistics(&self, shard: Shard) -> usize {
        if self.norm.is_rms() {
            self.output(shard).channels
        } else {
            self.validation_range(shard).end
        }
    }

    /// The indices of the variances among a shard's running statistics.
    pub fn variances(&self, shard: Shard) -> impl Iterator<Item = usize> {
        self.statistics_ranges(shard).flat_map(|(_, [_, variances])| variances)
    }

    /// Multiply-accumulates of a shard's forward pass for one sample, without the head.
    #[must_use]
    pub fn product_macs(&self, shard: Shard) -> u64 {
        self.ops(shard.layer).iter().map(Op::macs).sum()
    }

    /// Multiply-accumulates of one training step of a shard.
    #[must_use]
    pub fn step_macs(&self, shard: Shard) -> u64 {
        let (layer_products, head_products) = match (self.objective, shard.layer) {
            (Objective::Goodness, _) if !self.embeds_labels() => (4, 2),
            // The three passes of the first layer share one product.
            (Objective::Goodness, 0) => (2, 2),
            (Objective::Goodness, _) => (5, 2),
            // Frozen weights need no gradient.
            (Objective::Softmax, _) if self.layers.tuning().freezes_weights => (1, 3),
            (Objective::Softmax, _) => (2, 3),
        };

        let head = self.head_ops(shard);
        let logits = if self.layers.contrast().goodness_head { 1 } else { self.classes };
        let output_layer = head.output().values() as u64 * logits as u64;
        let head = head.finish().iter().map(Op::macs).sum::<u64>() + output_layer;

        // These also pass the gradient on.
        let inner = self.ops(shard.layer).into_iter().filter(|op| op.input() != INPUT);
        let is_frozen = self.layers.tuning().freezes_weights
            && !self.ops(shard.layer).iter().any(Op::has_adapter);
        let inside: u64 = if is_frozen { 0 } else { inner.map(|op| op.macs()).sum() };
        let layer = layer_products * self.product_macs(shard) + inside;
        self.batch_size as u64 * (layer + head_products * head)
    }
}

/// The parameters of a head: two hidden layers and the output.
const OF_HEAD: usize = 3;

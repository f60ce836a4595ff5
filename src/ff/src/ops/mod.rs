//! A layer as a list of operations over numbered values. A dense layer, a pair of convolutions, a stage of a
//! pretrained network and a head differ only in this list.
//!
//! Value 0 is the input of the list, and value n the output of its n-th operation. An operation declares here what
//! it reads, its output, its parameters and its cost. It is trained in `shard/pass`, runs frozen in
//! `backbone/frozen_op.rs`, and is exported in `onnx/nodes.rs`.

mod conv_norm_act;
mod tokens;

pub(crate) use self::conv_norm_act::{ConvNormAct, Indices, Modules, Names, pretrained_names};
pub(crate) use self::tokens::{
    AdapterNames, Embedding, NormLinearAct, Pooling, TokenKind, TokenOp, adapter_names,
    weight_and_bias,
};
use crate::layer::averages::Averages;
use crate::layer::{Layer, ProductSpec, Sign, Window};
use crate::map::Map;
use crate::optimizer::ParameterSpec;

/// The number of the value that enters a list.
pub(crate) const INPUT: usize = 0;

/// An operation, sized for one shard.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Op {
    ConvNormAct(ConvNormAct),
    AveragePool { input: usize, pooling: Averages },
    Tokens(TokenOp),
}

impl Op {
    /// The number of its main input.
    pub(crate) fn input(&self) -> usize {
        match self {
            Self::ConvNormAct(op) => op.input,
            Self::AveragePool { input, .. } => *input,
            Self::Tokens(op) => op.input,
        }
    }

    /// Whether a value is one of its inputs.
    pub(crate) fn reads(&self, number: usize) -> bool {
        match self {
            Self::ConvNormAct(op) => op.input == number || op.shortcut == Some(number),
            Self::AveragePool { input, .. } => *input == number,
            Self::Tokens(op) => op.input == number || op.shortcut() == Some(number),
        }
    }

    pub(crate) fn output(&self) -> Map {
        match self {
            Self::ConvNormAct(op) => op.output(),
            Self::AveragePool { pooling, .. } => pooling.output,
            Self::Tokens(op) => op.output(),
        }
    }

    /// The largest map that it computes on the way.
    pub(crate) fn largest_map(&self) -> Map {
        self.as_conv_norm_act().map_or(self.output(), |op| op.map)
    }

    /// The sign of its output, given the sign of its main input. 8-bit products depend on it.
    pub(crate) fn output_sign(&self, input: Sign) -> Sign {
        match self {
            Self::ConvNormAct(op) if op.has_relu => Sign::Unsigned,
            Self::ConvNormAct(_) | Self::Tokens(_) => Sign::Signed,
            Self::AveragePool { .. } => input,
        }
    }

    /// Its parameters. With `has_statistics`, those that it normalises keep running statistics.
    pub(crate) fn parameters(&self, has_statistics: bool) -> Vec<ParameterSpec> {
        match self {
            Self::ConvNormAct(op) => op.parameters(has_statistics),
            Self::AveragePool { .. } => Vec::new(),
            Self::Tokens(op) => op.parameters(),
        }
    }

    /// Multiply-accumulates of its forward pass for one sample.
    pub(crate) fn macs(&self) -> u64 {
        match self {
            Self::ConvNormAct(op) => op.weights().map_or(0, |weights| weights.macs()),
            Self::AveragePool { .. } => 0,
            Self::Tokens(op) => op.macs(),
        }
    }

    /// For each of its tensors, the name in a shard and the name in the published file of a pretrained network.
    pub(crate) fn published_names(&self, stage: usize) -> Vec<(String, String)> {
        match self {
            Self::ConvNormAct(op) => op.published_names(stage),
            Self::AveragePool { .. } => Vec::new(),
            Self::Tokens(op) => {
                op.tensor_shapes().into_iter().map(|(name, _)| (name.clone(), name)).collect()
            }
        }
    }

    pub(crate) fn has_adapter(&self) -> bool {
        matches!(self, Self::Tokens(op) if op.adapter().is_some())
    }

    pub(crate) fn as_conv_norm_act(&self) -> Option<&ConvNormAct> {
        if let Self::ConvNormAct(op) = self { Some(op) } else { None }
    }

    /// Its product with a matrix of weights.
    pub(crate) fn product(&self) -> Option<ProductSpec> {
        self.as_conv_norm_act()?.product
    }
}

/// Builds a list of operations, and knows the shape of each value.
#[derive(Debug)]
pub(crate) struct OpList {
    input: Map,
    ops: Vec<Op>,
}

impl OpList {
    pub(crate) fn new(input: Map) -> Self {
        Self { input, ops: Vec::new() }
    }

    /// The shape of a value.
    pub(crate) fn map(&self, number: usize) -> Map {
        number.checked_sub(1).map_or(self.input, |at| self.ops[at].output())
    }

    /// The shape of the last value.
    pub(crate) fn output(&self) -> Map {
        self.map(self.ops.len())
    }

    /// A convolution of a value, with normalisation and ReLU, for [`OpList::push`].
    pub(crate) fn convolution(
        &self,
        names: Names,
        input: usize,
        channels: usize,
        window: Window,
    ) -> ConvNormAct {
        let layer = Layer::Convolution { channels, pools: false };
        ConvNormAct::new(names, input, ProductSpec { window, ..layer.on(self.map(input)) })
    }

    /// Returns the number of the output.
    pub(crate) fn push(&mut self, op: ConvNormAct) -> usize {
        self.ops.push(Op::ConvNormAct(op));
        self.ops.len()
    }

    /// Appends an operation of a transformer. Returns the number of its output, which has these channels.
    pub(crate) fn tokens(&mut self, input: usize, channels: usize, kind: TokenKind) -> usize {
        self.ops.push(Op::Tokens(TokenOp { input, input_map: self.map(input), channels, kind }));
        self.ops.len()
    }

    /// Pools a value to the shape `output`, unless it has that shape. Returns the number of the result.
    pub(crate) fn average(&mut self, input: usize, output: Map) -> usize {
        let Some(pooling) = Averages::between(self.map(input), output) else { return input };
        self.ops.push(Op::AveragePool { input, pooling });
        self.ops.len()
    }

    pub(crate) fn finish(self) -> Vec<Op> {
        self.ops
    }
}

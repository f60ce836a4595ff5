//! The operations of a vision transformer. Its values are maps of one column: any class token, then the patches.

use crate::map::{Layout, Map};
use crate::optimizer::{Group, ParameterSpec};

const ADAPTER_RANK: usize = 8;

/// An operation on tokens. Its weights are frozen, and its mathematics is in `backbone/tokens`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TokenOp {
    /// The value that it reads, and its shape.
    pub(crate) input: usize,
    pub(crate) input_map: Map,
    /// The channels of its output.
    pub(crate) channels: usize,
    pub(crate) kind: TokenKind,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum TokenKind {
    Embedding(Embedding),
    Linear(NormLinearAct),
    /// Self-attention. Its input has the queries, keys and values side by side.
    Attention {
        heads: usize,
    },
    Pooling(Pooling),
    FirstToken,
}

/// What stands for all tokens of a photo.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pooling {
    ClassTokenAndMean,
    Mean,
}

impl Pooling {
    pub(crate) fn vectors(self) -> usize {
        match self {
            Self::ClassTokenAndMean => 2,
            Self::Mean => 1,
        }
    }
}

/// Projects each patch of a photo, puts any class token in front, and adds the position embeddings.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Embedding {
    /// The side of a patch, in pixels.
    pub(crate) patch: usize,
    /// The side of the published grid of position embeddings.
    pub(crate) grid: usize,
    /// The published names of a module and two tensors.
    pub(crate) projection: &'static str,
    pub(crate) class_token: Option<&'static str>,
    pub(crate) positions: &'static str,
}

impl Embedding {
    pub(crate) fn class_tokens(&self) -> usize {
        self.class_token.iter().len()
    }

    /// Networks without a class token publish a plain table.
    pub(crate) fn positions_shape(&self, channels: usize) -> Vec<usize> {
        let patches = self.grid * self.grid;
        if self.class_token.is_some() {
            vec![1, 1 + patches, channels]
        } else {
            vec![patches, channels]
        }
    }
}

/// LayerNorm, product, LayerScale, GELU and shortcut, in this order. All but the product are optional.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct NormLinearAct {
    /// The published name of the list of blocks, and the index in it. The other names are within that block, if there is one.
    pub(crate) blocks: &'static str,
    pub(crate) block: Option<usize>,
    pub(crate) norm: Option<&'static str>,
    pub(crate) epsilon: f32,
    /// Linear modules whose outputs stand side by side.
    pub(crate) modules: &'static [&'static str],
    pub(crate) layer_scale: Option<&'static str>,
    pub(crate) has_gelu: bool,
    /// The value that is added to the result.
    pub(crate) shortcut: Option<usize>,
    pub(crate) adapter: Option<AdapterNames>,
}

/// The names of an adapter's parameters within its shard.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AdapterNames {
    pub(crate) down: &'static str,
    pub(crate) up: &'static str,
    pub(crate) bias: &'static str,
}

macro_rules! adapter_names {
    ($block:literal, $name:literal) => {
        $crate::ops::AdapterNames {
            down: concat!($block, ".", $name, ".down"),
            up: concat!($block, ".", $name, ".up"),
            bias: concat!($block, ".", $name, ".bias"),
        }
    };
}
pub(crate) use adapter_names;

impl NormLinearAct {
    /// The whole published name of a part of its block.
    pub(crate) fn name(&self, part: &str) -> String {
        self.block
            .map_or_else(|| part.to_owned(), |block| format!("{}.{block}.{part}", self.blocks))
    }
}

/// The names of a module's two tensors.
pub(crate) fn weight_and_bias(module: &str) -> [String; 2] {
    [format!("{module}.weight"), format!("{module}.bias")]
}

impl TokenOp {
    pub(crate) fn output(&self) -> Map {
        let tokens = match self.kind {
            TokenKind::Embedding(embedding) => (self.input_map.height / embedding.patch)
                .saturating_pow(2)
                .saturating_add(embedding.class_tokens()),
            TokenKind::Pooling(_) | TokenKind::FirstToken => 1,
            TokenKind::Linear(_) | TokenKind::Attention { .. } => self.input_map.height,
        };
        Map { channels: self.channels, height: tokens, width: 1 }
    }

    pub(crate) fn shortcut(&self) -> Option<usize> {
        if let TokenKind::Linear(linear) = self.kind { linear.shortcut } else { None }
    }

    pub(crate) fn adapter(&self) -> Option<AdapterNames> {
        if let TokenKind::Linear(linear) = self.kind { linear.adapter } else { None }
    }

    /// Both factors have the rank as their rows, because a change has a scale for each row.
    pub(super) fn parameters(&self) -> Vec<ParameterSpec> {
        let Some(AdapterNames { down, up, bias }) = self.adapter() else { return Vec::new() };
        let rank = Layout::of(Map::flat(ADAPTER_RANK));
        vec![
            ParameterSpec::new(down, Group::Weights, rank, self.input_map.channels),
            ParameterSpec::new(up, Group::Weights, rank, self.channels),
            ParameterSpec::bias(bias, self.channels),
        ]
    }

    pub(super) fn macs(&self) -> u64 {
        let macs = match self.kind {
            TokenKind::Embedding(_) | TokenKind::Linear(_) => {
                self.input_map.values() * self.channels
            }
            TokenKind::Attention { .. } => 2 * self.input_map.height * self.output().values(),
            TokenKind::Pooling(_) | TokenKind::FirstToken => 0,
        };
        macs as u64
    }

    /// The name and shape of each tensor that it reads from the published file.
    pub(crate) fn tensor_shapes(&self) -> Vec<(String, Vec<usize>)> {
        let channels = self.channels;
        let inputs = self.input_map.channels;
        let mut shapes = Vec::new();
        let mut add_module = |name: &str, weight_shape: &[usize]| {
            let [weight, bias] = weight_and_bias(name);
            shapes.extend([(weight, weight_shape.to_vec()), (bias, vec![weight_shape[0]])]);
        };
        match self.kind {
            TokenKind::Embedding(embedding) => {
                add_module(
                    embedding.projection,
                    &[channels, inputs, embedding.patch, embedding.patch],
                );
                shapes.extend(
                    embedding.class_token.map(|name| (name.to_owned(), vec![1, 1, channels])),
                );
                shapes.push((embedding.positions.to_owned(), embedding.positions_shape(channels)));
            }
            TokenKind::Linear(linear) => {
                if let Some(norm) = linear.norm {
                    add_module(&linear.name(norm), &[inputs]);
                }
                for module in linear.modules {
                    add_module(&linear.name(module), &[channels / linear.modules.len(), inputs]);
                }
                shapes.extend(linear.layer_scale.map(|name| (linear.name(name), vec![channels])));
            }
            TokenKind::Attention { .. } | TokenKind::Pooling(_) | TokenKind::FirstToken => {}
        }
        shapes
    }
}

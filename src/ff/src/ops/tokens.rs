//! The operations of a vision transformer. Its values are maps of one column: the class token, then the patches.

use crate::map::Map;

/// An operation whose output is tokens. These run only frozen, in `backbone/tokens`.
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
}

/// Projects each patch of a photo, puts the class token in front, and adds the position embeddings.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Embedding {
    /// The side of a patch, in pixels.
    pub(crate) patch: usize,
    /// The side of the published grid of position embeddings.
    pub(crate) grid: usize,
    /// The published names of a module and two tensors.
    pub(crate) projection: &'static str,
    pub(crate) class_token: &'static str,
    pub(crate) positions: &'static str,
}

/// LayerNorm, product, LayerScale, GELU and shortcut, in this order. All but the product are optional.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct NormLinearAct {
    /// The published name of the list of blocks, and the index in it. The other names are within that block.
    pub(crate) blocks: &'static str,
    pub(crate) block: usize,
    pub(crate) norm: Option<&'static str>,
    /// Linear modules whose outputs stand side by side.
    pub(crate) modules: &'static [&'static str],
    pub(crate) layer_scale: Option<&'static str>,
    pub(crate) has_gelu: bool,
    /// The value that is added to the result.
    pub(crate) shortcut: Option<usize>,
}

impl NormLinearAct {
    /// The whole published name of a part of its block.
    pub(crate) fn name(&self, part: &str) -> String {
        format!("{}.{}.{part}", self.blocks, self.block)
    }
}

/// The names of a module's two tensors.
pub(crate) fn weight_and_bias(module: &str) -> [String; 2] {
    [format!("{module}.weight"), format!("{module}.bias")]
}

impl TokenOp {
    pub(crate) fn output(&self) -> Map {
        let tokens = match self.kind {
            TokenKind::Embedding(embedding) => 1 + (self.input_map.height / embedding.patch).pow(2),
            TokenKind::Linear(_) | TokenKind::Attention { .. } => self.input_map.height,
        };
        Map { channels: self.channels, height: tokens, width: 1 }
    }

    pub(crate) fn shortcut(&self) -> Option<usize> {
        if let TokenKind::Linear(linear) = self.kind { linear.shortcut } else { None }
    }

    pub(super) fn macs(&self) -> u64 {
        let macs = match self.kind {
            TokenKind::Embedding(_) | TokenKind::Linear(_) => {
                self.input_map.values() * self.channels
            }
            TokenKind::Attention { .. } => 2 * self.input_map.height * self.output().values(),
        };
        macs as u64
    }

    /// The tensors that it reads from the published file.
    pub(super) fn tensor_names(&self) -> Vec<String> {
        match self.kind {
            TokenKind::Embedding(Embedding { projection, class_token, positions, .. }) => {
                [weight_and_bias(projection), [class_token, positions].map(str::to_owned)].concat()
            }
            TokenKind::Linear(linear) => {
                let modules = linear.norm.iter().chain(linear.modules);
                let of_modules = modules.flat_map(|module| weight_and_bias(&linear.name(module)));
                of_modules.chain(linear.layer_scale.map(|name| linear.name(name))).collect()
            }
            TokenKind::Attention { .. } => Vec::new(),
        }
    }
}

//! The operations of an encoder.

use super::Encoder;
use super::family::{HEAD_ATTENTION, HEAD_MLP, SublayerNames};
use crate::backbone::tuning::Tuning;
use crate::map::Map;
use crate::ops::{
    AdapterNames, Embedding, INPUT, NormLinearAct, Op, OpList, Pooling, TokenKind, adapter_names,
};

macro_rules! adapters_of_blocks {
    ($($block:literal)*) => {
        [$([
            [adapter_names!($block, "qkv"), adapter_names!($block, "proj")],
            [adapter_names!($block, "fc1"), adapter_names!($block, "fc2")],
        ]),*]
    };
}

/// By block of the largest possible group, sublayer and product.
static ADAPTERS: [[[AdapterNames; 2]; 2]; 16] =
    adapters_of_blocks!(0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15);

impl Encoder {
    /// Lists a stage or a group. With other `channels` than its width, the heads and the MLP scale along.
    pub(in crate::backbone) fn list_stage(
        &self,
        ops: &mut OpList,
        stage: usize,
        channels: usize,
        tuning: Tuning,
    ) {
        let names = self.family.names();
        let mut tokens = INPUT;
        if stage == 0 {
            let embedding = Embedding {
                patch: self.patch.into(),
                grid: self.grid.into(),
                projection: names.projection,
                class_token: names.class_token,
                positions: names.positions,
            };
            tokens = ops.tokens(INPUT, channels, TokenKind::Embedding(embedding));
        }
        let is_tuned = tuning.freezes_weights && stage > 0;
        for (at, block) in self.blocks_of(stage, tuning).enumerate() {
            let adapters = |sublayer: usize| is_tuned.then(|| ADAPTERS[at][sublayer]);
            let [qkv, projection] = self.products(&names.attention, Some(block), adapters(0));
            let attended = self.attention(ops, tokens, channels, qkv);
            let projection = NormLinearAct { shortcut: Some(tokens), ..projection };
            let middle = ops.tokens(attended, channels, TokenKind::Linear(projection));
            tokens = self.mlp(ops, middle, self.products(&names.mlp, Some(block), adapters(1)));
        }
    }

    /// From the last block's tokens to the standardised output of the pooling head; empty if there is none.
    ///
    /// Its learnt query is the bias of an ordinary attention, whose tokens then all get the same result.
    pub(in crate::backbone) fn pooling_head(&self, tokens: Map) -> Vec<Op> {
        if !self.has_pooling_head {
            return Vec::new();
        }
        let channels = tokens.channels;
        let mut ops = OpList::new(tokens);
        let [qkv, projection] = self.products(&HEAD_ATTENTION, None, None);
        let attended = self.attention(&mut ops, INPUT, channels, qkv);
        let first = ops.tokens(attended, channels, TokenKind::FirstToken);
        let middle = ops.tokens(first, channels, TokenKind::Linear(projection));
        let output = self.mlp(&mut ops, middle, self.products(&HEAD_MLP, None, None));
        ops.tokens(output, channels, TokenKind::Pooling(Pooling::Mean));
        ops.finish()
    }

    fn products(
        &self,
        names: &SublayerNames,
        block: Option<usize>,
        adapters: Option<[AdapterNames; 2]>,
    ) -> [NormLinearAct; 2] {
        let common = NormLinearAct {
            blocks: self.family.names().blocks,
            block,
            epsilon: self.epsilon,
            ..NormLinearAct::default()
        };
        [
            NormLinearAct {
                norm: Some(names.norm),
                modules: names.first,
                adapter: adapters.map(|[first, _]| first),
                ..common
            },
            NormLinearAct {
                modules: names.second,
                layer_scale: names.layer_scale,
                adapter: adapters.map(|[_, second]| second),
                ..common
            },
        ]
    }

    fn attention(
        &self,
        ops: &mut OpList,
        input: usize,
        channels: usize,
        qkv: NormLinearAct,
    ) -> usize {
        let qkv = ops.tokens(input, channels.saturating_mul(3), TokenKind::Linear(qkv));
        let heads = channels / usize::from(self.width / self.heads);
        ops.tokens(qkv, channels, TokenKind::Attention { heads })
    }

    fn mlp(&self, ops: &mut OpList, input: usize, [up, down]: [NormLinearAct; 2]) -> usize {
        let channels = ops.map(input).channels;
        let width = channels.saturating_mul(self.mlp_width.into()) / usize::from(self.width);
        let hidden =
            ops.tokens(input, width, TokenKind::Linear(NormLinearAct { has_gelu: true, ..up }));
        ops.tokens(
            hidden,
            channels,
            TokenKind::Linear(NormLinearAct { shortcut: Some(input), ..down }),
        )
    }
}

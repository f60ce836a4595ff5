//! The forward pass of a text encoder.
//!
//! Rule: a text's features do not depend on the texts beside it. Their tokens are packed into one matrix without padding,
//! each token is rounded by itself, and attention stays within a chunk.

use std::iter::once;
use std::ops::Range;

use super::description::{MAX_CHUNKS, TextDescription};
use crate::backbone::fidelity::Fidelity;
use crate::backbone::tokens::attention;
use crate::backbone::tokens::functions::{gelu, standardize};
use crate::backbone::tokens::quantized::{Base, PackedWeights, SecondRows};
use crate::map::Map;
use crate::numerics::Inline;
use crate::numerics::reductions::{TINY, add, dot};
use crate::numerics::simd::vectorized;

/// Short chunks share their products up to this many tokens, whose activations fit the processor's cache.
const PACKED_TOKENS: usize = 128;

/// A text encoder with its frozen 8-bit weights.
#[derive(Debug)]
pub struct TextNetwork {
    pub(super) description: TextDescription,
    pub(super) words: Vec<u8>,
    pub(super) word_scales: Vec<f32>,
    pub(super) positions: Vec<f32>,
    pub(super) norm: LayerNorm,
    pub(super) blocks: Vec<Block>,
}

#[derive(Debug)]
pub(super) struct Block {
    pub(super) attention: Sublayer,
    pub(super) mlp: Sublayer,
}

#[derive(Debug)]
pub(super) struct Sublayer {
    pub(super) first: Linear,
    pub(super) second: Linear,
    pub(super) norm: LayerNorm,
}

#[derive(Debug)]
pub(super) struct Linear {
    pub(super) weights: PackedWeights,
    pub(super) bias: Vec<f32>,
}

#[derive(Debug)]
pub(super) struct LayerNorm {
    pub(super) gain: Vec<f32>,
    pub(super) bias: Vec<f32>,
    pub(super) epsilon: f32,
}

impl LayerNorm {
    fn apply(&self, tokens: &mut [f32]) {
        vectorized!(for token in tokens.chunks_exact_mut(self.gain.len()) {
            standardize(token, self.epsilon);
            for ((x, gain), bias) in token.iter_mut().zip(&self.gain).zip(&self.bias) {
                *x = *x * gain + bias;
            }
        });
    }
}

impl Sublayer {
    /// Returns the part of `buffer` that has the outputs.
    fn begin<'a>(
        &self,
        rows: SecondRows,
        tokens: &[f32],
        buffer: &'a mut Vec<f32>,
    ) -> &'a mut [f32] {
        let Linear { weights, bias } = &self.first;
        let len = tokens.len() / weights.inputs() * bias.len();
        buffer.resize(len.max(buffer.len()), 0.0);
        weights.add_product(rows, tokens, Base::Bias(bias), &mut buffer[..len]);
        &mut buffer[..len]
    }

    fn finish(&self, rows: SecondRows, hidden: &[f32], tokens: &mut [f32]) {
        self.second.weights.add_product(
            rows,
            hidden,
            Base::OutputsAndBias(&self.second.bias),
            tokens,
        );
        self.norm.apply(tokens);
    }
}

/// Chunks that pass through the network together.
#[derive(Default)]
struct Pack {
    /// The number of each chunk's text, and its part of `tokens`.
    chunks: Vec<(usize, Range<usize>)>,
    tokens: Vec<f32>,
    hidden: Vec<f32>,
    attended: Vec<f32>,
}

impl TextNetwork {
    /// Its sizes.
    #[must_use]
    pub fn description(&self) -> &TextDescription {
        &self.description
    }

    /// The features of each text in turn: the mean token after some blocks, each scaled to length 1. The ids come without
    /// special tokens. One beyond the vocabulary counts as its last word.
    #[must_use]
    pub fn features(&self, texts: &[Vec<u32>], fidelity: Fidelity) -> Vec<f32> {
        let width = self.description.width;
        let rows = match fidelity {
            Fidelity::Fast => SecondRows::NONE,
            Fidelity::Precise => SecondRows::every(1),
        };
        let mut sums = vec![0.0; texts.len() * self.description.features()];
        let mut pack = Pack::default();
        for (text, ids) in texts.iter().enumerate() {
            let chunks = ids.chunks(self.description.chunk_len()).take(MAX_CHUNKS);
            for chunk in chunks.chain(ids.is_empty().then_some(&ids[..])) {
                if pack.tokens.len() / width + chunk.len() > PACKED_TOKENS {
                    self.run(&mut pack, rows, &mut sums);
                }
                let start = pack.tokens.len();
                self.embed(chunk, &mut pack.tokens);
                pack.chunks.push((text, start..pack.tokens.len()));
            }
        }
        self.run(&mut pack, rows, &mut sums);
        for sum in sums.chunks_exact_mut(width) {
            let length = (dot(sum, sum) + TINY).sqrt();
            sum.iter_mut().for_each(|x| *x /= length);
        }
        sums
    }

    fn embed(&self, chunk: &[u32], tokens: &mut Vec<f32>) {
        let TextDescription { width, vocabulary, start_token, end_token, .. } = self.description;
        let ids = once(&start_token).chain(chunk).chain(once(&end_token));
        for (id, position) in ids.zip(self.positions.chunks_exact(width)) {
            let word = (*id as usize).min(vocabulary - 1);
            let scale = self.word_scales[word];
            let both = self.words[word * width..].iter().zip(position);
            tokens
                .extend(both.map(|(byte, offset)| scale * f32::from(byte.cast_signed()) + offset));
        }
    }

    /// Adds the tokens of the pooled blocks to the sums of their texts, and empties the pack.
    fn run(&self, pack: &mut Pack, rows: SecondRows, sums: &mut [f32]) {
        let Pack { chunks, tokens, hidden, attended } = pack;
        if chunks.is_empty() {
            return;
        }
        let TextDescription { width, heads, .. } = self.description;
        attended.resize(tokens.len(), 0.0);
        self.norm.apply(tokens);
        let mut first_feature = 0;
        for (number, block) in self.blocks.iter().enumerate() {
            let projected = block.attention.begin(rows, tokens, hidden);
            for (_, part) in chunks.iter() {
                let map = Map { channels: width, height: part.len() / width, width: 1 };
                let inputs = &projected[3 * part.start..3 * part.end];
                attention::run(map, heads, inputs, &mut attended[part.clone()], &Inline);
            }
            block.attention.finish(rows, attended, tokens);

            let widened = block.mlp.begin(rows, tokens, hidden);
            vectorized!(for x in widened.iter_mut() {
                *x = gelu(*x);
            });
            block.mlp.finish(rows, widened, tokens);

            if self.description.is_pooled(number) {
                for (text, part) in chunks.iter() {
                    let sum =
                        &mut sums[text * self.description.features() + first_feature..][..width];
                    tokens[part.clone()].chunks_exact(width).for_each(|token| add(sum, token));
                }
                first_feature += width;
            }
        }
        chunks.clear();
        tokens.clear();
    }
}

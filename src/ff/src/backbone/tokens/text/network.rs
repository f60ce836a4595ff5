//! A text encoder with its weights: its forward pass, its ONNX nodes, and the compact form of its published floats.
//!
//! Rule: a text's features do not depend on the texts beside it. Their tokens are packed into one matrix without padding,
//! each token is rounded by itself, and attention stays within a chunk.

use std::{iter::once, ops::Range};

use super::description::{
    EMBEDDING_NORM, LinearNames, MAX_CHUNKS, POSITIONS, SublayerNames, TOKEN_TYPES,
    TextDescription, WORDS,
};
use crate::{
    backbone::{
        fidelity::Fidelity,
        frozen::compact::names,
        frozen_op::TensorSource,
        tokens::{
            attention,
            functions::{gelu, standardize, write_gelu, write_layer_norm},
            quantized::{Base, PackedWeights, SecondRows},
        },
    },
    layer::quantized::{TOP, magnitude, scales},
    map::Map,
    network::{NetworkError, Tensor, find_tensor},
    numerics::{
        Inline,
        reductions::{TINY, add, byte, dot, largest, nearest},
        simd::vectorized,
    },
    onnx::{Attribute, OnnxGraph, OnnxValue},
    ops::weight_and_bias,
};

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

    fn write_onnx(&self, graph: &mut impl OnnxGraph, tokens: &OnnxValue) -> OnnxValue {
        let scaled = write_layer_norm(graph, tokens, &self.gain, self.epsilon);
        let bias = graph.floats(&[self.bias.len()], &self.bias);
        graph.op("Add", &[&scaled, &bias])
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

    fn write_finish(
        &self,
        graph: &mut impl OnnxGraph,
        hidden: &OnnxValue,
        tokens: &OnnxValue,
    ) -> OnnxValue {
        let term = self.second.write_onnx(graph, hidden);
        let sum = graph.op("Add", &[tokens, &term]);
        self.norm.write_onnx(graph, &sum)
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

    /// The nodes of [`TextNetwork::features`]. `ids` and `mask` are texts x tokens, with the special tokens, padded at the end.
    /// The nodes cut them into chunks.
    pub fn write_onnx(
        &self,
        graph: &mut impl OnnxGraph,
        ids: &OnnxValue,
        mask: &OnnxValue,
    ) -> OnnxValue {
        let TextDescription { width, heads, .. } = self.description;
        let chunks = self.write_chunks(graph, ids, mask);
        let chunk_len = graph.op("Shape", &[&chunks.places]);
        let [zero, one, masked] = [0.0, 1.0, MASKED].map(|number| graph.floats(&[], &[number]));

        let by_head =
            shape_with(graph, &[-1], &chunk_len, &[3 * heads as i64, (width / heads) as i64]);
        let bias = graph.op("Where", &[&chunks.is_token, &zero, &masked]);
        let bias = graph.op_with("Flatten", &[&bias], [("axis", Attribute::Int(2))]);
        let bias = graph.reshape(&bias, &[0, 1, 1, -1]);
        let weights = graph.op("Where", &[&chunks.is_token, &one, &zero]);
        let weights = graph.reshape(&weights, &[0, 1, -1]);
        let text_len = graph.op_with("Shape", &[&weights], [("start", Attribute::Int(2))]);
        let by_text = shape_with(graph, &[-1], &text_len, &[width as i64]);

        let mut tokens = self.write_embedding(graph, &chunks);
        let mut features = Vec::new();
        for (number, block) in self.blocks.iter().enumerate() {
            let projected = block.attention.first.write_onnx(graph, &tokens);
            let projected = graph.op("Reshape", &[&projected, &by_head]);
            let attended = attention::write_heads(graph, width, heads, &projected, Some(&bias));
            tokens = block.attention.write_finish(graph, &attended, &tokens);
            let widened = block.mlp.first.write_onnx(graph, &tokens);
            let widened = write_gelu(graph, &widened);
            tokens = block.mlp.write_finish(graph, &widened, &tokens);
            if self.description.is_pooled(number) {
                let of_texts = graph.op("Reshape", &[&tokens, &by_text]);
                let sum = graph.op("MatMul", &[&weights, &of_texts]);
                let sum = graph.flatten(&sum);
                features.push(graph.op("LpNormalization", &[&sum]));
            }
        }
        graph.op_with("Concat", &Vec::from_iter(&features), [("axis", Attribute::Int(1))])
    }

    fn write_chunks(
        &self,
        graph: &mut impl OnnxGraph,
        ids: &OnnxValue,
        mask: &OnnxValue,
    ) -> Chunks {
        let description = &self.description;
        let chunk_len = description.chunk_len() as i64;
        let padded_len = graph.op_with("Shape", &[ids], [("start", Attribute::Int(1))]);
        let places = first_of(graph, 0..description.window() as i64, &padded_len);

        // Without the two special tokens, and rounded up.
        let count = int_op(graph, "Add", &padded_len, &[chunk_len - 3]);
        let count = int_op(graph, "Div", &count, &[chunk_len]);
        let count = int_op(graph, "Max", &count, &[1]);
        let starts = first_of(graph, (0..MAX_CHUNKS as i64).map(|chunk| chunk * chunk_len), &count);
        let starts = graph.reshape(&starts, &[-1, 1]);

        let sources = graph.op("Add", &[&starts, &places]);
        let last = int_op(graph, "Sub", &padded_len, &[1]);
        let sources = graph.op("Min", &[&sources, &last]);
        let mut ids = graph.op_with("Gather", &[ids, &sources], [("axis", Attribute::Int(1))]);

        // The place of each chunk's end token.
        let lengths = int_op(graph, "ReduceSum", mask, &[1]);
        let lengths = graph.reshape(&lengths, &[-1, 1, 1]);
        let ends = graph.op("Sub", &[&lengths, &starts]);
        let ends = int_op(graph, "Sub", &ends, &[1]);
        let ends = int_op(graph, "Min", &ends, &[chunk_len + 1]);
        let is_start = int_op(graph, "Equal", &places, &[0]);
        let is_end = graph.op("Equal", &[&places, &ends]);
        for (is_special, id) in
            [(is_start, description.start_token), (is_end, description.end_token)]
        {
            let id = graph.ints(&[id.into()]);
            ids = graph.op("Where", &[&is_special, &id, &ids]);
        }

        let has_words = int_op(graph, "Greater", &ends, &[1]);
        let is_first = int_op(graph, "Equal", &starts, &[0]);
        let is_used = graph.op("Or", &[&has_words, &is_first]);
        let is_inside = graph.op("LessOrEqual", &[&places, &ends]);
        Chunks { ids, is_token: graph.op("And", &[&is_used, &is_inside]), places }
    }

    fn write_embedding(&self, graph: &mut impl OnnxGraph, chunks: &Chunks) -> OnnxValue {
        let TextDescription { width, vocabulary, .. } = self.description;
        let words = graph.quantized(&[vocabulary, width], self.words.clone(), &self.word_scales);
        let words = graph.op("Gather", &[&words, &chunks.ids]);
        let positions = graph.floats(&[self.description.window(), width], &self.positions);
        let positions = graph.op("Gather", &[&positions, &chunks.places]);
        let sum = graph.op("Add", &[&words, &positions]);
        let tokens = graph.reshape_samples(&sum, &[width]);
        self.norm.write_onnx(graph, &tokens)
    }

    /// Loads the compact form. `words` are the bytes of [`TextDescription::COMPACT_WORDS`], which are too many to pass
    /// through floats.
    ///
    /// # Errors
    /// If a tensor is missing, has the wrong shape or is not finite.
    pub fn from_source(
        description: TextDescription,
        words: Vec<u8>,
        read: &mut TensorSource<'_>,
    ) -> Result<Self, NetworkError> {
        let TextDescription { vocabulary, width, depth, .. } = description;
        if words.len() != vocabulary * width {
            let name = TextDescription::COMPACT_WORDS.to_owned();
            return Err(NetworkError::Tensor { name, shape: vec![vocabulary, width] });
        }

        let mut blocks = Vec::new();
        for block in 0..depth {
            let [attention, mlp] =
                description.sublayers(block).map(|names| description.load_sublayer(&names, read));
            blocks.push(Block { attention: attention?, mlp: mlp? });
        }
        Ok(Self {
            description,
            words,
            word_scales: take(read, WORD_SCALES, &[vocabulary])?,
            positions: take(read, COMPACT_POSITIONS, &[description.window(), width])?,
            norm: description.load_norm(EMBEDDING_NORM, read)?,
            blocks,
        })
    }
}

/// Added to the attention scores of padding.
const MASKED: f32 = -1e9;

struct Chunks {
    /// Texts x chunks x tokens.
    ids: OnnxValue,
    /// Texts x chunks x tokens; false for padding.
    is_token: OnnxValue,
    /// The numbers of a chunk's tokens, from 0.
    places: OnnxValue,
}

fn int_op(graph: &mut impl OnnxGraph, kind: &str, value: &OnnxValue, ints: &[i64]) -> OnnxValue {
    let ints = graph.ints(ints);
    graph.op(kind, &[value, &ints])
}

/// Up to `count` of these numbers.
fn first_of(
    graph: &mut impl OnnxGraph,
    numbers: impl Iterator<Item = i64>,
    count: &OnnxValue,
) -> OnnxValue {
    let numbers = graph.ints(&Vec::from_iter(numbers));
    let zero = graph.ints(&[0]);
    graph.op("Slice", &[&numbers, &zero, count])
}

/// A shape with one extent that is known only when the graph runs.
fn shape_with(
    graph: &mut impl OnnxGraph,
    before: &[i64],
    extent: &OnnxValue,
    after: &[i64],
) -> OnnxValue {
    let [before, after] = [before, after].map(|extents| graph.ints(extents));
    graph.op_with("Concat", &[&before, extent, &after], [("axis", Attribute::Int(0))])
}

impl Linear {
    fn write_onnx(&self, graph: &mut impl OnnxGraph, tokens: &OnnxValue) -> OnnxValue {
        self.weights.write_onnx(graph, tokens, &self.bias)
    }
}

const WORD_SCALES: &str = "words.scales";

/// The tensor with the position embeddings of one window, with the token type added.
const COMPACT_POSITIONS: &str = "positions";

/// The values of a tensor, if they have this shape and are finite.
fn take(
    read: &mut TensorSource<'_>,
    name: &str,
    shape: &[usize],
) -> Result<Vec<f32>, NetworkError> {
    let found = read(name);
    find_tensor(found.as_slice(), name, shape)?;
    Ok(found.map(|tensor| tensor.data).unwrap_or_default())
}

impl TextDescription {
    /// Converts the tensors of its file to the compact form, one module at a time.
    ///
    /// # Errors
    /// If a tensor is missing, has the wrong shape or is not finite.
    pub fn quantize(
        &self,
        read: &mut TensorSource<'_>,
        write: &mut dyn FnMut(Tensor),
    ) -> Result<(), NetworkError> {
        self.quantize_embeddings(read, write)?;
        let mut norms = vec![EMBEDDING_NORM.to_owned()];
        for sublayer in (0..self.depth).flat_map(|block| self.sublayers(block)) {
            sublayer.first.quantize(read, write)?;
            sublayer.second.quantize(read, write)?;
            norms.push(sublayer.norm);
        }
        for name in norms.iter().flat_map(|norm| weight_and_bias(norm)) {
            write(Tensor::new(&name, &[self.width], &take(read, &name, &[self.width])?));
        }
        Ok(())
    }

    fn quantize_embeddings(
        &self,
        read: &mut TensorSource<'_>,
        write: &mut dyn FnMut(Tensor),
    ) -> Result<(), NetworkError> {
        let width = self.width;
        let shape = vec![self.vocabulary, width];
        let mut words = take(read, WORDS, &shape)?;
        let mut word_scales = Vec::new();
        for word in words.chunks_exact_mut(width) {
            let (scale, inverse) = scales(magnitude(largest(word)), TOP);
            word.iter_mut().for_each(|x| *x = nearest(*x * inverse));
            word_scales.push(scale);
        }
        write(Tensor { name: Self::COMPACT_WORDS.to_owned(), shape, data: words });
        write(Tensor::new(WORD_SCALES, &[self.vocabulary], &word_scales));

        let mut all = take(read, POSITIONS, &[self.positions, width])?;
        let positions = &mut all[self.first_position * width..][..self.window() * width];
        if self.token_types > 0 {
            let types = take(read, TOKEN_TYPES, &[self.token_types, width])?;
            for position in positions.chunks_exact_mut(width) {
                add(position, &types[..width]);
            }
        }
        write(Tensor::new(COMPACT_POSITIONS, &[self.window(), width], positions));
        Ok(())
    }

    fn load_norm(
        &self,
        name: &str,
        read: &mut TensorSource<'_>,
    ) -> Result<LayerNorm, NetworkError> {
        let [gain, bias] = weight_and_bias(name).map(|name| take(read, &name, &[self.width]));
        Ok(LayerNorm { gain: gain?, bias: bias?, epsilon: self.epsilon })
    }

    fn load_sublayer(
        &self,
        names: &SublayerNames,
        read: &mut TensorSource<'_>,
    ) -> Result<Sublayer, NetworkError> {
        Ok(Sublayer {
            first: names.first.load(read)?,
            second: names.second.load(read)?,
            norm: self.load_norm(&names.norm, read)?,
        })
    }
}

impl LinearNames {
    fn quantize(
        &self,
        read: &mut TensorSource<'_>,
        write: &mut dyn FnMut(Tensor),
    ) -> Result<(), NetworkError> {
        let mut weights = Vec::new();
        let mut biases = Vec::new();
        for [weight, bias] in self.modules.iter().map(|module| weight_and_bias(module)) {
            weights.extend(take(read, &weight, &[self.outputs, self.inputs])?);
            biases.extend(take(read, &bias, &[self.outputs])?);
        }
        let rows = Vec::from_iter(weights.chunks_exact(self.inputs));
        let packed = PackedWeights::new(&rows, &vec![1.0; rows.len()]);
        for tensor in packed.compact(&self.modules[0], &biases) {
            write(tensor);
        }
        Ok(())
    }

    fn load(&self, read: &mut TensorSource<'_>) -> Result<Linear, NetworkError> {
        let outputs = self.modules.len() * self.outputs;
        let [integers, scales, bias] = names(&self.modules[0]);
        let bytes =
            Vec::from_iter(take(read, &integers, &[outputs, self.inputs])?.into_iter().map(byte));
        Ok(Linear {
            weights: PackedWeights::from_bytes(&bytes, take(read, &scales, &[outputs])?),
            bias: take(read, &bias, &[outputs])?,
        })
    }
}

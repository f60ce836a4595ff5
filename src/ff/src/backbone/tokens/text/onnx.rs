//! A text encoder as ONNX nodes. They take a padded batch as tokenizers make it, and cut it into chunks themselves.

use super::description::{MAX_CHUNKS, TextDescription};
use super::network::{LayerNorm, Linear, Sublayer, TextNetwork};
use crate::backbone::tokens::attention;
use crate::backbone::tokens::functions::{write_gelu, write_layer_norm};
use crate::onnx::{Attribute, OnnxGraph, OnnxValue};

/// Added to the attention scores of padding.
const MASKED: f32 = -1e9;

struct Chunks {
    /// Texts x chunks x tokens.
    ids: OnnxValue,
    /// The same; false for padding.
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

impl LayerNorm {
    fn write_onnx(&self, graph: &mut impl OnnxGraph, tokens: &OnnxValue) -> OnnxValue {
        let scaled = write_layer_norm(graph, tokens, &self.gain, self.epsilon);
        let bias = graph.floats(&[self.bias.len()], &self.bias);
        graph.op("Add", &[&scaled, &bias])
    }
}

impl Linear {
    fn write_onnx(&self, graph: &mut impl OnnxGraph, tokens: &OnnxValue) -> OnnxValue {
        self.weights.write_onnx(graph, tokens, &self.bias)
    }
}

impl Sublayer {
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

impl TextNetwork {
    /// The nodes of [`TextNetwork::features`]. `ids` and `mask` are texts x tokens, with the special tokens, padded at the end.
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
}

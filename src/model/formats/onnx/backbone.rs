//! The way from a photo of any size through a ResNet, as ONNX operations.
//!
//! Resizing is two matrix products, because OpenCV has no `Resize` with antialiasing.

use super::graph::{Graph, Number, Setting, Value};
use crate::{
    data::{BackboneId, Frame},
    ff::{FoldedConvolution, ResNet},
};

/// Adds the input `image`, and returns its square as whole numbers from 0 to 255.
pub(super) fn photo(graph: &mut Graph, frame: Frame) -> Value {
    let image = graph.photo_input("image");
    let pixels = graph.cast(&image, Number::F32);
    square(graph, &pixels, frame)
}

/// The features of such a square, as whole numbers from 0 to 255.
pub(super) fn features(
    graph: &mut Graph,
    id: &BackboneId,
    resnet: &ResNet,
    pixels: &Value,
) -> Value {
    let mut maps = stages(graph, resnet, pixels);
    let mut scales = resnet.stage_scales();
    if id.side().is_none() {
        (maps, scales) = (maps.pop().into_iter().collect(), &[ResNet::SCALE]);
    }
    let scaled = |(map, scale): (&Value, &f32)| {
        let means = graph.op("GlobalAveragePool", &[map]);
        let roots = graph.op("Sqrt", &[&means]);
        graph.scalar_op("Mul", &roots, *scale)
    };
    let each: Vec<Value> = maps.iter().zip(scales).map(scaled).collect();
    let scaled =
        graph.op_with("Concat", &each.iter().collect::<Vec<_>>(), [("axis", Setting::Int(1))]);
    as_bytes(graph, &scaled)
}

/// The mean of each channel of the last stage.
pub(super) fn last_means(graph: &mut Graph, resnet: &ResNet, pixels: &Value) -> Value {
    let maps = stages(graph, resnet, pixels);
    graph.op("GlobalAveragePool", &[maps.last().unwrap_or(pixels)])
}

/// The output of each stage.
fn stages(graph: &mut Graph, backbone: &ResNet, pixels: &Value) -> Vec<Value> {
    let [means, deviations] = [ResNet::MEANS, ResNet::DEVIATIONS]
        .map(|it| graph.floats(&[1, 3, 1, 1], &it.map(|x| 255.0 * x)));
    let centred = graph.op("Sub", &[pixels, &means]);
    let normalized = graph.op("Div", &[&centred, &deviations]);
    let stem = convolved(graph, backbone.stem(), &normalized);
    let stem = graph.op("Relu", &[&stem]);
    let mut below = graph.op_with("MaxPool", &[&stem], window(3, 2));
    let mut maps = Vec::new();
    for block in backbone.blocks() {
        let inner = convolved(graph, &block.first, &below);
        let inner = graph.op("Relu", &[&inner]);
        let result = convolved(graph, &block.second, &inner);
        let skipped =
            block.shortcut.as_ref().map(|it| convolved(graph, it, &below)).unwrap_or(below);
        let sum = graph.op("Add", &[&result, &skipped]);
        below = graph.op("Relu", &[&sum]);
        maps.push(below.clone());
    }
    // A stage has two blocks.
    maps.into_iter().skip(1).step_by(2).collect()
}

fn window(side: usize, stride: usize) -> [(&'static str, Setting); 3] {
    let ints = |value: usize, count: usize| Setting::Ints(vec![value as i64; count]);
    [("kernel_shape", ints(side, 2)), ("strides", ints(stride, 2)), ("pads", ints(side / 2, 4))]
}

fn convolved(graph: &mut Graph, convolution: &FoldedConvolution, values: &Value) -> Value {
    let (filters, bias) = (convolution.filters(), convolution.bias());
    let (weight, bias) =
        (graph.floats(&filters.shape, &filters.data), graph.floats(&[bias.len()], bias));
    graph.op_with("Conv", &[values, &weight, &bias], window(filters.shape[2], convolution.stride()))
}

/// Rounds to whole numbers from 0 to 255.
fn as_bytes(graph: &mut Graph, values: &Value) -> Value {
    let values = graph.scalar_op("Add", values, 0.5);
    let values = graph.op("Floor", &[&values]);
    clipped(graph, &values, [0.0, 255.0])
}

fn clipped(graph: &mut Graph, values: &Value, [low, high]: [f32; 2]) -> Value {
    let values = graph.scalar_op("Max", values, low);
    graph.scalar_op("Min", &values, high)
}

/// The resized central square, as in `picture/bicubic.rs` of the data package.
fn square(graph: &mut Graph, pixels: &Value, frame: Frame) -> Value {
    let shape = graph.op("Shape", &[pixels]);
    let [height, width] = [2, 3].map(|axis| {
        let axis = graph.ints(&[axis]);
        graph.op("Gather", &[&shape, &axis])
    });
    let short = graph.op("Min", &[&height, &width]);
    let [down, across] = [height, width].map(|length| {
        weights(graph, frame, &length, if frame.is_squeezed() { &length } else { &short })
    });
    let across = graph.op_with("Transpose", &[&across], [("perm", Setting::Ints(vec![1, 0]))]);
    let narrow = graph.op("MatMul", &[pixels, &across]);
    let narrow = as_bytes(graph, &narrow);
    let small = graph.op("MatMul", &[&down, &narrow]);
    let small = as_bytes(graph, &small);
    graph.reshape(&small, &[-1, 3, frame.side() as i64, frame.side() as i64])
}

/// The matrix that resizes and crops an axis: side x `length`.
fn weights(graph: &mut Graph, frame: Frame, length: &Value, short: &Value) -> Value {
    let side = graph.ints(&[frame.resized() as i64]);
    let resized = graph.op("Mul", &[length, &side]);
    let resized = graph.op("Div", &[&resized, short]);
    let [length, resized] = [length, &resized].map(|it| graph.cast(it, Number::F32));
    let scale = graph.op("Div", &[&length, &resized]);
    let offset = graph.scalar_op("Sub", &resized, frame.side() as f32);
    let offset = graph.scalar_op("Mul", &offset, 0.5);
    let offset = graph.op("Round", &[&offset]);
    let centres: Vec<f32> = (0..frame.side()).map(|at| at as f32 + 0.5).collect();
    let centres = graph.floats(&[frame.side(), 1], &centres);
    let centres = graph.op("Add", &[&centres, &offset]);
    let centres = graph.op("Mul", &[&centres, &scale]);
    let (first, end, step) =
        (graph.number(0.5), graph.op("Squeeze", &[&length]), graph.number(1.0));
    let positions = graph.op("Range", &[&first, &end, &step]);
    let distances = graph.op("Sub", &[&positions, &centres]);
    let distances = graph.op("Abs", &[&distances]);
    let width = graph.scalar_op("Max", &scale, 1.0);
    let distances = graph.op("Div", &[&distances, &width]);
    // Each piece of the cubic kernel is zero at the ends of its range, so clipping selects the right one.
    let near = polynomial(graph, &distances, [0.0, 1.0], [1.5, -2.5, 0.0, 1.0]);
    let far = polynomial(graph, &distances, [1.0, 2.0], [-0.5, 2.5, -4.0, 2.0]);
    let weights = graph.op("Add", &[&near, &far]);
    let axes = graph.ints(&[1]);
    let totals = graph.op("ReduceSum", &[&weights, &axes]);
    graph.op("Div", &[&weights, &totals])
}

/// A cubic polynomial of the clipped values; the highest coefficient comes first.
fn polynomial(graph: &mut Graph, values: &Value, range: [f32; 2], coefficients: [f32; 4]) -> Value {
    let x = clipped(graph, values, range);
    let first = graph.number(coefficients[0]);
    coefficients[1..].iter().fold(first, |sum, coefficient| {
        let product = graph.op("Mul", &[&x, &sum]);
        graph.scalar_op("Add", &product, *coefficient)
    })
}

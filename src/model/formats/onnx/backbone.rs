//! The way from a photo of any size to its features, as ONNX operations.
//!
//! Resizing is two matrix products, because OpenCV has no `Resize` with antialiasing.

use std::sync::Arc;

use super::graph::{Graph, Number};
use crate::{
    data::{BackboneId, Frame},
    ff::{Attribute, FrozenNetwork, OnnxGraph as _, OnnxValue},
};

/// Adds the input `image`, and returns it as floats.
pub(super) fn photo(graph: &mut Graph) -> OnnxValue {
    let image = graph.photo_input("image");
    graph.cast(&image, Number::F32)
}

/// The features of a [`square`], as whole numbers from 0 to 255.
pub(super) fn features(
    graph: &mut Graph,
    id: &BackboneId,
    frozen: &[Arc<FrozenNetwork>],
    pixels: &OnnxValue,
) -> OnnxValue {
    let frame = id.frame();
    let mut each = Vec::new();
    for (at, (id, network)) in id.networks().zip(frozen).enumerate() {
        let own = if at == 0 && id.frame() == frame {
            pixels.clone()
        } else {
            square(graph, pixels, id.frame())
        };
        each.extend(network.write_features(
            graph,
            id.frame().side(),
            &own,
            id.is_last_stage_only(),
        ));
    }

    let scaled =
        graph.op_with("Concat", &each.iter().collect::<Vec<_>>(), [("axis", Attribute::Int(1))]);
    as_bytes(graph, &scaled)
}

/// Rounds to whole numbers from 0 to 255.
fn as_bytes(graph: &mut Graph, values: &OnnxValue) -> OnnxValue {
    let values = graph.scalar_op("Add", values, 0.5);
    let values = graph.op("Floor", &[&values]);
    clipped(graph, &values, [0.0, 255.0])
}

fn clipped(graph: &mut Graph, values: &OnnxValue, [low, high]: [f32; 2]) -> OnnxValue {
    let values = graph.scalar_op("Max", values, low);
    graph.scalar_op("Min", &values, high)
}

/// The resized central square, as in `picture/bicubic.rs` of the data package.
pub(super) fn square(graph: &mut Graph, pixels: &OnnxValue, frame: Frame) -> OnnxValue {
    let shape = graph.op("Shape", &[pixels]);
    let [height, width] = [2, 3].map(|axis| {
        let axis = graph.ints(&[axis]);
        graph.op("Gather", &[&shape, &axis])
    });
    let short = graph.op("Min", &[&height, &width]);
    let [down, across] = [height, width].map(|length| {
        weights(graph, frame, &length, if frame.is_squeezed() { &length } else { &short })
    });
    let across = graph.transpose(&across, &[1, 0]);
    let narrow = graph.op("MatMul", &[pixels, &across]);
    let narrow = as_bytes(graph, &narrow);
    let small = graph.op("MatMul", &[&down, &narrow]);
    let small = as_bytes(graph, &small);
    graph.reshape(&small, &[-1, 3, frame.side() as i64, frame.side() as i64])
}

/// The matrix that resizes and crops an axis: side x `length`.
fn weights(graph: &mut Graph, frame: Frame, length: &OnnxValue, short: &OnnxValue) -> OnnxValue {
    let side = graph.ints(&[frame.resized() as i64]);
    let resized = graph.op("Mul", &[length, &side]);
    let resized = graph.op("Div", &[&resized, short]);
    let [length, resized] = [length, &resized].map(|size| graph.cast(size, Number::F32));
    let scale = graph.op("Div", &[&length, &resized]);
    let offset = graph.scalar_op("Sub", &resized, frame.side() as f32);
    let offset = graph.scalar_op("Mul", &offset, 0.5);
    let offset = graph.op("Round", &[&offset]);
    let centres: Vec<f32> = (0..frame.side()).map(|at| at as f32 + 0.5).collect();
    let centres = graph.floats(&[frame.side(), 1], &centres);
    let centres = graph.op("Add", &[&centres, &offset]);
    let centres = graph.op("Mul", &[&centres, &scale]);

    let first = graph.number(0.5);
    let end = graph.op("Squeeze", &[&length]);
    let step = graph.number(1.0);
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
fn polynomial(
    graph: &mut Graph,
    values: &OnnxValue,
    range: [f32; 2],
    coefficients: [f32; 4],
) -> OnnxValue {
    let x = clipped(graph, values, range);
    let first = graph.number(coefficients[0]);
    coefficients[1..].iter().fold(first, |sum, coefficient| {
        let product = graph.op("Mul", &[&x, &sum]);
        graph.scalar_op("Add", &product, *coefficient)
    })
}

//! The named outputs of an ONNX file.

use super::graph::{Graph, Number};
use crate::ff::{Attribute, NetworkSpec, NumberScale, OnnxGraph as _, OnnxValue};

/// `scores` rank the classes as the model's `outputs` do.
pub(super) fn write(
    graph: &mut Graph,
    network: &NetworkSpec,
    scores: &OnnxValue,
    outputs: &OnnxValue,
) {
    if let Some(scale) = network.target().as_number() {
        return write_number(graph, scale, outputs);
    }
    if let Some(labels) = network.target().as_labels() {
        let are_present = graph.scalar_op("GreaterOrEqual", outputs, labels.threshold());
        let are_present = graph.cast(&are_present, Number::I64);
        graph.output("labels", &are_present, Number::I64, &[network.classes]);
    } else {
        let attributes = [("axis", Attribute::Int(1)), ("keepdims", Attribute::Int(0))];
        let label = graph.op_with("ArgMax", &[scores], attributes);
        graph.output("label", &label, Number::I64, &[]);
    }
    graph.output("probabilities", outputs, Number::F32, &[network.classes]);
}

/// In double precision, because a number may be far larger than its deviation.
fn write_number(graph: &mut Graph, scale: &NumberScale, outputs: &OnnxValue) {
    let outputs = graph.reshape(outputs, &[-1]);
    let outputs = graph.cast(&outputs, Number::F64);
    let bounds = ["low", "high"].into_iter().zip(scale.bound_lines().into_iter().flatten());
    let [least, most] = scale.range();
    for (name, [slope, shift]) in [("value", [1.0, 0.0])].into_iter().chain(bounds) {
        let steps = [
            ("Mul", scale.unit() * slope),
            ("Add", scale.origin() + scale.unit() * shift),
            ("Max", least),
            ("Min", most),
        ];
        let value = steps.into_iter().fold(outputs.clone(), |value, (kind, number)| {
            let number = graph.doubles(&[number]);
            graph.op(kind, &[&value, &number])
        });
        graph.output(name, &value, Number::F64, &[]);
    }
}

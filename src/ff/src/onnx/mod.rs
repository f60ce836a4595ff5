//! The export of operations as ONNX nodes. The caller owns the graph and its file format.

mod network;
pub(crate) mod nodes;

/// The name of a value in a graph.
pub type OnnxValue = String;

/// An attribute of a node.
#[doc(hidden)]
#[derive(Debug)]
pub enum Attribute {
    Float(f32),
    Int(i64),
    Ints(Vec<i64>),
}

/// A graph that is being built. Every method returns the value that it adds.
pub trait OnnxGraph {
    /// A node with attributes.
    fn op_with(
        &mut self,
        kind: &str,
        inputs: &[&OnnxValue],
        attributes: impl IntoIterator<Item = (&'static str, Attribute)>,
    ) -> OnnxValue;

    /// A constant tensor.
    fn floats(&mut self, shape: &[usize], values: &[f32]) -> OnnxValue;

    /// A constant list.
    fn ints(&mut self, values: &[i64]) -> OnnxValue;

    /// A constant tensor of bytes in two's complement, converted to floats.
    fn signed_bytes(&mut self, shape: &[usize], bytes: Vec<u8>) -> OnnxValue;

    /// A constant tensor of bytes in two's complement, times a scale for each index of its first axis.
    fn quantized(&mut self, shape: &[usize], bytes: Vec<u8>, scales: &[f32]) -> OnnxValue {
        let integers = self.signed_bytes(shape, bytes);
        let mut of_scales = vec![1; shape.len()];
        of_scales[0] = scales.len();
        let scales = self.floats(&of_scales, scales);
        self.op("Mul", &[&integers, &scales])
    }

    /// A node without attributes.
    fn op(&mut self, kind: &str, inputs: &[&OnnxValue]) -> OnnxValue {
        self.op_with(kind, inputs, [])
    }

    /// An operation between a value and a scalar.
    fn scalar_op(&mut self, kind: &str, value: &OnnxValue, scalar: f32) -> OnnxValue {
        let scalar = self.floats(&[], &[scalar]);
        self.op(kind, &[value, &scalar])
    }

    /// The values with their axes in this order.
    fn transpose(&mut self, values: &OnnxValue, axes: &[i64]) -> OnnxValue {
        self.op_with("Transpose", &[values], [("perm", Attribute::Ints(axes.to_vec()))])
    }

    /// Reshapes to a batch of samples with this shape.
    fn reshape_samples(&mut self, values: &OnnxValue, sample: &[usize]) -> OnnxValue {
        let extents = sample.iter().map(|extent| *extent as i64);
        let shape: Vec<i64> = [-1].into_iter().chain(extents).collect();
        self.reshape(values, &shape)
    }

    /// One row per sample.
    fn flatten(&mut self, values: &OnnxValue) -> OnnxValue {
        self.op_with("Flatten", &[values], [("axis", Attribute::Int(1))])
    }

    /// `x W^T + b` for the inputs `[x, W]` or `[x, W, b]`.
    fn linear(&mut self, inputs: &[&OnnxValue]) -> OnnxValue {
        self.op_with("Gemm", inputs, [("transB", Attribute::Int(1))])
    }

    /// The values in another shape.
    fn reshape(&mut self, values: &OnnxValue, shape: &[i64]) -> OnnxValue {
        let shape = self.ints(shape);
        self.op("Reshape", &[values, &shape])
    }
}

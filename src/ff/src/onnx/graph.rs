//! What an export needs of an ONNX graph.

/// The name of a value in a graph.
#[doc(hidden)]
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
#[doc(hidden)]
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

    /// A node without attributes.
    fn op(&mut self, kind: &str, inputs: &[&OnnxValue]) -> OnnxValue {
        self.op_with(kind, inputs, [])
    }

    /// One row per sample.
    fn flatten(&mut self, values: &OnnxValue) -> OnnxValue {
        self.op_with("Flatten", &[values], [("axis", Attribute::Int(1))])
    }

    /// `x W^T + b` for the inputs `[x, W]` or `[x, W, b]`.
    fn linear(&mut self, inputs: &[&OnnxValue]) -> OnnxValue {
        self.op_with("Gemm", inputs, [("transB", Attribute::Int(1))])
    }

    /// The same values in another shape.
    fn reshape(&mut self, values: &OnnxValue, shape: &[i64]) -> OnnxValue {
        let shape = self.ints(shape);
        self.op("Reshape", &[values, &shape])
    }
}

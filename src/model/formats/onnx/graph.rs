//! A builder for ONNX graphs. Equal calls give equal bytes.

use std::collections::BTreeMap;

use prost::Message as _;

use super::proto::{
    AttributeProto, EntryProto, ExtentProto, GraphProto, ModelProto, NodeProto, OperatorSetProto,
    ShapeProto, TensorProto, TensorTypeProto, TypeProto, ValueProto,
};

/// The format and operator versions that onnxruntime has supported since 2022.
const IR_VERSION: i64 = 8;
const OPSET: i64 = 17;

/// The element type of a tensor.
#[derive(Clone, Copy, Debug)]
pub(super) enum Number {
    F32 = 1,
    U8 = 2,
    I64 = 7,
    F64 = 11,
}

/// The name of a value in the graph.
pub(super) type Value = String;

/// An attribute of an operation.
pub(super) enum Setting {
    Float(f32),
    Int(i64),
    Ints(Vec<i64>),
}

#[derive(Default)]
pub(super) struct Graph {
    inner: GraphProto,
    count: usize,
}

impl Graph {
    fn name(&mut self, of: &str) -> Value {
        self.count += 1;
        format!("{of}{}", self.count)
    }

    /// Adds an operation and returns its output.
    pub(super) fn op(&mut self, kind: &str, inputs: &[&Value]) -> Value {
        self.op_with(kind, inputs, [])
    }

    /// As [`Graph::op`], with attributes.
    pub(super) fn op_with<const N: usize>(
        &mut self,
        kind: &str,
        inputs: &[&Value],
        settings: [(&str, Setting); N],
    ) -> Value {
        let output = self.name(&kind.to_lowercase());
        let attribute = settings.map(|(name, setting)| {
            let none = AttributeProto { name: name.to_owned(), ..AttributeProto::default() };
            match setting {
                Setting::Float(f) => AttributeProto { f: Some(f), kind: 1, ..none },
                Setting::Int(i) => AttributeProto { i: Some(i), kind: 2, ..none },
                Setting::Ints(ints) => AttributeProto { ints, kind: 7, ..none },
            }
        });
        self.inner.node.push(NodeProto {
            input: inputs.iter().map(|&input| input.clone()).collect(),
            output: vec![output.clone()],
            name: output.clone(),
            op_type: kind.to_owned(),
            attribute: attribute.into(),
        });
        output
    }

    pub(super) fn cast(&mut self, value: &Value, to: Number) -> Value {
        self.op_with("Cast", &[value], [("to", Setting::Int(to as i64))])
    }

    /// An operation between a value and a scalar.
    pub(super) fn scalar_op(&mut self, kind: &str, value: &Value, scalar: f32) -> Value {
        let scalar = self.number(scalar);
        self.op(kind, &[value, &scalar])
    }

    /// One row per sample.
    pub(super) fn flatten(&mut self, values: &Value) -> Value {
        self.op_with("Flatten", &[values], [("axis", Setting::Int(1))])
    }

    /// `x W^T + b` for the inputs `[x, W]` or `[x, W, b]`.
    pub(super) fn linear(&mut self, inputs: &[&Value]) -> Value {
        self.op_with("Gemm", inputs, [("transB", Setting::Int(1))])
    }

    pub(super) fn reshape(&mut self, values: &Value, shape: &[i64]) -> Value {
        let shape = self.ints(shape);
        self.op("Reshape", &[values, &shape])
    }

    fn constant(&mut self, number: Number, shape: &[usize], raw_data: Vec<u8>) -> Value {
        let name = self.name("constant");
        let dims = shape.iter().map(|&extent| extent as i64).collect();
        let data_type = number as i32;
        self.inner.initializer.push(TensorProto { dims, data_type, name: name.clone(), raw_data });
        name
    }

    pub(super) fn floats(&mut self, shape: &[usize], values: &[f32]) -> Value {
        let bytes = values.iter().flat_map(|value| value.to_le_bytes()).collect();
        self.constant(Number::F32, shape, bytes)
    }

    /// A scalar constant.
    pub(super) fn number(&mut self, value: f32) -> Value {
        self.floats(&[], &[value])
    }

    pub(super) fn doubles(&mut self, values: &[f64]) -> Value {
        let bytes = values.iter().flat_map(|value| value.to_le_bytes()).collect();
        self.constant(Number::F64, &[values.len()], bytes)
    }

    pub(super) fn ints(&mut self, values: &[i64]) -> Value {
        let bytes = values.iter().flat_map(|value| value.to_le_bytes()).collect();
        self.constant(Number::I64, &[values.len()], bytes)
    }

    /// The type of an input or output, with a variable batch size.
    fn value(name: &str, number: Number, sample: &[usize]) -> ValueProto {
        let samples = ExtentProto { value: None, name: Some("samples".to_owned()) };
        let extent = |&extent: &usize| ExtentProto { value: Some(extent as i64), name: None };
        let dim = [samples].into_iter().chain(sample.iter().map(extent)).collect();
        let shape = Some(ShapeProto { dim });
        let tensor = Some(TensorTypeProto { elem_type: number as i32, shape });
        ValueProto { name: name.to_owned(), kind: Some(TypeProto { tensor }) }
    }

    pub(super) fn input(&mut self, name: &str, number: Number, sample: &[usize]) -> Value {
        self.inner.input.push(Self::value(name, number, sample));
        name.to_owned()
    }

    /// An input of RGB images of any height and width.
    pub(super) fn photo_input(&mut self, name: &str) -> Value {
        let mut input = Self::value(name, Number::U8, &[3]);
        let shape = input.kind.as_mut().and_then(|kind| kind.tensor.as_mut()?.shape.as_mut());
        let sides = ["height", "width"]
            .map(|side| ExtentProto { value: None, name: Some(side.to_owned()) });
        if let Some(shape) = shape {
            shape.dim.extend(sides);
        }
        self.inner.input.push(input);
        name.to_owned()
    }

    pub(super) fn output(&mut self, name: &str, value: &Value, number: Number, sample: &[usize]) {
        self.inner.node.push(NodeProto {
            input: vec![value.clone()],
            output: vec![name.to_owned()],
            name: name.to_owned(),
            op_type: "Identity".to_owned(),
            attribute: Vec::new(),
        });
        self.inner.output.push(Self::value(name, number, sample));
    }

    /// Encodes the model file.
    pub(super) fn finish(mut self, metadata: &BTreeMap<String, String>) -> Vec<u8> {
        self.inner.name = "ffp2p".to_owned();
        let entry = |(key, value): (&String, &String)| EntryProto {
            key: key.clone(),
            value: value.clone(),
        };
        let model = ModelProto {
            ir_version: IR_VERSION,
            producer_name: "ffp2p".to_owned(),
            producer_version: env!("CARGO_PKG_VERSION").to_owned(),
            graph: Some(self.inner),
            opset_import: vec![OperatorSetProto { domain: String::new(), version: OPSET }],
            metadata_props: metadata.iter().map(entry).collect(),
        };
        model.encode_to_vec()
    }
}

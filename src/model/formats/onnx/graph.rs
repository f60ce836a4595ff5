//! A builder for ONNX graphs. Equal calls give equal bytes.

use std::collections::BTreeMap;

use prost::Message as _;

use super::proto::{
    AttributeProto, EntryProto, ExtentProto, GraphProto, ModelProto, NodeProto, OperatorSetProto,
    ShapeProto, TensorProto, TensorTypeProto, TypeProto, ValueProto,
};
use crate::ff::{Attribute, Delta, OnnxGraph, OnnxValue, RowKind};

/// The format and operator versions that onnxruntime has supported since 2022.
const IR_VERSION: i64 = 8;
const OPSET: i64 = 17;

/// The element type of a tensor.
#[derive(Clone, Copy, Debug)]
pub(super) enum Number {
    F32 = 1,
    U8 = 2,
    I8 = 3,
    I64 = 7,
    F64 = 11,
}

#[derive(Default)]
pub(super) struct Graph {
    inner: GraphProto,
    count: usize,
}

impl OnnxGraph for Graph {
    fn op_with(
        &mut self,
        kind: &str,
        inputs: &[&OnnxValue],
        attributes: impl IntoIterator<Item = (&'static str, Attribute)>,
    ) -> OnnxValue {
        let output = self.name(&kind.to_lowercase());
        let attribute = attributes.into_iter().map(|(name, attribute)| {
            let none = AttributeProto { name: name.to_owned(), ..AttributeProto::default() };
            match attribute {
                Attribute::Float(f) => AttributeProto { f: Some(f), kind: 1, ..none },
                Attribute::Int(i) => AttributeProto { i: Some(i), kind: 2, ..none },
                Attribute::Ints(ints) => AttributeProto { ints, kind: 7, ..none },
            }
        });

        self.inner.node.push(NodeProto {
            input: inputs.iter().map(|&input| input.clone()).collect(),
            output: vec![output.clone()],
            name: output.clone(),
            op_type: kind.to_owned(),
            attribute: attribute.collect(),
        });
        output
    }

    fn floats(&mut self, shape: &[usize], values: &[f32]) -> OnnxValue {
        let mut bytes = Vec::new();
        Delta::F32.put_row(values, RowKind::Signed, &mut bytes);
        self.constant(Number::F32, shape, bytes)
    }

    fn signed_bytes(&mut self, shape: &[usize], bytes: Vec<u8>) -> OnnxValue {
        let integers = self.constant(Number::I8, shape, bytes);
        self.cast(&integers, Number::F32)
    }

    fn ints(&mut self, values: &[i64]) -> OnnxValue {
        let bytes = values.iter().flat_map(|value| value.to_le_bytes()).collect();
        self.constant(Number::I64, &[values.len()], bytes)
    }
}

impl Graph {
    fn name(&mut self, of: &str) -> OnnxValue {
        self.count += 1;
        format!("{of}{}", self.count)
    }

    pub(super) fn cast(&mut self, value: &OnnxValue, to: Number) -> OnnxValue {
        self.op_with("Cast", &[value], [("to", Attribute::Int(to as i64))])
    }

    fn constant(&mut self, number: Number, shape: &[usize], raw_data: Vec<u8>) -> OnnxValue {
        let name = self.name("constant");
        let dims = shape.iter().map(|&extent| extent as i64).collect();
        let data_type = number as i32;
        self.inner.initializer.push(TensorProto { dims, data_type, name: name.clone(), raw_data });
        name
    }

    /// A scalar constant.
    pub(super) fn number(&mut self, value: f32) -> OnnxValue {
        self.floats(&[], &[value])
    }

    pub(super) fn doubles(&mut self, values: &[f64]) -> OnnxValue {
        let bytes = values.iter().flat_map(|value| value.to_le_bytes()).collect();
        self.constant(Number::F64, &[values.len()], bytes)
    }

    /// The type of an input or output, with a variable batch size.
    fn value(name: &str, number: Number, sample: &[usize]) -> ValueProto {
        let samples = ExtentProto { value: None, name: Some("samples".to_owned()) };
        let extents =
            sample.iter().map(|&extent| ExtentProto { value: Some(extent as i64), name: None });
        Self::value_with(name, number, [samples].into_iter().chain(extents).collect())
    }

    fn value_with(name: &str, number: Number, dim: Vec<ExtentProto>) -> ValueProto {
        let shape = Some(ShapeProto { dim });
        let tensor = Some(TensorTypeProto { elem_type: number as i32, shape });
        ValueProto { name: name.to_owned(), kind: Some(TypeProto { tensor }) }
    }

    pub(super) fn input(&mut self, name: &str, number: Number, sample: &[usize]) -> OnnxValue {
        self.inner.input.push(Self::value(name, number, sample));
        name.to_owned()
    }

    /// An input of RGB images of any height and width.
    pub(super) fn photo_input(&mut self, name: &str) -> OnnxValue {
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

    /// An input of any number of texts and tokens.
    pub(super) fn token_input(&mut self, name: &str) -> OnnxValue {
        let extents = ["texts", "tokens"]
            .map(|axis| ExtentProto { value: None, name: Some(axis.to_owned()) });
        self.inner.input.push(Self::value_with(name, Number::I64, extents.into()));
        name.to_owned()
    }

    pub(super) fn output(
        &mut self,
        name: &str,
        value: &OnnxValue,
        number: Number,
        sample: &[usize],
    ) {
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
        let entries = metadata
            .iter()
            .map(|(key, value)| EntryProto { key: key.clone(), value: value.clone() });
        let model = ModelProto {
            ir_version: IR_VERSION,
            producer_name: "ffp2p".to_owned(),
            producer_version: env!("CARGO_PKG_VERSION").to_owned(),
            graph: Some(self.inner),
            opset_import: vec![OperatorSetProto { domain: String::new(), version: OPSET }],
            metadata_props: entries.collect(),
        };
        model.encode_to_vec()
    }
}

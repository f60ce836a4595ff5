//! The export of operations as ONNX nodes. The caller owns the graph and its file format.

mod graph;
mod network;
pub(crate) mod nodes;

pub use self::graph::{Attribute, OnnxGraph, OnnxValue};

//! Writes the compact form of a network as safetensors.

use std::collections::HashMap;

use safetensors::{Dtype, tensor::TensorView};

use crate::ff::{Tensor, signed_bytes};

struct Encoded {
    name: String,
    shape: Vec<usize>,
    dtype: Dtype,
    bytes: Vec<u8>,
}

#[derive(Default)]
pub(crate) struct TensorWriter(Vec<Encoded>);

impl TensorWriter {
    pub(crate) fn push(&mut self, tensor: Tensor) {
        let (dtype, bytes) = match tensor.holds_bytes() {
            true => (Dtype::I8, signed_bytes(&tensor.data)),
            false => {
                (Dtype::F32, tensor.data.iter().flat_map(|value| value.to_le_bytes()).collect())
            }
        };
        self.0.push(Encoded { name: tensor.name, shape: tensor.shape, dtype, bytes });
    }

    pub(super) fn push_file(&mut self, name: &str, bytes: &[u8]) {
        self.0.push(Encoded {
            name: name.to_owned(),
            shape: vec![bytes.len()],
            dtype: Dtype::U8,
            bytes: bytes.to_vec(),
        });
    }

    /// There is one entry of metadata at most, because several would be written in a random order.
    pub(crate) fn finish(self, metadata: Option<(&str, String)>) -> Option<Vec<u8>> {
        let views = self.0.iter().map(|Encoded { name, shape, dtype, bytes }| {
            Some((name, TensorView::new(*dtype, shape.clone(), bytes).ok()?))
        });
        let metadata = metadata.map(|(key, value)| HashMap::from([(key.to_owned(), value)]));
        safetensors::serialize(views.collect::<Option<Vec<_>>>()?, metadata).ok()
    }
}

//! The compact form of a pretrained network: its weights as it computes with them, at about a quarter of their size.
//!
//! Rule: a network that is loaded from this form computes the same bytes as one from the published floats.

use crate::network::{NetworkError, Tensor, find_tensor};
use crate::numerics::reductions::byte;

/// The suffix of the tensors that hold only whole numbers of -127 to 127.
const INTEGERS: &str = ".int8";

/// The tensors of a module whose weights are quantized.
pub(in crate::backbone) struct CompactModule<'a> {
    pub(in crate::backbone) integers: &'a [f32],
    /// One scale and one bias for each output. Any normalisation is folded into both.
    pub(in crate::backbone) scales: &'a [f32],
    pub(in crate::backbone) bias: &'a [f32],
}

impl<'a> CompactModule<'a> {
    /// `None` if the tensors are not in this form.
    pub(in crate::backbone) fn find(
        tensors: &'a [Tensor],
        name: &str,
        shape: [usize; 2],
        outputs: usize,
    ) -> Result<Option<Self>, NetworkError> {
        let [integers, scales, bias] = names(name);
        if tensors.iter().all(|tensor| tensor.name != integers) {
            return Ok(None);
        }
        Ok(Some(Self {
            integers: find_tensor(tensors, &integers, &shape)?,
            scales: find_tensor(tensors, &scales, &[outputs])?,
            bias: find_tensor(tensors, &bias, &[outputs])?,
        }))
    }

    pub(in crate::backbone) fn bytes(&self) -> Vec<u8> {
        self.integers.iter().map(|integer| byte(*integer)).collect()
    }

    pub(in crate::backbone) fn to_tensors(&self, name: &str, shape: [usize; 2]) -> Vec<Tensor> {
        let [integers, scales, bias] = names(name);
        vec![
            Tensor::new(&integers, &shape, self.integers),
            Tensor::new(&scales, &[self.scales.len()], self.scales),
            Tensor::new(&bias, &[self.bias.len()], self.bias),
        ]
    }
}

pub(in crate::backbone) fn names(module: &str) -> [String; 3] {
    [INTEGERS, ".scales", ".folded_bias"].map(|suffix| format!("{module}{suffix}"))
}

impl Tensor {
    /// Whether it is a tensor of a compact network that a file can store as signed bytes.
    #[doc(hidden)]
    #[must_use]
    pub fn holds_bytes(&self) -> bool {
        self.name.ends_with(INTEGERS)
    }
}

//! A tensor as files have it.

use super::error::NetworkError;
use crate::numerics::reductions::all;

/// A named tensor in row-major order.
#[derive(Debug, Clone, PartialEq)]
pub struct Tensor {
    /// Its name, such as `layers.0.weight`.
    pub name: String,
    /// Dimensions, outermost first.
    pub shape: Vec<usize>,
    /// The values, row-major.
    pub data: Vec<f32>,
}

impl Tensor {
    pub(crate) fn new(name: &str, shape: &[usize], data: &[f32]) -> Self {
        Self { name: name.to_owned(), shape: shape.to_vec(), data: data.to_vec() }
    }
}

/// The values of the tensor with this name and shape.
pub(crate) fn find_tensor<'a>(
    tensors: &'a [Tensor],
    name: &str,
    shape: &[usize],
) -> Result<&'a [f32], NetworkError> {
    let found = tensors.iter().find(|tensor| {
        tensor.name == name
            && tensor.shape == shape
            && tensor.data.len() == shape.iter().product::<usize>()
            && all(&tensor.data, f32::is_finite)
    });
    match found {
        Some(tensor) => Ok(&tensor.data),
        None => Err(NetworkError::Tensor { name: name.to_owned(), shape: shape.to_vec() }),
    }
}

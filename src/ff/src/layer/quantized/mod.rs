//! Inputs and filters quantized to 8-bit integers, laid out as the kernels read them.

pub(super) mod filters;
pub(super) mod maps;
pub(crate) mod rounding;

use self::filters::QuantizedFilters;
use self::maps::QuantizedMaps;
use crate::numerics::Buffers;

/// The factors of a forward product, which the backward pass uses again.
pub(crate) struct Quantized {
    pub(super) inputs: QuantizedMaps,
    pub(super) filters: QuantizedFilters,
}

impl Quantized {
    pub(crate) fn recycle(self, buffers: &mut Buffers) {
        self.inputs.recycle(buffers);
        self.filters.recycle(buffers);
    }
}

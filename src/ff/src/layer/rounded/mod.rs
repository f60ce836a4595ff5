//! Inputs and filters rounded to 8-bit integers, laid out as the kernels read them.

pub(super) mod filters;
pub(super) mod maps;
pub(super) mod rounding;

use self::filters::ByteFilters;
use self::maps::ByteMaps;
use crate::numerics::Buffers;

/// The factors of a forward product, which the backward pass uses again.
pub(crate) struct Rounded {
    pub(super) inputs: ByteMaps,
    pub(super) filters: ByteFilters,
}

impl Rounded {
    pub(crate) fn recycle(self, buffers: &mut Buffers) {
        self.inputs.recycle(buffers);
        self.filters.recycle(buffers);
    }
}

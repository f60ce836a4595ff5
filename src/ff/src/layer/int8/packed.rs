//! Filters that never change, and so are rounded and packed only once.

use ffp2p_kernels::Line;
use ndarray::Array2;

use super::convolve::Convolver;
use crate::layer::padding::Window;
use crate::layer::quantized::filters::QuantizedFilters;
use crate::layer::quantized::maps::{Geometry, QuantizedMaps, Sign};
use crate::map::{Layout, Map};
use crate::numerics::matrix::flat_mut;
use crate::numerics::{Buffers, Inline};

/// For inputs that are not negative.
#[derive(Debug)]
pub(crate) struct PackedFilters {
    window: Window,
    lines: Vec<Line>,
    scales: Vec<f32>,
}

fn geometry(input: Map, window: Window) -> Geometry {
    Geometry { layout: Layout::of(input), window, sign: Sign::Unsigned }
}

impl PackedFilters {
    /// They serve all maps with the channels of `input`.
    pub(crate) fn new(weights: &Array2<f32>, input: Map, window: Window) -> Self {
        let buffers = &mut Buffers::default();
        let filters = QuantizedFilters::new(weights, buffers, &Inline);
        let lines = filters.forward(geometry(input, window), buffers, &Inline);
        Self { window, lines, scales: filters.scales().to_vec() }
    }

    /// The same bytes with other scales.
    pub(crate) fn with_scales(self, scales: &[f32]) -> Self {
        Self { scales: scales.to_vec(), ..self }
    }

    /// One for each filter.
    pub(crate) fn scales(&self) -> &[f32] {
        &self.scales
    }

    pub(crate) fn forward(
        &self,
        input: Map,
        samples: &Array2<f32>,
        outputs: &mut Array2<f32>,
        buffers: &mut Buffers,
    ) {
        let maps = QuantizedMaps::of(geometry(input, self.window), samples, buffers, &Inline);
        Convolver::new(&maps, &self.lines, &self.scales, false).run(
            flat_mut(outputs),
            buffers,
            &Inline,
        );
        maps.recycle(buffers);
    }
}

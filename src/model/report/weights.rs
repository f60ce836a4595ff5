//! The weights of a model's first layer as a picture, with a tile for each unit or filter.

use std::io;

use ndarray::{Array3, Array4, ArrayView3, ArrayView4, Axis, indices};

use crate::{
    data::png_file,
    ff::{LabelEmbedding, whitening_filters},
    model::Model,
};

/// The weights that read the pixels: of a ResNet, of a pair of convolutions, and of any other layer.
const TENSORS: [&str; 3] = ["layers.0.stem.weight", "layers.0.first.weight", "layers.0.weight"];

const MAX_TILES: usize = 256;

/// Smaller tiles are enlarged to about this many pixels a side.
const TILE_SIDE: usize = 56;
const GAP: usize = 2;

/// Units x planes x rows x columns.
pub(crate) struct WeightTiles(Array4<f32>);

impl WeightTiles {
    /// `None` if the first layer reads no pixels, or is frozen.
    pub(crate) fn new(model: &Model) -> Option<Self> {
        let network = &model.spec.network;
        let [planes, height, width] = model.spec.form.measures();
        if height < 2 || network.layers.has_adapters() {
            return None;
        }
        let tensors = model.network.tensors();
        let tensor =
            TENSORS.iter().find_map(|name| tensors.iter().find(|own| own.name == *name))?;
        let count = tensor.shape[0].min(MAX_TILES);
        let units = tensor.data.chunks(tensor.data.len() / tensor.shape[0]).take(count);

        if let [_, channels, rows, columns] = tensor.shape[..] {
            let values = units.flatten().copied().collect();
            let filters = Array4::from_shape_vec((count, channels, rows, columns), values).ok()?;
            return if network.whiten {
                unwhitened(&filters, planes).map(Self)
            } else {
                Some(Self(filters))
            };
        }

        let mut values = Vec::new();
        for unit in units {
            let mut pixels = unit[unit.len() - planes * height * width..].to_vec();
            // The weights of the label would outshine those of the image.
            if network.label_embedding == LabelEmbedding::Overlay {
                pixels[..network.classes].fill(0.0);
            }
            values.extend(pixels);
        }
        Array4::from_shape_vec((count, planes, height, width), values).ok().map(Self)
    }

    pub(crate) fn count(&self) -> usize {
        self.0.len_of(Axis(0))
    }

    /// The tiles in a square grid. Each has its own scale, on which zero is grey.
    pub(crate) fn to_png(&self) -> io::Result<Vec<u8>> {
        let (count, planes, height, width) = self.0.dim();
        let zoom = (TILE_SIDE / height.max(width)).max(1);
        let [down, across] = [height, width].map(|side| side * zoom + GAP);
        let columns = (count - 1).isqrt() + 1;
        // Only grey and RGB images can be shown as they are.
        let shown = if planes == 3 { 3 } else { 1 };
        let size = [shown, count.div_ceil(columns) * down + GAP, columns * across + GAP];

        let mut sheet = Array3::from_elem(size, u8::MAX);
        for (at, tile) in self.0.outer_iter().enumerate() {
            let bytes = as_bytes(tile);
            let top = at / columns * down + GAP;
            let left = at % columns * across + GAP;
            for (plane, y, x) in indices((shown, height * zoom, width * zoom)) {
                sheet[[plane, top + y, left + x]] = bytes[[plane, y / zoom, x / zoom]];
            }
        }
        Ok(png_file(size, &Vec::from_iter(sheet))?)
    }
}

fn as_bytes(tile: ArrayView3<'_, f32>) -> Array3<u8> {
    let largest = tile.fold(f32::MIN_POSITIVE, |most, weight| most.max(weight.abs()));
    tile.mapv(|weight| (128.0 + 127.0 * (weight / largest)) as u8)
}

/// The filters on pixels that these filters on whitened patches amount to, apart from the ReLU between them.
fn unwhitened(filters: &Array4<f32>, planes: usize) -> Option<Array4<f32>> {
    let (count, channels, height, width) = filters.dim();
    let whitening = whitening_filters(planes);
    let whitening = ArrayView4::from_shape((channels, planes, 2, 2), &whitening).ok()?;
    let mut on_pixels = Array4::zeros((count, planes, height + 1, width + 1));
    for ((unit, channel, y, x), weight) in filters.indexed_iter() {
        for ((plane, down, across), factor) in whitening.index_axis(Axis(0), channel).indexed_iter()
        {
            on_pixels[[unit, plane, y + down, x + across]] += weight * factor;
        }
    }
    Some(on_pixels)
}

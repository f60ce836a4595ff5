//! The main image of a HEIC file: joined from its tiles, cropped and upright.
//!
//! On five camera photos of 5 to 12 megapixels, no value differs from libheif 1.23 by more than 1 of 255.
//!
//! Rule: only the image's own properties turn it. Its Exif orientation repeats them, and is not read.

mod items;
mod tile;

use std::ops::Range;

use image::metadata::Orientation::{FlipHorizontal, FlipVertical, Rotate90, Rotate180, Rotate270};

use super::{
    exif,
    raster::{ImageFlaw, Raster, Target, damaged},
};
use crate::shape::Dims;
use items::Reader;
use items::{Item, Items};
use tile::{Allowance, Tile};

/// Crops, turns and mirrorings of an image. Each copies it, and a photo has at most one of each.
const MAX_EDITS: usize = 8;

/// The names of an auxiliary image that holds transparency.
const ALPHA: [&[u8]; 2] =
    [b"urn:mpeg:hevc:2015:auxid:1", b"urn:mpeg:mpegB:cicp:systems:auxiliary:alpha"];

pub(super) fn decode(bytes: &[u8], target: Target) -> Result<Raster, ImageFlaw> {
    // A panic of the library on one damaged file must not end the reading of a set.
    std::panic::catch_unwind(|| main_image(bytes, target))
        .unwrap_or_else(|_| Err(damaged("the decoder failed")))
}

fn invalid_index() -> ImageFlaw {
    damaged("its index is invalid")
}

fn main_image(bytes: &[u8], target: Target) -> Result<Raster, ImageFlaw> {
    let items = Items::read(bytes).ok_or_else(invalid_index)?;
    let item = items.primary().ok_or_else(invalid_index)?;
    let edits =
        || item.properties.iter().filter(|(kind, _)| matches!(kind, b"clap" | b"irot" | b"imir"));
    // Transparency is coded as a grey image, which the decoder lacks.
    let has_alpha = item.auxiliaries.iter().filter_map(|id| items.get(*id)).any(is_alpha);
    if has_alpha || edits().count() > MAX_EDITS {
        return Err(ImageFlaw::UNUSUAL_HEIC);
    }

    let mut image = joined(&items, item, target)?;
    for (kind, edit) in edits() {
        let value = edit.rest().first().ok_or_else(invalid_index)?;
        image = match (kind, value & 3) {
            (b"clap", _) => cropped(&image, *edit).ok_or_else(invalid_index)?,
            // The file counts anticlockwise.
            (b"irot", 0) => image,
            (b"irot", 1) => exif::upright(Rotate270, image)?.0,
            (b"irot", 2) => exif::upright(Rotate180, image)?.0,
            (b"irot", _) => exif::upright(Rotate90, image)?.0,
            (_, 0 | 2) => exif::upright(FlipVertical, image)?.0,
            _ => exif::upright(FlipHorizontal, image)?.0,
        };
    }
    Ok(image)
}

fn is_alpha(item: &Item<'_>) -> bool {
    let name = item.properties_of(b"auxC").next().and_then(|content| content.rest().get(4..));
    name.is_some_and(|name| ALPHA.iter().any(|alpha| name.starts_with(alpha)))
}

struct Grid<'a> {
    tiles: Vec<&'a Item<'a>>,
    /// Tiles in a row and in a column.
    counts: [usize; 2],
    /// The width and height. The last tiles may reach beyond them.
    size: [usize; 2],
}

impl<'a> Grid<'a> {
    fn of(items: &'a Items<'a>, item: &'a Item<'a>, allowance: &mut Allowance) -> Option<Self> {
        if item.kind != *b"grid" {
            return Some(Self { tiles: vec![item], counts: [1, 1], size: item.size()? });
        }
        let bytes = item.bytes(&mut allowance.bytes)?;
        let mut header = Reader::new(&bytes);
        let size_bits = 16 << (header.number(16)? & 1);
        let (down, across) = (header.number(8)? + 1, header.number(8)? + 1);
        let size = [header.number(size_bits)?, header.number(size_bits)?];
        let tiles: Vec<_> = item.tiles.iter().map(|id| items.get(*id)).collect::<Option<_>>()?;
        (tiles.len() == across * down).then_some(Self { tiles, counts: [across, down], size })
    }
}

fn joined(items: &Items<'_>, image: &Item<'_>, target: Target) -> Result<Raster, ImageFlaw> {
    let mut allowance = Allowance::FULL;
    let Grid { tiles, counts: [across, down], size: [columns, height] } =
        Grid::of(items, image, &mut allowance).ok_or_else(invalid_index)?;
    let dims = target.check(height, columns, 3)?;

    let mut pixels = vec![[0; 3]; height * columns];
    let mut first_size = None;
    for (at, item) in tiles.into_iter().enumerate() {
        let tile = Tile::decode(item, image, &mut allowance)?;
        let size @ [wide, high] = *first_size.get_or_insert(tile.size());
        if tile.size() != size || wide * across < columns || high * down < height {
            return Err(damaged("its tiles do not cover it"));
        }
        let (left, top) = (columns.min(at % across * wide), at / across * high);
        for (row, line) in pixels.chunks_exact_mut(columns).skip(top).take(high).enumerate() {
            tile.write_row(row, &mut line[left..]);
        }
    }
    Ok(Raster { dims, scale: 1, pixels: pixels.into_flattened() })
}

/// The clean aperture gives a width, a height and the offsets of its centre, all as fractions.
fn cropped(image: &Raster, mut aperture: Reader<'_>) -> Option<Raster> {
    let [width, height, right, down] = [(); 4].map(|()| {
        let (above, below) = (aperture.number(32)? as i32, aperture.number(32)?);
        (below > 0).then_some([i128::from(above), below as i128])
    });
    let columns = span(image.dims.columns, width?, right?)?;
    let rows = span(image.dims.height, height?, down?)?;
    let dims = Dims { height: rows.len(), columns: columns.len(), channels: 3 };
    let lines = image.pixels.chunks_exact(3 * image.dims.columns).take(rows.end).skip(rows.start);
    let parts = Vec::from_iter(lines.map(|line| &line[3 * columns.start..3 * columns.end]));
    Some(Raster { dims, scale: 1, pixels: parts.concat() })
}

/// The pixels of a side that an aperture keeps, if any.
fn span(side: usize, length: [i128; 2], [offset, unit]: [i128; 2]) -> Option<Range<usize>> {
    let side = side as i128;
    let length = (length[0] + length[1] / 2) / length[1];
    let start = (2 * offset + (side - length) * unit).div_euclid(2 * unit);
    let [start, end] = [start, start + length].map(|edge| edge.clamp(0, side) as usize);
    (start < end).then_some(start..end)
}

#[cfg(test)]
mod tests;

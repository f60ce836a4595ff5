//! Decodes one HEVC picture: a tile, or a whole image that has none.
//!
//! The decoder is made for films, so it only gets a single picture that needs no others. It reports invalid syntax,
//! but not a slice that changed bits have ended early: the rest of that tile is grey.

use rust_h265::{DecodeError, DecodeLimits, Decoder, Frame, NalUnit, NalUnitType, PixelData};

use super::{
    colours::{Coding, ToRgb},
    items::Item,
    reader::Reader,
    sequence::Sequence,
};
use crate::{
    limits::{MAX_AREA, MAX_FILE, memory},
    picture::{flaw::ImageFlaw, raster::damaged},
};

/// Slices, parameter sets and notes of a picture. The standard allows 600 slices.
const MAX_UNITS: usize = 1024;

/// Pixels that the slices of a file may cover, if each covered its whole tile.
const MAX_WORK: usize = 16 * MAX_AREA;

/// Starting a slice takes no longer than so many pixels.
const MIN_SLICE_WORK: usize = 1 << 14;

/// A picture that is no IDR picture may claim dozens of references, each of which the decoder would make up.
const MAX_AREA_WITH_REFERENCES: usize = 1 << 21;

/// For the decoder's planes and tables, and the frame that it returns.
const BYTES_PER_PIXEL: u64 = 16;

/// The number of 4:2:0.
const HALF_CHROMA: u32 = 1;

/// What the tiles of a file may still take.
#[derive(Debug)]
pub(super) struct Allowance {
    pub(super) bytes: usize,
    work: usize,
}

impl Allowance {
    pub(super) const FULL: Self = Self { bytes: MAX_FILE as usize, work: MAX_WORK };
}

pub(super) struct Tile {
    frame: Frame,
    to_rgb: ToRgb,
}

impl Tile {
    /// `image` is its grid, or the item itself.
    pub(super) fn decode(
        item: &Item<'_>,
        image: &Item<'_>,
        allowance: &mut Allowance,
    ) -> Result<Self, ImageFlaw> {
        if item.kind != *b"hvc1" {
            return Err(ImageFlaw::UNUSUAL_HEIC);
        }
        let bytes = item.bytes(&mut allowance.bytes);
        let units = bytes.as_ref().and_then(|bytes| units(item, bytes, allowance));
        let units = units.ok_or_else(|| damaged("a tile is incomplete"))?;
        let sequence = check(&units, allowance)?;
        let frame = frame(&units, sequence)?;
        if frame.chroma_format_idc == HALF_CHROMA && (frame.width | frame.height) % 2 == 1 {
            return Err(damaged("a tile has an odd size"));
        }
        let stated = |item: &Item<'_>| item.properties_of(b"colr").find_map(Coding::of_property);
        let coding = stated(image).or_else(|| stated(item)).unwrap_or(sequence.coding);
        if !sequence.has_one_depth {
            return Err(ImageFlaw::UNUSUAL_HEIC);
        }
        let to_rgb = ToRgb::new(coding, frame.bit_depth);
        Ok(Self { frame, to_rgb: to_rgb.ok_or(ImageFlaw::UNUSUAL_HEIC)? })
    }

    pub(super) fn size(&self) -> [usize; 2] {
        [self.frame.width as usize, self.frame.height as usize]
    }

    /// Writes as much of a row as fits into `pixels`.
    pub(super) fn write_row(&self, row: usize, pixels: &mut [[u8; 3]]) {
        let Frame { y, u, v, .. } = &self.frame;
        if let [Some(y), Some(u), Some(v)] = [y, u, v].map(PixelData::as_u8) {
            self.convert([y, u, v], row, pixels);
        } else if let [Some(y), Some(u), Some(v)] = [y, u, v].map(PixelData::as_u16) {
            self.convert([y, u, v], row, pixels);
        }
    }

    /// Chroma is repeated and not interpolated, as in libheif.
    fn convert<T: Copy + Into<i32>>(
        &self,
        [y, u, v]: [&[T]; 3],
        row: usize,
        pixels: &mut [[u8; 3]],
    ) {
        let [width, _] = self.size();
        let shift = usize::from(self.frame.chroma_format_idc == HALF_CHROMA);
        let [u, v] = [u, v].map(|plane| &plane[(row >> shift) * (width >> shift)..]);
        for (at, (pixel, &y)) in pixels.iter_mut().zip(&y[row * width..][..width]).enumerate() {
            *pixel = self.to_rgb.pixel([y.into(), u[at >> shift].into(), v[at >> shift].into()]);
        }
    }
}

/// The parameter sets and slices of the base layer.
fn units<'a>(
    item: &Item<'a>,
    bytes: &'a [u8],
    allowance: &mut Allowance,
) -> Option<Vec<NalUnit<'a>>> {
    let mut units = Vec::new();
    let mut add = |unit| {
        units.push(rust_h265::parse_nal(unit)?);
        (units.len() <= MAX_UNITS).then_some(())
    };
    let mut setup = item.properties_of(b"hvcC").next()?;
    allowance.bytes = allowance.bytes.checked_sub(setup.rest().len())?;
    let _summary = setup.bytes(21)?;
    let length_bits = 8 * (1 + (setup.number(8)? & 3));
    for _ in 0..setup.number(8)? {
        let (_kind, count) = (setup.number(8)?, setup.number(16)?);
        (0..count).try_for_each(|_| add(setup.counted(16)?))?;
    }
    let mut stream = Reader::new(bytes);
    while !stream.rest().is_empty() {
        add(stream.counted(length_bits)?)?;
    }
    let sets = [NalUnitType::Vps, NalUnitType::Sps, NalUnitType::Pps];
    units.retain(|NalUnit { nal_unit_type: kind, nuh_layer_id: layer, .. }| {
        *layer == 0 && (kind.is_vcl() || sets.contains(kind))
    });
    Some(units)
}

/// Checks that the units are one picture, and that there are time and memory for it.
fn check(units: &[NalUnit<'_>], allowance: &mut Allowance) -> Result<Sequence, ImageFlaw> {
    let mut sets = units.iter().filter(|unit| unit.nal_unit_type == NalUnitType::Sps);
    let first = sets.next().filter(|first| sets.all(|other| other.rbsp == first.rbsp));
    let sequence = first.and_then(|set| Sequence::read(&set.rbsp));
    let sequence = sequence.ok_or_else(|| damaged("a tile has no valid parameters"))?;
    let slices = units.iter().filter(|unit| unit.nal_unit_type.is_vcl());
    let starts = slices.clone().filter(|slice| Reader::new(&slice.rbsp).flag() == Some(true));
    let stand_alone = slices
        .clone()
        .map(|slice| slice.nal_unit_type)
        .all(|kind| kind.is_idr() || (kind.is_irap() && sequence.area <= MAX_AREA_WITH_REFERENCES));
    if starts.count() > 1 || !stand_alone {
        return Err(ImageFlaw::UNUSUAL_HEIC);
    }
    let work = sequence.area.max(MIN_SLICE_WORK).saturating_mul(slices.clone().count());
    if work > allowance.work || sequence.area > MAX_AREA {
        return Err(damaged("its tiles are too large"));
    }
    allowance.work -= work;
    memory::require(sequence.area as u64 * BYTES_PER_PIXEL).map_err(|_| ImageFlaw::NO_MEMORY)?;
    Ok(sequence)
}

fn frame(units: &[NalUnit<'_>], sequence: Sequence) -> Result<Frame, ImageFlaw> {
    let limits =
        DecodeLimits { max_picture_pixels: sequence.area as u64, ..DecodeLimits::default() };
    let mut decoder = Decoder::with_limits(limits);
    for unit in units {
        match decoder.decode_nal(unit) {
            Ok(_) => {}
            Err(DecodeError::Unsupported(_)) => return Err(ImageFlaw::UNUSUAL_HEIC),
            Err(error) => return Err(damaged(error)),
        }
    }
    decoder.flush().ok_or_else(|| damaged("a tile is empty"))
}

//! Decodes one HEVC picture: a tile, or a whole image that has none.
//!
//! The decoder is made for films, so it only gets a single picture that needs no others. It reports invalid syntax,
//! but not a slice that changed bits have ended early: the rest of that tile is grey.

use rust_h265::{DecodeError, DecodeLimits, Decoder, Frame, NalUnit, NalUnitType, PixelData};

use super::items::{Item, Reader};
use crate::{
    limits::{MAX_AREA, MAX_FILE, memory},
    picture::raster::{ImageFlaw, damaged},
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

/// Binary places of the factors.
const PLACES: u32 = 20;

/// The sum of the weights of red, green and blue in luma.
const WHOLE: i64 = 10_000;

/// How colours are coded, in the numbers of ITU-T H.273.
#[derive(Clone, Copy, Debug)]
pub(super) struct Coding {
    pub(super) matrix: usize,
    is_full_range: bool,
}

impl Coding {
    const UNSPECIFIED: Self = Self { matrix: 2, is_full_range: false };

    /// `None` if the property holds a profile instead.
    fn of_property(mut property: Reader<'_>) -> Option<Self> {
        property.kind().filter(|kind| kind == b"nclx")?;
        let _primaries_and_transfer = property.number(32)?;
        Some(Self { matrix: property.number(16)?, is_full_range: property.flag()? })
    }
}

/// Turns luma and chroma into RGB, with integers. As for JPEG, colour profiles are not applied.
#[derive(Debug)]
pub(super) struct ToRgb {
    /// The samples of black.
    black: [i32; 3],
    /// For red, green and blue, those of the three samples.
    factors: [[i32; 3]; 3],
}

impl ToRgb {
    /// For samples of 8 to 12 bits. `None` for a matrix that cameras do not use.
    pub(super) fn new(Coding { matrix, is_full_range }: Coding, depth: u8) -> Option<Self> {
        let extra = depth - 8;
        let spans =
            if is_full_range { [(1 << depth) - 1; 2] } else { [219 << extra, 224 << extra] };
        let [luma, chroma] = spans.map(|span: i64| (255 << PLACES) / span);
        let luma = luma as i32;
        let darkest = if is_full_range { 0 } else { 16 << extra };
        let (red, blue) = match matrix {
            // Lossless files keep green, blue and red as they are.
            0 => {
                let factors = [[0, 0, luma], [luma, 0, 0], [0, luma, 0]];
                return Some(Self { black: [darkest; 3], factors });
            }
            1 => (2126, 722),
            2 | 5 | 6 => (2990, 1140),
            9 => (2627, 593),
            _ => return None,
        };

        let own = |weight: i64| 2 * chroma * (WHOLE - weight) / WHOLE;
        let in_green = |weight: i64| (-own(weight) * weight / (WHOLE - red - blue)) as i32;
        let factors = [
            [luma, 0, own(red) as i32],
            [luma, in_green(blue), in_green(red)],
            [luma, own(blue) as i32, 0],
        ];
        Some(Self { black: [darkest, 128 << extra, 128 << extra], factors })
    }

    pub(super) fn pixel(&self, [y, u, v]: [i32; 3]) -> [u8; 3] {
        let [y, u, v] = [y - self.black[0], u - self.black[1], v - self.black[2]];
        let channel = |[of_y, of_u, of_v]: [i32; 3]| {
            ((of_y * y + of_u * u + of_v * v + (1 << (PLACES - 1))) >> PLACES).clamp(0, 255) as u8
        };
        [channel(self.factors[0]), channel(self.factors[1]), channel(self.factors[2])]
    }
}

const PROFILE_BITS: usize = 88;
const LEVEL_BITS: usize = 8;

/// The code of an aspect ratio that is spelled out.
const OTHER_RATIO: usize = 255;

/// What the decoder does not tell of a sequence parameter set (ITU-T H.265, 7.3.2.2).
/// An iPhone states the coding of its colours only there, behind many fields of varying length.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sequence {
    /// The coded pixels, with the padding.
    pub(super) area: usize,
    /// Whether luma and chroma have the same number of bits.
    has_one_depth: bool,
    pub(super) coding: Coding,
}

impl Sequence {
    pub(super) fn read(payload: &[u8]) -> Option<Self> {
        let bits = &mut Reader::new(payload);
        let sublayers = (bits.number(8)? >> 1) & 7;
        skip_profiles(bits, sublayers)?;
        let (_id, chroma_format) = (bits.golomb()?, bits.golomb()?);
        bits.skip(usize::from(chroma_format == 3))?;
        let area = bits.golomb()?.checked_mul(bits.golomb()?)?;
        let margins = if bits.flag()? { 4 } else { 0 };
        bits.skip_golombs(margins)?;
        let (luma_depth, chroma_depth) = (bits.golomb()?, bits.golomb()?);
        let order_bits = bits.golomb()? + 4;
        let buffers = if bits.flag()? { sublayers + 1 } else { 1 };

        // The sizes of buffers and of blocks.
        bits.skip_golombs(3 * buffers + 6)?;
        let is_scaled = bits.flag()?;
        if is_scaled && bits.flag()? {
            skip_scaling_lists(bits)?;
        }

        let (_tools, has_raw_blocks) = (bits.number(2)?, bits.flag()?);
        if has_raw_blocks {
            bits.skip(8)?;
            bits.skip_golombs(2)?;
            bits.skip(1)?;
        }

        skip_references(bits, order_bits)?;
        let (_tools, has_usability) = (bits.number(2)?, bits.flag()?);
        let coding = if has_usability { coding(bits)? } else { Coding::UNSPECIFIED };
        Some(Self { area, has_one_depth: luma_depth == chroma_depth, coding })
    }
}

fn skip_profiles(bits: &mut Reader<'_>, sublayers: usize) -> Option<()> {
    bits.skip(PROFILE_BITS + LEVEL_BITS)?;
    let mut further = if sublayers == 0 { 0 } else { 2 * (8 - sublayers) };
    for _ in 0..sublayers {
        further += bits.number(1)? * PROFILE_BITS + bits.number(1)? * LEVEL_BITS;
    }
    bits.skip(further)
}

fn skip_scaling_lists(bits: &mut Reader<'_>) -> Option<()> {
    for (lists, length) in [(6, 16), (6, 64), (6, 65), (2, 65)] {
        for _ in 0..lists {
            let is_spelled_out = bits.flag()?;
            bits.skip_golombs(if is_spelled_out { length } else { 1 })?;
        }
    }
    Some(())
}

/// The sets of reference pictures, which encoders of films also write for a single picture.
fn skip_references(bits: &mut Reader<'_>, order_bits: usize) -> Option<()> {
    let mut pictures = 0;
    for set in 0..bits.golomb()? {
        let is_predicted = set > 0 && bits.flag()?;
        if is_predicted {
            let _sign_and_distance = (bits.flag()?, bits.golomb()?);
            for _ in 0..=std::mem::take(&mut pictures) {
                let is_used = bits.flag()?;
                pictures += usize::from(is_used || bits.flag()?);
            }
        } else {
            pictures = bits.golomb()? + bits.golomb()?;
            for _ in 0..pictures {
                let _distance_and_use = (bits.golomb()?, bits.flag()?);
            }
        }
    }
    let long_term = if bits.flag()? { bits.golomb()? } else { 0 };
    bits.skip(long_term.checked_mul(order_bits + 1)?)
}

/// From the video usability information (E.2.1).
fn coding(bits: &mut Reader<'_>) -> Option<Coding> {
    if bits.flag()? && bits.number(8)? == OTHER_RATIO {
        bits.skip(32)?;
    }
    let overscan_bits = bits.number(1)?;
    bits.skip(overscan_bits)?;
    if !bits.flag()? {
        return Some(Coding::UNSPECIFIED);
    }
    let (_format, is_full_range) = (bits.number(3)?, bits.flag()?);
    let matrix = if bits.flag()? { bits.number(24)? & 0xff } else { Coding::UNSPECIFIED.matrix };
    Some(Coding { matrix, is_full_range })
}

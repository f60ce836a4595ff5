//! The first page of a TIFF file, from one bit a pixel to floating point.

use std::io::Cursor;

use tiff::{
    ColorType, TiffError,
    decoder::{Decoder, DecodingResult},
    tags::Tag,
};

use super::{
    raster::{ImageFlaw, Raster, Target, damaged},
    tones::Converter,
};

const UNSUPPORTED: ImageFlaw =
    ImageFlaw::Format("a TIFF with JPEG compression or another rare coding");

pub(super) fn is_tiff(bytes: &[u8]) -> bool {
    matches!(bytes, [b'I', b'I', 42 | 43, 0, ..] | [b'M', b'M', 0, 42 | 43, ..])
}

/// The decoder's default limits bound its memory.
pub(super) fn decode(
    bytes: &[u8],
    target: Target,
    converter: &mut Converter,
) -> Result<Raster, ImageFlaw> {
    // A panic of the library on one damaged file must not end the reading of a set.
    std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| page(bytes, target, converter)))
        .unwrap_or_else(|_| Err(damaged("the decoder failed")))
}

fn page(bytes: &[u8], target: Target, converter: &mut Converter) -> Result<Raster, ImageFlaw> {
    let mut decoder = Decoder::new(Cursor::new(bytes)).map_err(flaw)?;
    let palette = decoder.get_tag_u16_vec(Tag::ColorMap).ok().filter(|palette| palette.len() >= 3);
    let as_grey = palette.as_ref().and_then(|_| without_palette(bytes));
    if let Some(bytes) = &as_grey {
        decoder = Decoder::new(Cursor::new(&bytes[..])).map_err(flaw)?;
    }

    let (columns, height) = decoder.dimensions().map_err(flaw)?;
    let colour = decoder.colortype().map_err(flaw)?;
    let samples = usize::from(colour.num_samples());
    if matches!(colour, ColorType::YCbCr(_) | ColorType::Lab(_) | ColorType::Palette(_))
        || !(1..=4).contains(&samples)
    {
        return Err(UNSUPPORTED);
    }

    let dims = target.check(height as usize, columns as usize, if samples < 3 { 1 } else { 3 })?;
    let mut values = DecodingResult::U8(Vec::new());
    let is_planar = decoder.read_image_to_buffer(&mut values).map_err(flaw)?.planes > 1;
    let mut pixels = match (values, colour.bit_depth()) {
        (DecodingResult::U8(bytes), 8) => bytes,
        (DecodingResult::U8(bytes), bits @ (1 | 2 | 4)) => {
            unpacked(&bytes, bits, dims.columns * samples)
        }
        (values, 16 | 32 | 64) => narrow(values, converter, dims.channels, samples)?,
        _ => return Err(UNSUPPORTED),
    };
    let area = dims.height * dims.columns;
    if pixels.len() != area * samples {
        return Err(UNSUPPORTED);
    }
    if let Some(palette) = palette
        && as_grey.is_some()
        && samples == 1
    {
        let dims = target.check(dims.height, dims.columns, 3)?;
        let count = palette.len() / 3;
        let colour = |grey: u8| {
            [0, 1, 2].map(|channel| {
                (palette[channel * count + usize::from(grey) * (count - 1) / 255] >> 8) as u8
            })
        };
        return Ok(Raster {
            dims,
            scale: 1,
            pixels: pixels.into_iter().flat_map(colour).collect(),
        });
    }

    if is_planar {
        pixels = (0..pixels.len()).map(|at| pixels[at % samples * area + at / samples]).collect();
    }
    if matches!(colour, ColorType::CMYK(_)) {
        let light = |ink: u8, black: u8| (u16::from(!ink) * u16::from(!black) / 255) as u8;
        pixels = pixels
            .as_chunks::<4>()
            .0
            .iter()
            .flat_map(|inks| [0, 1, 2].map(|at| light(inks[at], inks[3])))
            .collect();
    } else if samples > dims.channels {
        pixels = converter.on_ground(&pixels, dims.channels);
    }
    Ok(Raster { dims, scale: 1, pixels })
}

fn flaw(error: TiffError) -> ImageFlaw {
    if matches!(error, TiffError::UnsupportedError(_)) { UNSUPPORTED } else { damaged(error) }
}

/// A copy of the file that is declared grey: the decoder refuses palettes, but then gives the indices.
fn without_palette(bytes: &[u8]) -> Option<Vec<u8>> {
    let (entry, value) = match bytes.first()? {
        b'I' => ([6, 1, 3, 0, 1, 0, 0, 0, 3, 0], 8),
        _ => ([1, 6, 0, 3, 0, 0, 0, 1, 0, 3], 9),
    };
    let mut changed = bytes.to_vec();
    changed[memchr::memmem::find(bytes, &entry)? + value] = 1;
    Some(changed)
}

/// Rows of `count` samples of a few bits as bytes; each row begins with a new byte.
fn unpacked(bytes: &[u8], bits: u8, count: usize) -> Vec<u8> {
    let most = (1 << bits) - 1;
    let bits = usize::from(bits);
    let sample =
        move |row: &[u8], at: usize| (row[at / 8] >> (8 - bits - at % 8) & most) * (255 / most);
    let rows = bytes.chunks_exact((count * bits).div_ceil(8));
    rows.flat_map(|row| (0..count).map(move |at| sample(row, at * bits))).collect()
}

/// Deep samples as bytes. Fractions run from 0 to 1, unless the image has clearly larger ones.
fn narrow(
    values: DecodingResult,
    converter: &mut Converter,
    colours: usize,
    samples: usize,
) -> Result<Vec<u8>, ImageFlaw> {
    fn floats<T: Into<f64> + Copy>(values: &[T]) -> impl ExactSizeIterator<Item = f64> + Clone {
        values.iter().map(|value| (*value).into())
    }
    fn to_wide<T: Into<f64> + Copy>(fractions: &[T]) -> f64 {
        if floats(fractions).any(|value| value > 2.0) { 1.0 } else { 65_535.0 }
    }
    Ok(match &values {
        DecodingResult::U16(all) => converter.narrow(floats(all), 1.0, colours, samples),
        DecodingResult::I16(all) => converter.narrow(floats(all), 1.0, colours, samples),
        DecodingResult::U32(all) => converter.narrow(floats(all), 1.0, colours, samples),
        DecodingResult::I32(all) => converter.narrow(floats(all), 1.0, colours, samples),
        DecodingResult::F16(all) => converter.narrow(floats(all), to_wide(all), colours, samples),
        DecodingResult::F32(all) => converter.narrow(floats(all), to_wide(all), colours, samples),
        DecodingResult::F64(all) => converter.narrow(floats(all), to_wide(all), colours, samples),
        DecodingResult::U8(_)
        | DecodingResult::I8(_)
        | DecodingResult::U64(_)
        | DecodingResult::I64(_) => return Err(UNSUPPORTED),
    })
}

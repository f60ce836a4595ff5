//! WebP, BMP, PNM, and the first frame of a GIF.

use std::io::Cursor;

use image::{DynamicImage, ImageDecoder, ImageFormat, ImageReader, Limits};

use super::{
    raster::{ImageFlaw, Raster, Target, damaged},
    tones::Converter,
};

/// Bytes that a decoder may allocate for a pixel of the largest image.
const PER_PIXEL: u64 = 16;

pub(super) fn format(bytes: &[u8]) -> Option<ImageFormat> {
    match bytes {
        [b'R', b'I', b'F', b'F', _, _, _, _, b'W', b'E', b'B', b'P', ..] => Some(ImageFormat::WebP),
        [b'G', b'I', b'F', b'8', ..] => Some(ImageFormat::Gif),
        [b'B', b'M', ..] => Some(ImageFormat::Bmp),
        [b'P', b'1'..=b'6', ..] => Some(ImageFormat::Pnm),
        _ => None,
    }
}

fn decoder(
    bytes: &[u8],
    format: ImageFormat,
    target: Target,
) -> Result<impl ImageDecoder, ImageFlaw> {
    let mut reader = ImageReader::with_format(Cursor::new(bytes), format);
    let mut limits = Limits::no_limits();
    limits.max_alloc = Some(target.most() as u64 * PER_PIXEL + (1 << 20));
    reader.limits(limits);
    reader.into_decoder().map_err(damaged)
}

/// The opaque image, and its Exif block.
pub(super) fn decode(
    bytes: &[u8],
    format: ImageFormat,
    target: Target,
    converter: &mut Converter,
) -> Result<(Raster, Vec<u8>), ImageFlaw> {
    let mut decoder = decoder(bytes, format, target)?;
    let (columns, height) = decoder.dimensions();
    let height = height as usize;
    let columns = columns as usize;
    target.check(height, columns, 1)?;
    let exif = decoder.exif_metadata().ok().flatten().unwrap_or_default();
    let image = DynamicImage::from_decoder(decoder).map_err(damaged)?;
    let (channels, pixels) = match (image.color().has_color(), image.color().has_alpha()) {
        (false, false) => (1, image.into_luma8().into_raw()),
        (true, false) => (3, image.into_rgb8().into_raw()),
        (_, true) => (3, converter.on_ground(&image.into_rgba8().into_raw(), 3)),
    };
    let dims = target.check(height, columns, channels)?;
    Ok((Raster { dims, scale: 1, pixels }, exif))
}

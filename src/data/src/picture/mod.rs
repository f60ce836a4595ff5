//! Decodes image files into planes of bytes, upright and opaque.
//!
//! Rule: pixels determine a set's id, so decoders use integers and no processor-specific instructions. A
//! damaged image is refused, never filled in. Only changed bits within a HEIC tile can escape that.

mod bicubic;
mod container;
pub(crate) mod ending;
mod exif;
#[cfg(feature = "heic")]
mod heic;
pub(crate) mod kept;
mod model_input;
mod other_formats;
mod raster;
mod resize;
mod tiff_page;
pub(crate) mod tones;

use std::{io::Cursor, ops::Range};

use ffp2p_jpeg_dc::{BLOCK_SIDE, BlockMeans};
use image::metadata::Orientation;
use zune_core::{colorspace::ColorSpace, options::DecoderOptions};
use zune_jpeg::JpegDecoder;

use crate::{
    file_type,
    frame::Frame,
    limits::{MAX_JPEG_AREA, MAX_PIXELS},
    shape::Dims,
};
use container::{JPEG, MAX_SCANS, PNG, Stripped};
use tones::{Converter, Seen, Tones};

pub(crate) use model_input::enlarged;
pub use model_input::{photo, photo_pair, picture, preview, rescaled, shorter_side};
pub use raster::ImageFlaw;
pub(crate) use raster::Target;
use raster::{Raster, damaged};

/// Memory that the PNG decoder may allocate besides the pixels, bytes.
const PNG_MEMORY: usize = 4 << 20;

/// A JPEG that shrinks by this factor is decoded from its block means, 2.5 blocks to a pixel each way.
const MIN_REDUCTION: usize = 20;
/// The bicubic filter needs only 1.5 blocks to a pixel, which photos of 12 megapixels have.
const MIN_PHOTO_REDUCTION: usize = 12;
/// Fast decoding makes do with about one, for these shorter sides. They include photos in 16:9, and of 8 megapixels.
const MIN_FAST_REDUCTION: usize = 7;
const FAST_SIDES: Range<usize> = 1280..2688;

#[derive(Debug)]
pub(crate) struct Picture {
    pub(crate) dims: Dims,
    /// The pixels, plane by plane.
    pub(crate) pixels: Vec<u8>,
    pub(crate) original: Original,
}

/// What a file is like, before any resizing.
#[derive(Clone, Copy, Debug, serde::Serialize, serde::Deserialize)]
pub(crate) struct Original {
    pub(crate) dims: Dims,
    /// Its Exif orientation, unless it is upright.
    pub(crate) orientation: Option<u8>,
    pub(crate) seen: Seen,
    is_jpeg: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_heic: bool,
}

impl Original {
    pub(crate) fn shorter_side(&self) -> usize {
        self.dims.height.min(self.dims.columns)
    }

    pub(crate) fn longer_side(&self) -> usize {
        self.dims.height.max(self.dims.columns)
    }

    /// Whether fast decoding can change its pixels.
    pub(crate) fn suits_fast_decode(&self) -> bool {
        self.is_jpeg && FAST_SIDES.contains(&self.shorter_side())
    }

    fn takes_block_means(&self, target: Target, tones: Tones) -> bool {
        self.is_jpeg && takes_block_means(self.shorter_side(), target, tones)
    }
}

/// Decodes an image, as a square of `side` pixels if given.
pub(crate) fn decode(
    bytes: &[u8],
    side: Option<usize>,
    tones: Tones,
) -> Result<Picture, ImageFlaw> {
    decode_for(bytes, side.map_or(Target::AsIs, Target::Resized), tones)
}

fn decode_for(bytes: &[u8], target: Target, tones: Tones) -> Result<Picture, ImageFlaw> {
    Decoded::new(bytes, target, tones)?.to_picture(target)
}

/// A file's pixels, before they are turned and resized.
#[derive(Debug)]
struct Decoded {
    image: Raster,
    original: Original,
}

impl Decoded {
    fn new(bytes: &[u8], target: Target, tones: Tones) -> Result<Self, ImageFlaw> {
        let mut converter = Converter::new(tones);
        let is_heic = file_type::is_heic(bytes);
        let (image, exif) = if bytes.starts_with(PNG) {
            let Stripped { image, exif } = container::png(bytes)?;
            (decode_png(&image, target, &mut converter)?, exif)
        } else if bytes.starts_with(JPEG) {
            let Stripped { image, exif } = container::jpeg(bytes)?;
            (decode_jpeg(&image, target, tones)?, exif)
        } else if tiff_page::is_tiff(bytes) {
            // An Exif block has the form of a TIFF file.
            (tiff_page::decode(bytes, target, &mut converter)?, bytes.to_vec())
        } else if let Some(format) = other_formats::format(bytes) {
            other_formats::decode(bytes, format, target, &mut converter)?
        } else {
            let image = match file_type::of(bytes) {
                #[cfg(feature = "heic")]
                _ if is_heic => heic::decode(bytes, target),
                Some(form) => Err(ImageFlaw::Format(form.is)),
                None => Err(ImageFlaw::Format("of another kind")),
            };
            (image?, Vec::new())
        };

        let orientation = exif::orientation(container::exif(&exif)).map(Orientation::to_exif);
        let original = Original {
            dims: image.dims,
            orientation,
            seen: converter.seen,
            is_jpeg: bytes.starts_with(JPEG),
            is_heic,
        };
        Ok(Self { image, original })
    }

    fn to_picture(&self, target: Target) -> Result<Picture, ImageFlaw> {
        let image = &self.image;
        let mut orientation = self.original.orientation.and_then(Orientation::from_exif);
        let turns_first = matches!(target, Target::Photo(frame) if frame.turns_first());
        let upright = orientation
            .take_if(|_| turns_first)
            .map(|turn| exif::upright(turn, image.clone()))
            .transpose()?;
        let (image, margins) =
            upright.as_ref().map_or((image, [0, 0]), |(image, margins)| (image, *margins));
        let (dims, interleaved) = match target {
            Target::Resized(side) => resize::square(image, side),
            Target::Photo(frame) => bicubic::square(image, margins, frame),
            Target::AsIs => (image.dims, image.pixels.clone()),
        };
        let mut pixels = Vec::with_capacity(dims.values());
        dims.planes(&interleaved, &mut pixels);
        let dims =
            orientation.map_or(dims, |orientation| exif::apply(orientation, dims, &mut pixels));
        Ok(Picture { dims, pixels, original: self.original })
    }
}

fn decode_png(
    bytes: &[u8],
    target: Target,
    converter: &mut Converter,
) -> Result<Raster, ImageFlaw> {
    let limits = png::Limits { bytes: PNG_MEMORY };
    let mut decoder = png::Decoder::new_with_limits(Cursor::new(bytes), limits);
    // By default the decoder skips the Adler-32 checksum.
    decoder.ignore_checksums(false);
    // Palettes and small depths become bytes.
    decoder.set_transformations(png::Transformations::EXPAND);
    let (columns, height) = decoder.read_header_info().map_err(damaged)?.size();
    target.check(height as usize, columns as usize, 1)?;
    let mut reader = decoder.read_info().map_err(damaged)?;
    let (colour, depth) = reader.output_color_type();
    let (channels, alpha) = match colour {
        png::ColorType::Grayscale => (1, 0),
        png::ColorType::GrayscaleAlpha => (1, 1),
        png::ColorType::Rgb => (3, 0),
        png::ColorType::Rgba => (3, 1),
        // `EXPAND` has removed palettes.
        png::ColorType::Indexed => return Err(ImageFlaw::Colours("of a palette")),
    };
    let dims = target.check(height as usize, columns as usize, channels)?;
    let is_wide = depth == png::BitDepth::Sixteen;
    let mut pixels =
        vec![0; dims.values() / channels * (channels + alpha) * (1 + usize::from(is_wide))];
    reader.next_frame(&mut pixels).map_err(damaged)?;
    reader.finish().map_err(damaged)?;
    if is_wide {
        let (pairs, _) = pixels.as_chunks();
        let values = pairs.iter().map(|bytes| f64::from(u16::from_be_bytes(*bytes)));
        pixels = converter.narrow(values, 1.0, channels, channels + alpha);
    }
    let pixels = if alpha == 0 { pixels } else { converter.on_ground(&pixels, channels) };
    Ok(Raster { dims, scale: 1, pixels })
}

fn takes_block_means(shorter_side: usize, target: Target, tones: Tones) -> bool {
    let is_fast = tones.fast_decode && FAST_SIDES.contains(&shorter_side);
    match target {
        Target::AsIs => false,
        Target::Resized(side) => shorter_side >= side * MIN_REDUCTION,
        Target::Photo(frame) if is_fast => shorter_side >= frame.resized() * MIN_FAST_REDUCTION,
        Target::Photo(frame) => shorter_side >= frame.resized() * MIN_PHOTO_REDUCTION,
    }
}

/// The planes of a colour JPEG of this side. Any other file is refused before its pixels are allocated.
pub fn photo_of_side(bytes: &[u8], side: usize) -> Option<Vec<u8>> {
    let Stripped { image, .. } = bytes.starts_with(JPEG).then(|| container::jpeg(bytes))?.ok()?;
    let options = DecoderOptions::new_safe().set_max_width(side).set_max_height(side);
    JpegDecoder::new_with_options(Cursor::new(&image), options).decode_headers().ok()?;
    let Raster { dims, pixels, .. } =
        decode_jpeg(&image, Target::Photo(Frame::whole(side)), Tones::default()).ok()?;
    (dims == Dims { height: side, columns: side, channels: 3 }).then(|| {
        let mut planes = Vec::with_capacity(dims.values());
        dims.planes(&pixels, &mut planes);
        planes
    })
}

fn decode_jpeg(bytes: &[u8], target: Target, tones: Tones) -> Result<Raster, ImageFlaw> {
    let options = DecoderOptions::new_safe()
        .set_strict_mode(true)
        .set_max_width(MAX_PIXELS)
        .set_max_height(MAX_PIXELS)
        .jpeg_set_max_scans(MAX_SCANS);
    let mut decoder = JpegDecoder::new_with_options(Cursor::new(bytes), options);
    decoder.decode_headers().map_err(damaged)?;
    let (columns, height) = decoder.dimensions().unwrap_or((0, 0));
    let stored = decoder.input_colorspace();
    let (channels, space) = match stored {
        Some(ColorSpace::Luma) => (1, ColorSpace::Luma),
        Some(ColorSpace::YCbCr | ColorSpace::RGB | ColorSpace::CMYK | ColorSpace::YCCK) => {
            (3, ColorSpace::RGB)
        }
        _ => return Err(ImageFlaw::Colours("in an unknown colour space")),
    };
    let dims = target.check_size(height, columns, channels);

    // Only its block means keep a larger photo within the bound on memory.
    let is_too_large = dims.is_err() && target != Target::AsIs && height * columns > 0;
    if (takes_block_means(height.min(columns), target, tones) || is_too_large)
        && matches!(stored, Some(ColorSpace::Luma | ColorSpace::YCbCr))
        && let Some(BlockMeans { shape, pixels }) = ffp2p_jpeg_dc::decode(bytes, MAX_JPEG_AREA)
    {
        let [channels, height, columns] = shape;
        return Ok(Raster { dims: Dims { height, columns, channels }, scale: BLOCK_SIDE, pixels });
    }

    let dims = target.check(height, columns, channels)?;
    decoder.set_options(options.jpeg_set_out_colorspace(space));
    let mut pixels = vec![0; dims.values()];
    decoder.decode_into(&mut pixels).map_err(damaged)?;
    Ok(Raster { dims, scale: 1, pixels })
}

#[cfg(test)]
mod tests;

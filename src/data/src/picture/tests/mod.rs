//! Intact, truncated and corrupted images.

mod block_means;
mod upright;

use super::*;
use crate::fixtures::corrupted;

const COLOUR: &[u8] = include_bytes!("../../../../../tests/data/colour.jpg");
const PROGRESSIVE: &[u8] = include_bytes!("../../../../../tests/data/progressive.jpg");
const GREY: &[u8] = include_bytes!("../../../../../tests/data/grey.jpg");

#[test]
fn jpegs_have_the_same_pixels_everywhere() {
    for (bytes, channels, pin) in [
        (COLOUR, 3, "3db37e573a2b8ef3"),
        (PROGRESSIVE, 3, "3db37e573a2b8ef3"),
        (GREY, 1, "ae35f00fe799ed15"),
    ] {
        let Picture { dims, pixels, .. } = decode(bytes).unwrap();
        assert_eq!(dims, Dims { height: 16, columns: 16, channels });
        assert_eq!(&blake3::hash(&pixels).to_hex().as_str()[..16], pin);
    }
}

#[test]
fn the_colours_are_about_those_that_were_encoded() {
    // Red grows to the right, green downwards.
    let pixels = decode(COLOUR).unwrap().pixels;
    for (place, value) in [(0, 8), (15, 248), (15 * 16, 8), (256, 8), (256 + 15 * 16, 248)] {
        assert!(pixels[place].abs_diff(value) < 40, "{place}: {}", pixels[place]);
    }
}

#[test]
fn a_cut_jpeg_is_refused_wherever_it_is_cut() {
    for whole in [COLOUR, PROGRESSIVE, GREY] {
        for length in 0..whole.len() {
            assert!(decode(&whole[..length]).is_err(), "{length} of {}", whole.len());
        }
    }
}

#[test]
fn no_damage_makes_a_decoder_panic() {
    for whole in [COLOUR, PROGRESSIVE, GREY, &crate::fixtures::png(9, 7, &[5])] {
        for bytes in corrupted(whole).take(20_000) {
            if let Ok(Picture { dims, pixels, .. }) = decode(&bytes) {
                assert_eq!(pixels.len(), dims.values());
            }
        }
    }
}

#[test]
fn a_jpeg_of_a_huge_declared_size_is_refused() {
    let mut huge = GREY.to_vec();
    let start = huge.windows(2).position(|pair| pair == [0xff, 0xc0]).unwrap();
    // The largest size that a header can declare.
    huge[start + 5..start + 9].copy_from_slice(&[0xff, 0xff, 0xff, 0xff]);
    let large = ImageFlaw::Large { columns: 65_535, height: 65_535 };
    assert_eq!(decode(&huge).unwrap_err(), large);
}

/// Decodes an image as it is.
fn decode(bytes: &[u8]) -> Result<Picture, ImageFlaw> {
    super::decode(bytes, None, Tones::default())
}

fn chunk(kind: &[u8; 4], content: &[u8]) -> Vec<u8> {
    let mut sum = flate2::Crc::new();
    sum.update(kind);
    sum.update(content);
    let length = (content.len() as u32).to_be_bytes();
    [&length, &kind[..], content, &sum.sum().to_be_bytes()].concat()
}

/// A PNG of 3 x 2 pixels of this colour type, with more chunks before its pixels.
fn png(colour: u8, more: &[Vec<u8>]) -> Vec<u8> {
    use std::io::Write;
    let header = chunk(b"IHDR", &[0, 0, 0, 3, 0, 0, 0, 2, 8, colour, 0, 0, 0]);
    let mut packed = flate2::write::ZlibEncoder::new(Vec::new(), flate2::Compression::fast());
    let samples = if colour == 2 { 3 } else { 1 };
    for row in 0..2 {
        let pixels: Vec<u8> = (0..3 * samples).map(|i| i + row * 10).collect();
        packed.write_all(&[&[0], &pixels[..]].concat()).unwrap();
    }
    let pixels = chunk(b"IDAT", &packed.finish().unwrap());
    [PNG, &header, &more.concat(), &pixels, &chunk(b"IEND", b"")].concat()
}

#[test]
fn a_palette_that_ends_within_a_colour_is_refused() {
    for length in 1..=50_usize {
        let palette = [chunk(b"PLTE", &vec![7; length])];
        assert_eq!(decode(&png(3, &palette)).is_ok(), length % 3 == 0, "{length}");
        // An RGB image ignores its palette.
        decode(&png(2, &palette)).unwrap();
    }
    // The decoder alone panics on this file.
    let header = chunk(b"IHDR", &[0, 0, 0, 1, 0, 0, 0, 1, 8, 3, 0, 0, 0]);
    let palette = chunk(b"PLTE", &[1, 2, 3, 4, 5]);
    let pixels = chunk(b"IDAT", &[0x78, 1, 1, 2, 0, 0xfd, 0xff, 0, 0, 0, 2, 0, 1]);
    let whole = [PNG, &header, &palette, &pixels, &chunk(b"IEND", b"")].concat();
    assert!(matches!(decode(&whole).unwrap_err(), ImageFlaw::Damaged(_)));
}

#[test]
fn metadata_and_trailing_bytes_are_ignored() {
    let plain = decode(&png(2, &[])).unwrap();
    let same = |bytes: &[u8]| {
        let found = decode(bytes).unwrap();
        assert_eq!((found.dims, &found.pixels), (plain.dims, &plain.pixels));
    };
    let whole = png(2, &[]);
    same(&[&whole[..], b"trailing bytes"].concat());
    same(&whole[..whole.len() - 12]);
    same(&whole[..whole.len() - 5]);
    for kind in [b"tEXt", b"zTXt", b"iCCP", b"gAMA", b"acTL", b"teSt"] {
        same(&png(2, &[chunk(kind, b"no sense")]));
    }
    let jpeg = decode(COLOUR).unwrap().pixels;
    for rest in [&b"\0\0\0"[..], b"xx", COLOUR, &[0xff; 5]] {
        assert_eq!(decode(&[COLOUR, rest].concat()).unwrap().pixels, jpeg);
    }
    let tables = COLOUR.windows(2).position(|pair| pair == [0xff, 0xdb]).unwrap();
    assert_eq!(
        decode(&[&COLOUR[..tables], b"stray bytes", &COLOUR[tables..]].concat()).unwrap().pixels,
        jpeg
    );
    let mut text = chunk(b"tEXt", b"a\0text");
    text[10] ^= 1;
    same(&png(2, &[text]));
    // An end marker inside a comment does not count.
    let comment = [&COLOUR[..2], b"\xff\xfe\0\x06hi\xff\xd9", &COLOUR[2..]].concat();
    assert_eq!(decode(&comment).unwrap().pixels, jpeg);
}

#[test]
fn a_damaged_png_is_refused() {
    let whole = png(2, &[]);
    // Every chunk before IEND is verified.
    for place in 8..whole.len() - 12 {
        let mut bytes = whole.clone();
        bytes[place] ^= 1;
        decode(&bytes).unwrap_err();
    }
    for length in 0..whole.len() - 12 {
        decode(&whole[..length]).unwrap_err();
    }
}

#[test]
fn images_are_turned_as_their_exif_block_says() {
    use crate::picture::exif::tests::{block, oriented};
    let Picture { dims, pixels, original } = decode(&png(2, &[])).unwrap();
    let rotated = original.orientation.is_some();
    assert!(!rotated);
    for orientation in 2..=8 {
        let exif = block(orientation % 2 == 0, orientation);
        let expected = oriented(orientation, dims, &pixels).1;
        let found = decode(&png(2, &[chunk(b"eXIf", &exif)])).unwrap();
        assert_eq!(
            (found.pixels, found.original.orientation.is_some()),
            (expected, true),
            "{orientation}"
        );
        let swapped = (found.dims.height, found.dims.columns) == (3, 2);
        assert_eq!(swapped, orientation > 4);
        let segment = [&b"Exif\0\0"[..], &exif].concat();
        let length = (segment.len() as u16 + 2).to_be_bytes();
        let jpeg = [&COLOUR[..2], &[0xff, 0xe1], &length, &segment, &COLOUR[2..]].concat();
        let plain = decode(COLOUR).unwrap();
        let expected = oriented(orientation, plain.dims, &plain.pixels).1;
        assert_eq!(decode(&jpeg).unwrap().pixels, expected, "{orientation}");
    }
}

#[test]
fn no_png_with_valid_checksums_makes_the_decoder_panic() {
    let mut random = crate::digits::Stream::new(2, 0, 0);
    let more = [chunk(b"PLTE", &[7; 30]), chunk(b"tRNS", &[1, 2, 3])];
    for colour in [0, 2, 3] {
        for more in [&more[..], &more[..1], &[]] {
            let whole = png(colour, more);
            for _ in 0..3000 {
                let mut bytes = damaged_png(&whole, &mut random);
                bytes.truncate(bytes.len().saturating_sub(random.below(2) * random.below(20)));
                if let Ok(Picture { dims, pixels, .. }) = decode(&bytes) {
                    assert_eq!(pixels.len(), dims.values());
                }
            }
        }
    }
}

/// A PNG with changed, missing or doubled chunks, and valid checksums.
fn damaged_png(whole: &[u8], random: &mut crate::digits::Stream) -> Vec<u8> {
    let mut bytes = PNG.to_vec();
    let mut rest = &whole[PNG.len()..];
    while rest.len() >= 12 {
        let length = u32::from_be_bytes(rest[..4].try_into().unwrap()) as usize;
        let kind = rest[4..8].try_into().unwrap();
        let mut content = rest[8..8 + length].to_vec();
        rest = &rest[12 + length..];
        for _ in 0..random.below(3) * random.below(2) {
            match (content.len(), random.below(4)) {
                (0, _) | (_, 0) => content.push(random.below(256) as u8),
                (length, 1) => content.truncate(random.below(length)),
                (length, _) => content[random.below(length)] = random.below(256) as u8,
            }
        }
        for _ in 0..[1, 1, 1, 1, 1, 1, 0, 2][random.below(8)] {
            bytes.extend(chunk(kind, &content));
        }
    }
    bytes
}

#[test]
fn an_alpha_channel_that_hides_nothing_is_left_out() {
    let image = |color, pixels: &[u8]| {
        let mut bytes = Vec::new();
        let mut encoder = png::Encoder::new(&mut bytes, 2, 1);
        encoder.set_color(color);
        encoder.write_header().unwrap().write_image_data(pixels).unwrap();
        decode(&bytes)
    };
    let Picture { dims, pixels, .. } =
        image(png::ColorType::Rgba, &[1, 2, 3, 255, 4, 5, 6, 255]).unwrap();
    assert_eq!((dims.channels, pixels), (3, vec![1, 4, 2, 5, 3, 6]));
    let Picture { dims, pixels, .. } =
        image(png::ColorType::GrayscaleAlpha, &[7, 255, 8, 255]).unwrap();
    assert_eq!((dims.channels, pixels), (1, vec![7, 8]));
    let rgba = image(png::ColorType::Rgba, &[10, 20, 30, 255, 10, 20, 30, 51]).unwrap();
    assert_eq!(rgba.pixels, [10, 206, 20, 208, 30, 210], "a fifth of the ink on white");
    let grey = image(png::ColorType::GrayscaleAlpha, &[7, 0, 8, 255]).unwrap();
    assert_eq!(grey.pixels, [255, 8]);
}

/// An image of 3 x 2 pixels in this format.
fn written(format: image::ImageFormat) -> Vec<u8> {
    let pixels = (0..18).map(|byte| byte * 14).collect();
    let image = image::RgbImage::from_raw(3, 2, pixels).unwrap();
    let mut bytes = Cursor::new(Vec::new());
    image.write_to(&mut bytes, format).unwrap();
    bytes.into_inner()
}

#[test]
fn other_formats_have_the_pixels_that_were_written() {
    use image::ImageFormat::{Bmp, Gif, WebP};
    for format in [Bmp, WebP, Gif] {
        let bytes = written(format);
        let Picture { dims, pixels, .. } = decode(&bytes).unwrap();
        assert_eq!(dims, Dims { height: 2, columns: 3, channels: 3 });
        assert_eq!((pixels[0], pixels[1], pixels[6], pixels[17]), (0, 42, 14, 238), "{format:?}");
        assert_eq!(super::decode(&bytes, Some(1), Tones::default()).unwrap().pixels.len(), 3);
        let mut random = crate::digits::Stream::new(6, 0, 0);
        for mut damaged in corrupted(&bytes).take(5000) {
            damaged.truncate(damaged.len() - random.below(2) * random.below(20));
            if let Ok(Picture { dims, pixels, .. }) = decode(&damaged) {
                assert_eq!(pixels.len(), dims.values());
            }
        }
    }
}

#[test]
fn motion_jpeg_needs_no_huffman_tables() {
    let steps = [&b"\xff\xd8\xff\xdb\0\x43\0"[..], &[8; 64]].concat();
    let headers = b"\xff\xc0\0\x0b\x08\0\x08\0\x08\x01\x01\x11\0\xff\xda\0\x08\x01\x01\0\0\x3f\0";
    // A mean of 40 in the standard code, and the end of the block.
    let frame = [&steps[..], headers, &[0b1110_1010, 0b0010_1011, 0xff, 0xd9]].concat();
    assert_eq!(decode(&frame).unwrap().pixels, [168; 64]);
}

#[test]
fn a_tiff_is_read_and_survives_damage() {
    use tiff::encoder::{TiffEncoder, colortype::Gray16};
    let mut file = Cursor::new(Vec::new());
    TiffEncoder::new(&mut file).unwrap().write_image::<Gray16>(2, 1, &[0x1234, 0xffff]).unwrap();
    let whole = file.into_inner();
    assert_eq!(decode(&whole).unwrap().pixels, [0x12, 0xff]);
    for (place, byte) in (0..whole.len()).flat_map(|at| [0, 1, 4, 0xff].map(|byte| (at, byte))) {
        let mut bytes = whole.clone();
        bytes[place] = byte;
        assert!(
            decode(&bytes).ok().is_none_or(|picture| picture.pixels.len() == picture.dims.values())
        );
    }
}

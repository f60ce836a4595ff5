//! A photo gives the same input to a backbone, whatever its stored orientation.

use super::*;
use crate::{
    frame::{Frame, PHOTO_SIDE, Turn},
    picture::exif::tests::{block, oriented},
};

/// The orientation that undoes each of 2 to 8.
const INVERSES: [(u16, u16); 7] = [(2, 2), (3, 3), (4, 4), (5, 5), (6, 8), (7, 7), (8, 6)];

fn grey_png(dims: Dims, pixels: &[u8], orientation: u16) -> Vec<u8> {
    let mut bytes = Vec::new();
    let encoder = png::Encoder::new(&mut bytes, dims.columns as u32, dims.height as u32);
    let mut writer = encoder.write_header().unwrap();
    writer.write_chunk(png::chunk::eXIf, &block(true, orientation)).unwrap();
    writer.write_image_data(pixels).unwrap();
    writer.finish().unwrap();
    bytes
}

fn is_turned(file: &[u8]) -> bool {
    crate::picture::decode(file, Some(1), Tones::default()).unwrap().original.orientation.is_some()
}

#[test]
fn the_stored_orientation_does_not_change_a_photo() {
    let dims = Dims { height: 41, columns: 60, channels: 1 };
    let mut random = crate::digits::Stream::new(6, 0, 0);
    let pixels: Vec<u8> = (0..dims.values()).map(|_| random.below(256) as u8).collect();
    let plain = grey_png(dims, &pixels, 1);
    let expected = photo(&plain, Tones::default(), Frame::TIMM).unwrap();
    assert!(
        !is_turned(&plain)
            && photo(&plain, Tones::default(), Frame::TIMM.turned(Turn::Last)).unwrap() == expected
    );
    for (orientation, inverse) in INVERSES {
        let (stored, turned) = oriented(inverse, dims, &pixels);
        let file = grey_png(stored, &turned, orientation);
        assert!(
            is_turned(&file) && photo(&file, Tones::default(), Frame::TIMM).unwrap() == expected,
            "{orientation}"
        );
        assert!(
            photo(&file, Tones::default(), Frame::TIMM.turned(Turn::Last)).unwrap() != expected,
            "{orientation}"
        );
    }
}

#[test]
fn partial_blocks_do_not_shift_a_turned_photo() {
    // A bright rectangle whose edges are those of blocks, so that the means lose nothing.
    let dims = Dims { height: 481, columns: 601, channels: 1 };
    let raster = |scale: usize| {
        let columns = dims.columns.div_ceil(scale);
        let is_lit = |at: usize| {
            (200..320).contains(&(at % columns * scale))
                && (96..240).contains(&(at / columns * scale))
        };
        let pixels =
            (0..columns * dims.height.div_ceil(scale)).map(|at| 200 * u8::from(is_lit(at)));
        Raster { dims, scale, pixels: pixels.collect() }
    };
    for number in 2..=8 {
        let [fine, coarse] = [1, 8].map(|scale| {
            let orientation = exif::orientation(&block(true, number)).unwrap();
            let (image, margins) = exif::upright(orientation, raster(scale)).unwrap();
            let pixels = bicubic::square(&image, margins, Frame::TIMM).1;
            let moment = |weight: fn(usize) -> usize| {
                pixels
                    .iter()
                    .enumerate()
                    .map(|(at, pixel)| weight(at) * usize::from(*pixel))
                    .sum::<usize>() as f64
            };
            [moment(|at| at % PHOTO_SIDE), moment(|at| at / PHOTO_SIDE)]
                .map(|sum| sum / moment(|_| 1))
        });
        assert!(
            (0..2).all(|axis| (fine[axis] - coarse[axis]).abs() < 0.2),
            "{number}: {fine:?} {coarse:?}"
        );
    }
}

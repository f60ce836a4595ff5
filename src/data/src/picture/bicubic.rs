//! Resizes and crops a photo as pretrained networks expect it: bicubic with antialiasing, then the central square.
//!
//! Rule: the arithmetic is that of Pillow's `resize`, so the pixels equal those of timm's own preprocessing.

use super::raster::Raster;
use crate::{frame::Frame, shape::Dims};

/// Fractional bits of the weights.
const PRECISION: u32 = 22;

/// The pixels that make one resized pixel.
struct Taps {
    first: usize,
    weights: Vec<i32>,
}

/// The kernel of Keys (1981), with a = -0.5.
fn cubic(x: f64) -> f64 {
    match x.abs() {
        x @ ..1.0 => (1.5 * x - 2.5) * x * x + 1.0,
        x @ ..2.0 => (((x - 5.0) * x + 8.0) * x - 4.0) * -0.5,
        _ => 0.0,
    }
}

/// The taps for an axis of `length` pixels, stored as means of `block`, of which the first lacks `margin` pixels.
/// `short` is the image's shorter side.
fn taps(frame: Frame, length: usize, short: usize, block: usize, margin: usize) -> Vec<Taps> {
    let short = if frame.is_squeezed() { length } else { short };
    let resized = (frame.resized() as u64 * length as u64 / short as u64) as f64;
    let offset = ((resized - frame.side() as f64) / 2.0).round_ties_even();
    let scale = length as f64 / block as f64 / resized;
    let width = scale.max(1.0);

    let mut taps = Vec::with_capacity(frame.side());
    for at in 0..frame.side() {
        let centre = (offset + at as f64 + 0.5) * scale + margin as f64 / block as f64;
        let first = (centre - 2.0 * width + 0.5) as usize;
        let end = ((centre + 2.0 * width + 0.5) as usize).min(length.div_ceil(block));
        let weights = (first..end).map(|x| cubic((x as f64 - centre + 0.5) * (1.0 / width)));
        let total: f64 = weights.clone().sum();
        let fixed = |weight: f64| (weight / total * f64::from(1 << PRECISION)).round() as i32;
        taps.push(Taps { first, weights: weights.map(fixed).collect() });
    }
    taps
}

fn byte(sum: i32) -> u8 {
    ((sum + (1 << (PRECISION - 1))) >> PRECISION).clamp(0, 255) as u8
}

/// Channels are interleaved in the input and the output. `margins` are the pixels that the blocks at the left and at
/// the top lack.
pub(super) fn square(image: &Raster, margins: [usize; 2], frame: Frame) -> (Dims, Vec<u8>) {
    let side = frame.side();
    let Dims { height, columns, channels } = image.dims;
    let short = height.min(columns);
    let across = taps(frame, columns, short, image.scale, margins[0]);
    let down = taps(frame, height, short, image.scale, margins[1]);
    let top = down[0].first;
    let last = &down[side - 1];
    let rows = image.pixels.chunks_exact(columns.div_ceil(image.scale) * channels);

    let mut narrow = Vec::new();
    for row in rows.take(last.first + last.weights.len()).skip(top) {
        match channels {
            1 => resize_row::<1>(row, &across, &mut narrow),
            _ => resize_row::<3>(row, &across, &mut narrow),
        }
    }

    let mut pixels = Vec::new();
    let mut sums = vec![0; side * channels];
    for Taps { first, weights } in &down {
        sums.fill(0);
        for (row, weight) in narrow.chunks_exact(sums.len()).skip(first - top).zip(weights) {
            for (sum, pixel) in sums.iter_mut().zip(row) {
                *sum += i32::from(*pixel) * weight;
            }
        }
        pixels.extend(sums.iter().copied().map(byte));
    }
    (Dims { height: side, columns: side, channels }, pixels)
}

fn resize_row<const C: usize>(row: &[u8], across: &[Taps], resized: &mut Vec<u8>) {
    for Taps { first, weights } in across {
        let mut sums = [0; C];
        for (pixel, weight) in row.as_chunks::<C>().0[*first..].iter().zip(weights) {
            for (sum, value) in sums.iter_mut().zip(pixel) {
                *sum += i32::from(*value) * weight;
            }
        }
        resized.extend(sums.map(byte));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plain_image_of_any_shape_stays_plain() {
        for (height, columns, scale) in [(1, 1, 1), (1, 5000, 1), (700, 3, 1), (3001, 4003, 8)] {
            let dims = Dims { height, columns, channels: 1 };
            let pixels = vec![200; height.div_ceil(scale) * columns.div_ceil(scale)];
            let image = Raster { dims, scale, pixels };
            for frame in [Frame::TIMM, Frame::whole(96)] {
                let (_, found) = square(&image, [0, 0], frame);
                assert_eq!(found, vec![200; frame.values() / 3], "{dims}");
            }
        }
    }

    #[test]
    fn a_squeezed_image_keeps_its_ends() {
        let dims = Dims { height: 32, columns: 128, channels: 1 };
        let pixels = (0..dims.values()).map(|at| if at % 128 < 16 { 200 } else { 0 }).collect();
        let image = Raster { dims, scale: 1, pixels };
        let corner =
            |is_squeezed| square(&image, [0, 0], Frame::whole(32).squeezed(is_squeezed)).1[0];
        assert_eq!([corner(false), corner(true)], [0, 200]);
    }

    #[test]
    fn an_image_of_the_right_size_is_only_cropped() {
        let dims = Dims { height: 235, columns: 244, channels: 1 };
        let pixels = (0..dims.values()).map(|at| (at % 244 + 3 * (at / 244)) as u8).collect();
        let (_, found) = square(&Raster { dims, scale: 1, pixels }, [0, 0], Frame::TIMM);
        assert_eq!([found[0], found[1], found[224]], [28, 29, 31]);
    }
}

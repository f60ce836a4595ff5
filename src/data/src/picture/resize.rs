//! Crops an image to its central square and resizes it by area averaging.
//!
//! Rule: the square is centred to half a pixel, so that resizing and Exif rotation commute.

use super::raster::Raster;
use crate::shape::Dims;

/// A part of a row or of a column that becomes one pixel.
#[derive(Clone, Copy, Debug)]
struct Span {
    /// Its first and its last pixel.
    first: usize,
    last: usize,
    /// Its coverage of these two, in the units of [`spans`].
    weights: [usize; 2],
}

/// Divides the central `short` of `length` pixels into `side` spans. A stored pixel is `2 * side * scale`
/// units long, and a span `2 * short`.
fn spans(length: usize, short: usize, side: usize, scale: usize) -> Vec<Span> {
    let whole = 2 * side * scale;
    let start = side * (length - short);
    let mut spans = Vec::with_capacity(side);
    for i in 0..side {
        let from = start + 2 * short * i;
        let to = start + 2 * short * (i + 1);
        let first = from / whole;
        let last = (to - 1) / whole;
        let weights = if first == last {
            [to - from, 0]
        } else {
            [whole * (first + 1) - from, to - whole * last]
        };
        spans.push(Span { first, last, weights });
    }
    spans
}

impl Span {
    /// The pixels of the span with their weights.
    fn weighted(self, whole: usize) -> impl Iterator<Item = (usize, usize)> {
        (self.first..=self.last).map(move |at| match at {
            _ if at == self.first => (at, self.weights[0]),
            _ if at == self.last => (at, self.weights[1]),
            _ => (at, whole),
        })
    }
}

/// Channels are interleaved in the input and the output.
pub(super) fn square(image: &Raster, side: usize) -> (Dims, Vec<u8>) {
    let channels = image.dims.channels;
    let pixels = match channels {
        1 => resized::<1>(image, side),
        _ => resized::<3>(image, side),
    };
    (Dims { height: side, columns: side, channels }, pixels)
}

fn resized<const C: usize>(image: &Raster, side: usize) -> Vec<u8> {
    let Raster { dims: Dims { height, columns, .. }, scale, ref pixels } = *image;
    let short = height.min(columns);
    let [across, down] = [columns, height].map(|length| spans(length, short, side, scale));
    let columns = columns.div_ceil(scale);
    let whole = 2 * side * scale;
    let total = (2 * short as u64).pow(2);

    let mut all = Vec::with_capacity(side * side * C);
    let mut sums = vec![[0_u64; C]; side];
    for span in down {
        sums.fill([0; C]);
        for (row, weight) in span.weighted(whole) {
            let row = pixels[row * columns * C..][..columns * C].as_chunks::<C>().0;
            for (sum, span) in sums.iter_mut().zip(&across) {
                let own = covered(row, *span, whole as u32);
                for c in 0..C {
                    sum[c] += u64::from(own[c]) * weight as u64;
                }
            }
        }
        all.extend(sums.as_flattened().iter().map(|sum| ((sum + total / 2) / total) as u8));
    }
    all
}

/// The weighted sum of a span of a row: at most 255 times twice the shorter side, which is below 2^16.
fn covered<const C: usize>(row: &[[u8; C]], span: Span, whole: u32) -> [u32; C] {
    let Span { first, last, weights: [head, tail] } = span;
    let mut sum = [0_u32; C];
    for pixel in row.get(first + 1..last).unwrap_or_default() {
        for c in 0..C {
            sum[c] += u32::from(pixel[c]);
        }
    }
    let head = head as u32;
    let tail = tail as u32;
    std::array::from_fn(|c| {
        sum[c] * whole + u32::from(row[first][c]) * head + u32::from(row[last][c]) * tail
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::picture::exif::tests::oriented;

    fn square(dims: Dims, pixels: &[u8], side: usize) -> (Dims, Vec<u8>) {
        super::square(&Raster { dims, scale: 1, pixels: pixels.to_vec() }, side)
    }

    fn noise(columns: usize, height: usize, channels: usize) -> (Dims, Vec<u8>) {
        let dims = Dims { height, columns, channels };
        let mut random = crate::digits::Stream::new(5, 0, 0);
        (dims, (0..dims.values()).map(|_| random.below(256) as u8).collect())
    }

    #[test]
    fn a_pixel_is_the_mean_of_its_area() {
        let dims = Dims { height: 2, columns: 4, channels: 1 };
        let pixels = [9, 10, 20, 9, 9, 30, 41, 9];
        assert_eq!(square(dims, &pixels, 1).1, [25], "25.25 of the middle");
        assert_eq!(square(dims, &pixels, 2).1, [10, 20, 30, 41]);
        let three = Dims { height: 3, columns: 3, channels: 1 };
        // (4 a + 2 b + 2 d + e) / 9 in the corner.
        let corners = square(three, &[9, 0, 0, 0, 0, 0, 0, 0, 90], 2).1;
        assert_eq!(corners, [4, 0, 0, 40]);
        assert_eq!(square(Dims { height: 1, columns: 1, channels: 3 }, &[1, 2, 3], 2).1.len(), 12);
    }

    #[test]
    fn a_stored_pixel_may_stand_for_several() {
        for (columns, height, side) in [(30, 21, 4), (21, 32, 5), (24, 24, 3)] {
            let dims = Dims { height, columns, channels: 3 };
            let (small, coarse) = noise(columns.div_ceil(8), height.div_ceil(8), 3);
            let pixel = |i: usize| {
                let at = i / columns / 8 * small.columns + i % columns / 8;
                &coarse[3 * at..][..3]
            };
            let fine: Vec<u8> = (0..height * columns).flat_map(pixel).copied().collect();
            let expected = square(dims, &fine, side);
            assert_eq!(super::square(&Raster { dims, scale: 8, pixels: coarse }, side), expected);
        }
    }

    #[test]
    fn an_image_that_fits_stays_as_it_is() {
        for channels in [1, 3] {
            let (dims, pixels) = noise(17, 17, channels);
            assert_eq!(square(dims, &pixels, 17), (dims, pixels));
        }
    }

    #[test]
    fn rotating_and_cropping_commute() {
        for (columns, height) in [(30, 21), (21, 30), (7, 50)] {
            let (dims, pixels) = noise(columns, height, 1);
            for side in [5, 16, 40] {
                let (small, cut) = square(dims, &pixels, side);
                for number in 2..=8 {
                    let (upright, rotated) = oriented(number, dims, &pixels);
                    let expected = square(upright, &rotated, side);
                    assert_eq!(
                        oriented(number, small, &cut),
                        expected,
                        "{columns} {side} {number}"
                    );
                }
            }
        }
    }
}

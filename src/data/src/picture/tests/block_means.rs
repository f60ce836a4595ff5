//! Block means, compared with the fully decoded image.

use super::*;

const WIDE: usize = 90;
const TALL: usize = 77;

/// 4:2:0 with restart markers, 4:2:2, progressive, and grey.
const FILES: [&[u8]; 4] = [
    include_bytes!("../../../../../tests/data/subsampled.jpg"),
    include_bytes!("../../../../../tests/data/wide.jpg"),
    include_bytes!("../../../../../tests/data/scans.jpg"),
    include_bytes!("../../../../../tests/data/shades.jpg"),
];

fn decode(bytes: &[u8]) -> Option<BlockMeans> {
    ffp2p_jpeg_dc::decode(bytes, 1 << 20)
}

/// The means of `side` x `side` pixels of an image, plane by plane.
fn means(pixels: &[u8], (height, columns): (usize, usize), side: usize) -> Vec<f64> {
    let down = TALL / 16;
    let across = WIDE / 16;
    let mean = |plane: &[u8], area: usize| {
        let top = area / across * side;
        let left = area % across * side;
        let pixel = |i: usize| f64::from(plane[(top + i / side) * columns + left + i % side]);
        (0..side * side).map(pixel).sum::<f64>() / (side * side) as f64
    };
    let planes = pixels.chunks(height * columns);
    planes.flat_map(|plane| (0..down * across).map(move |area| mean(plane, area))).collect()
}

#[test]
fn the_mean_of_an_area_is_that_of_the_whole_image() {
    for file in FILES {
        let BlockMeans { shape: [channels, height, columns], pixels } = decode(file).unwrap();
        assert_eq!((height, columns), (TALL, WIDE));
        let small = Dims { height: TALL.div_ceil(8), columns: WIDE.div_ceil(8), channels };
        let mut planes = Vec::new();
        small.planes(&pixels, &mut planes);
        let found = means(&planes, (small.height, small.columns), 2);
        let whole = super::super::decode(file, None, Tones::default()).unwrap().pixels;
        let expected = means(&whole, (TALL, WIDE), 16);
        assert_eq!(found.len(), expected.len());
        for (found, expected) in found.iter().zip(&expected) {
            // The whole image has its colours smoothed across the edge of the area, and is rounded.
            assert!((found - expected).abs() < 1.5, "{found} {expected}");
        }
    }
}

#[test]
fn photographs_have_the_same_pixels_everywhere() {
    for (file, pin) in FILES.into_iter().zip([
        "f5134bd06059839b",
        "d0ad07e643aa7c07",
        "f5134bd06059839b",
        "ec1f6c1cc2fe53fc",
    ]) {
        let found = super::super::decode(file, Some(3), Tones::default()).unwrap();
        assert_eq!(&blake3::hash(&found.pixels).to_hex().as_str()[..16], pin);
    }
}

#[test]
#[ignore = "long: run by .ci/run"]
fn truncated_files_are_refused_and_corrupt_ones_do_not_panic() {
    for file in FILES {
        for end in 0..file.len() {
            assert!(decode(&file[..end]).is_none(), "{end} of {}", file.len());
        }
        for bytes in corrupted(file).take(20_000) {
            if let Some(BlockMeans { shape: [channels, height, columns], pixels }) = decode(&bytes)
            {
                let count = height.div_ceil(8) * columns.div_ceil(8) * channels;
                assert_eq!(pixels.len(), count);
            }
        }
    }
}

//! Tells drawings from photos that merely have a plain border, such as X-rays.
//!
//! A drawing is ink of one tone or a few, with sharp edges. A photo has areas whose tone varies gently and unevenly.

use crate::shape::Dims;

/// Images are averaged to at most this many cells a side, which also reduces their noise.
const SIDE: usize = 32;

/// Shaded cells in a thousand. Digits have up to 2 and overlapping grey shapes up to 30. An X-ray of a hand has about
/// 50, and framed photos have more.
const MIN_SHADED: usize = 35;

pub(crate) fn is_shaded(dims: Dims, classes: &[Vec<&[u8]>]) -> bool {
    let rows = dims.height.min(SIDE);
    let columns = dims.columns.min(SIDE);
    if rows.min(columns) < 3 {
        return false;
    }
    let images = classes.iter().flatten();
    let shaded =
        images.clone().map(|image| shaded_cells(&dims.grey(image, rows, columns), columns));
    1000 * shaded.sum::<usize>() >= MIN_SHADED * images.count() * (rows - 2) * (columns - 2)
}

fn median(mut values: Vec<i32>) -> i32 {
    values.sort_unstable();
    values.get(values.len() / 2).copied().unwrap_or(0)
}

/// Zero on a flat area and on an even slope, such as a shadow on paper.
fn bend(before: i32, at: i32, after: i32) -> i32 {
    (before + after - 2 * at).abs()
}

/// The brightness of the image's edge, and how much noise bends it.
fn paper(grey: &[i32], columns: usize) -> (i32, i32) {
    let column = |first: usize| grey[first..].iter().step_by(columns).copied().collect();
    let [top, bottom] = [0, grey.len() - columns].map(|first| grey[first..][..columns].to_vec());
    let sides: [Vec<i32>; 4] = [top, bottom, column(0), column(columns - 1)];
    let bends = sides
        .iter()
        .flat_map(|side| side.windows(3))
        .map(|three| bend(three[0], three[1], three[2]));
    (median(sides.concat()), median(bends.collect()))
}

/// Counts the cells that are neither paper, nor the usual ink, nor at an edge, nor flat.
fn shaded_cells(grey: &[i32], columns: usize) -> usize {
    let (paper, grain) = paper(grey, columns);
    let contrast = grey.iter().map(|level| (level - paper).abs()).max().unwrap_or(0);
    let ink = |at: usize| (grey[at] - paper).abs();
    // The 3 x 3 cells around each one that is wholly inside the ink.
    let inside: Vec<[i32; 9]> = (0..grey.len() - 2 * columns)
        .filter(|corner| corner % columns < columns - 2)
        .map(|corner| std::array::from_fn(|at| ink(corner + at / 3 * columns + at % 3)))
        .filter(|cells: &[i32; 9]| cells.iter().all(|cell| *cell > contrast / 5))
        .collect();
    let tone = median(inside.iter().map(|cells| cells[4]).collect());
    let noise = (2 * grain).min(contrast / 64);
    let mut shaded = 0;
    for cells in inside {
        let is_gentle = cells.iter().all(|a| cells.iter().all(|b| a - b < contrast / 3));
        // A straight edge between two inks is flat along its own direction.
        let is_uneven = (0..4).all(|at| bend(cells[at], cells[4], cells[8 - at]) > noise);
        shaded += usize::from(is_gentle && is_uneven && (cells[4] - tone).abs() > contrast / 16);
    }
    shaded
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Data, digits::random::Stream};

    /// Whether 64 x 64 images are shaded. `draw` gets a pixel's place from the centre, and the tone of a photo there.
    fn is_photo(draw: impl Fn(i32, i32, u8) -> u8) -> bool {
        let mut random = Stream::new(1, 0, 0);
        let mut image = || {
            let coarse: Vec<_> = (0..17 * 17).map(|_| 60 + random.below(120)).collect();
            let pixel = |at: usize| {
                let x = at % 64;
                let y = at / 64;
                let near = (0..16).map(|cell| coarse[(y + cell / 4) / 4 * 17 + (x + cell % 4) / 4]);
                draw(x as i32 - 32, y as i32 - 32, (near.sum::<usize>() / 16) as u8)
            };
            (0..64 * 64).map(pixel).collect::<Vec<_>>()
        };
        let images = [image(), image(), image()];
        let dims = Dims { height: 64, columns: 64, channels: 1 };
        is_shaded(dims, &[images.iter().map(Vec::as_slice).collect()])
    }

    #[test]
    fn a_photo_is_shaded_whatever_its_border() {
        for border in [0, 255] {
            assert!(is_photo(|x, y, tone| if x * x + y * y < 700 { tone } else { border }));
            assert!(is_photo(|_, y, tone| if y.abs() < 16 { tone } else { border }));
        }
        assert!(is_photo(
            |x, y, tone| (i32::from(tone) * (1100 - x * x - y * y) / 1100).max(0) as u8
        ));
    }

    #[test]
    fn shapes_strokes_and_digits_are_not() {
        assert!(!is_photo(|x, y, _| if x * x + y * y < 700 { 90 } else { 255 }));
        assert!(!is_photo(|x, y, _| if x.abs().max(y.abs()) > 24 {
            255
        } else {
            40 * u8::from(x > y)
        }));
        assert!(!is_photo(|x, y, tone| if (x - y).abs() < 3 { tone / 4 } else { (200 + x) as u8 }));
        let digits = Data::open("digits:200+10").unwrap();
        assert!(!digits.examine(is_shaded));
    }
}

//! Tells drawings from photos, detects whether they are dark on light or light on dark, and adapts new images to match.
//!
//! Only colourless drawings with the same background in every class count.

use crate::{conventions::Background, shape::Dims};

/// In smaller images most pixels are at the edge.
const MIN_SIDE: usize = 10;

/// Difference in brightness between ink and paper, at least.
const MIN_CONTRAST: u8 = 48;

/// A pixel is coloured if its channels differ by more.
const COLOURED: u8 = 64;

/// The brightness of an image.
struct Levels {
    darkest: u8,
    lightest: u8,
    /// The quartiles of its edge. Shadows, and strokes that leave the image, may take a quarter of it.
    edge: [u8; 3],
}

impl Levels {
    fn of(dims: Dims, pixels: &[u8]) -> Self {
        let Dims { height, columns, .. } = dims;
        let grey: Vec<u8> =
            dims.grey(pixels, height, columns).into_iter().map(|level| level as u8).collect();
        let mut edge = Vec::new();
        for (at, level) in grey.iter().enumerate() {
            if [0, height - 1].contains(&(at / columns))
                || [0, columns - 1].contains(&(at % columns))
            {
                edge.push(*level);
            }
        }

        edge.sort_unstable();
        let (darkest, lightest) = grey
            .iter()
            .fold((u8::MAX, 0), |(least, most), level| (least.min(*level), most.max(*level)));
        Self { darkest, lightest, edge: [1, 2, 3].map(|quarter| edge[edge.len() * quarter / 4]) }
    }

    /// Whether the edge is on the light side or on the dark one; `None` if on both.
    fn is_on_light(&self) -> Option<bool> {
        let middle = self.darkest.midpoint(self.lightest);
        let [low, _, high] = self.edge.map(|level| level > middle);
        (low == high && self.darkest < self.lightest).then_some(low)
    }

    fn is_ink_on_paper(&self) -> bool {
        let contrast = self.lightest - self.darkest;
        let [low, paper, high] = self.edge;
        // Paper may lie in a shadow, but a dark ground that is not black is a scene.
        contrast >= 2 * MIN_CONTRAST
            && high - low <= contrast / 4
            && !(MIN_CONTRAST..=u8::MAX / 2).contains(&paper)
    }

    fn is_blank(&self) -> bool {
        self.lightest - self.darkest < MIN_CONTRAST
    }
}

impl Background {
    pub(crate) fn of_set(dims: Dims, classes: &[Vec<&[u8]>]) -> Self {
        if dims.height.min(dims.columns) < MIN_SIDE || have_colours(dims, classes) {
            return Self::Varied;
        }
        let classes: Vec<Vec<Levels>> = classes
            .iter()
            .map(|class| class.iter().map(|image| Levels::of(dims, image)).collect())
            .collect();
        let mut papers: Vec<u8> = classes.iter().flatten().map(|levels| levels.edge[1]).collect();
        papers.sort_unstable();
        let Some(&paper) = papers.get(papers.len() / 2) else { return Self::Varied };
        let is_light = paper > u8::MAX / 2;

        let mut agreeing = 0;
        for class in &classes {
            let sides =
                class.iter().filter(|levels| !levels.is_blank()).filter_map(Levels::is_on_light);
            if sides.clone().filter(|side| *side != is_light).count() * 20 > class.len() {
                return Self::Varied;
            }
            agreeing += sides.filter(|side| *side == is_light).count();
        }

        if agreeing * 3 < papers.len() * 2 {
            Self::Varied
        } else if is_light {
            Self::Light(paper)
        } else {
            Self::Dark(paper)
        }
    }

    /// Inverts an image that has the opposite background, and tells whether it had. Its paper gets the brightness of
    /// this background and its strongest ink full contrast: plain inversion would leave grey paper grey.
    pub fn adapt(self, pixels: &mut [u8], [channels, height, columns]: [usize; 3]) -> bool {
        let levels = Levels::of(Dims { height, columns, channels }, pixels);
        let (from, to) = match (self, levels.is_on_light()) {
            (Self::Dark(paper), Some(true)) => ([levels.edge[0], levels.darkest], [paper, u8::MAX]),
            (Self::Light(paper), Some(false)) => ([levels.edge[2], levels.lightest], [paper, 0]),
            _ => return false,
        };

        // A speck on the expected background is not an inverted drawing.
        if from[0].abs_diff(to[0]) < MIN_CONTRAST {
            return false;
        }

        let [paper, ink] = from.map(i32::from);
        let [new_paper, new_ink] = to.map(i32::from);
        for pixel in pixels {
            let strength = ((i32::from(*pixel) - paper) * 255 / (ink - paper)).clamp(0, 255);
            *pixel = (new_paper + (new_ink - new_paper) * strength / 255) as u8;
        }
        true
    }
}

/// Whether nearly all images that show anything are strong ink on even paper. Fields and woods from above have a dark
/// edge too, but little contrast and much grain.
pub(crate) fn have_ink_on_paper(dims: Dims, classes: &[Vec<&[u8]>]) -> bool {
    let all = classes.iter().flatten().map(|image| Levels::of(dims, image));
    let shown: Vec<Levels> = all.filter(|levels| !levels.is_blank()).collect();
    shown.iter().filter(|levels| levels.is_ink_on_paper()).count() * 5 >= shown.len() * 4
}

/// Whether a tenth of the images have colours, which inverting would falsify.
fn have_colours(dims: Dims, classes: &[Vec<&[u8]>]) -> bool {
    let area = dims.height * dims.columns;
    let images = classes.iter().flatten();
    images.clone().filter(|image| is_coloured(image, area)).count() * 10 > images.count()
}

fn is_coloured(image: &[u8], area: usize) -> bool {
    let coloured = (0..area).filter(|at| {
        image[*at..].iter().step_by(area).any(|level| level.abs_diff(image[*at]) > COLOURED)
    });
    coloured.count() * 50 > area
}

/// Images are averaged to at most this many cells a side, which also reduces their noise.
const SIDE: usize = 32;

/// Shaded cells in a thousand. Digits have up to 2 and overlapping grey shapes up to 30. An X-ray of a hand has about
/// 50, and framed photos have more.
const MIN_SHADED: usize = 35;

/// Tells drawings from photos that merely have a plain border, such as X-rays.
/// A drawing is ink of one tone or a few, with sharp edges. A photo has areas whose tone varies gently and unevenly.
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
    use crate::{Data, digits::Stream};

    #[test]
    fn a_road_through_a_wood_is_no_drawing() {
        let dims = Dims { height: 32, columns: 32, channels: 1 };
        let is_drawing = |ground: u8, line: u8| {
            let pixel = |at: usize| if at % 32 == 16 { line } else { ground + (at * 7 % 5) as u8 };
            have_ink_on_paper(dims, &[vec![&Vec::from_iter((0..1024).map(pixel))]])
        };
        assert!(is_drawing(0, 255) && is_drawing(220, 60));
        assert!(!is_drawing(60, 200) && !is_drawing(30, 100));
    }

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

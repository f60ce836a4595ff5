//! Detects whether drawings are dark on light or light on dark, and adapts new images to match.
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
        let is_edge = |at: &usize| {
            [0, height - 1].contains(&(at / columns)) || [0, columns - 1].contains(&(at % columns))
        };
        let mut edge: Vec<u8> = (0..grey.len()).filter(is_edge).map(|at| grey[at]).collect();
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
        let levels =
            |class: &Vec<&[u8]>| class.iter().map(|image| Levels::of(dims, image)).collect();
        let classes: Vec<Vec<Levels>> = classes.iter().map(levels).collect();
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

#[cfg(test)]
mod tests {
    use super::*;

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
}

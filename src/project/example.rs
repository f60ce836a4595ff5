//! A project to try at once: drawn shapes, so small that they train on pixels in seconds, without a download.

use std::{f32::consts::TAU, fs};

use super::{
    ProjectError, failed,
    folder::{Project, Projects},
    names::numbered,
};
use crate::data::png_file;

const NAME: &str = "Shapes";
const SIDE: usize = 28;
const PER_CLASS: u8 = 50;
/// Points of a pixel that are tested each way, for smooth edges.
const SUBPIXELS: usize = 3;

/// Whether a point at this angle and distance from the centre lies in a shape of radius 1.
type Outline = fn(f32, f32) -> bool;

const CLASSES: [(&str, Outline); 3] = [
    ("circle", |_, distance| distance < 0.85),
    ("triangle", |angle, distance| {
        distance * libm::cosf(angle.rem_euclid(TAU / 3.0) - TAU / 6.0) < 0.55
    }),
    ("cross", |angle, distance| {
        let [x, y] = [libm::cosf(angle), libm::sinf(angle)].map(|part| (distance * part).abs());
        x.min(y) < 0.25 && x.max(y) < 1.0
    }),
];

/// A dark shape of any colour, size and place, slightly turned and stretched, on a light ground that is shaded to one side.
fn picture(class: &str, outline: Outline, number: u8) -> Vec<u8> {
    let random = blake3::hash(&[class.as_bytes(), &[number]].concat());
    let draw = |at: usize| f32::from(random.as_bytes()[at]) / 255.0;
    let half = SIDE as f32 / 2.0;
    let radius = 8.0 + 4.0 * draw(0);
    let centre = [2, 3].map(|at| half + 2.0 * (half - radius) * (draw(at) - 0.5));
    let turn = TAU / 4.0 + draw(1) - 0.5;

    let at = |whole: usize, part: usize| whole as f32 + (part as f32 + 0.5) / SUBPIXELS as f32;
    let along = |place: usize, at: usize| (place as f32 / SIDE as f32 - 0.5) * (draw(at) - 0.5);
    let mut planes = vec![0; 3 * SIDE * SIDE];
    for pixel in 0..SIDE * SIDE {
        let (row, column) = (pixel / SIDE, pixel % SIDE);
        let inside = (0..SUBPIXELS * SUBPIXELS).filter(|point| {
            let x = (at(column, point % SUBPIXELS) - centre[0]) * (1.0 + 0.25 * draw(10));
            let y = (at(row, point / SUBPIXELS) - centre[1]) * (1.0 + 0.25 * draw(11));
            outline(libm::atan2f(y, x) + turn, libm::hypotf(x, y) / radius)
        });
        let covered = inside.count() as f32 / (SUBPIXELS * SUBPIXELS) as f32;
        let shade = 70.0 * (along(column, 12) + along(row, 13));
        for channel in 0..3 {
            let ink = 20.0 + 150.0 * draw(4 + channel);
            let ground = 205.0 + 20.0 * draw(7 + channel) + shade;
            planes[channel * SIDE * SIDE + pixel] = (ground + covered * (ink - ground)) as u8;
        }
    }
    png_file([3, SIDE, SIDE], &planes).unwrap_or_default()
}

impl Projects {
    pub(crate) fn create_example(&self) -> Result<Project, ProjectError> {
        let project = numbered(NAME, |name| self.create(name))?;
        for (class, outline) in CLASSES {
            let folder = project.class_path("train", &project.add_class(class)?);
            for number in 1..=PER_CLASS {
                let file = folder.join(format!("{class}-{number:02}.png"));
                fs::write(&file, picture(class, outline, number)).map_err(failed(&file))?;
            }
        }
        project.mark_as_example()?;
        Ok(project)
    }
}

//! `ffp2p example`: writes pictures with which to try the commands for photos.
//!
//! Each is a drawing of a blood smear. Its class is the number of lobes in the nucleus of its white cell.

use std::{f32::consts::TAU, fs, io, path::Path};

use ffp2p_files::atomic_file;

use super::shared::error::CommandError;
use crate::{
    app::{cli::ExampleArgs, view::layout::field},
    data::png_file,
    ff::{Key, Purpose, Stream},
    model::quoted,
    text::shown_path,
};

/// The pictures of each class, by split. They are enough for a validation set to choose between two models.
const SPLITS: [(&str, usize); 2] = [("train", 150), ("test", 50)];

/// Holds the pictures until all are drawn. The next command completes what a killed one has left there.
const UNFINISHED: &str = ".ffp2p-example.part";

const NAME_WIDTH: usize = 7;

pub(super) fn run(ExampleArgs { folder }: &ExampleArgs) -> Result<(), CommandError> {
    let name = shown_path(folder);
    let refused = |why: String| CommandError::Usage(format!("{name}: {why}; name a new folder"));
    if fs::read_dir(folder).is_ok_and(|all| all.flatten().any(|it| it.file_name() != UNFINISHED)) {
        return Err(refused("it is not empty".to_owned()));
    }
    write(folder).map_err(|error| refused(error.to_string()))?;

    let pictures: usize = SPLITS.iter().map(|(_, each)| each * CLASSES.len()).sum();
    field(
        "saved",
        NAME_WIDTH,
        &format!("{name}: {pictures} drawings of cells in {} classes", CLASSES.len()),
    );
    field("next", NAME_WIDTH, &format!("`ffp2p join --data {} --tune`", quoted(&name)));
    Ok(())
}

fn write(folder: &Path) -> io::Result<()> {
    let unfinished = folder.join(UNFINISHED);
    let mut random = Key::new(1, Purpose::Data).stream();
    for (split, each) in SPLITS {
        for (class, lobes) in CLASSES {
            let folder = unfinished.join(split).join(class);
            fs::create_dir_all(&folder)?;
            for number in 1..=each {
                let file = png_file([3, SIDE, SIDE], &draw(lobes, &mut random))?;
                fs::write(folder.join(format!("{number}.png")), file)?;
            }
        }
    }

    for (split, _) in SPLITS {
        atomic_file::rename(unfinished.join(split), folder.join(split))?;
    }
    fs::remove_dir(unfinished)
}

const SIDE: usize = 80;
const CLASSES: [(&str, usize); 4] =
    [("round", 1), ("two-lobed", 2), ("three-lobed", 3), ("four-lobed", 4)];

type Colour = [f32; 3];
const PLASMA: Colour = [232.0, 222.0, 214.0];
const RED_CELL: Colour = [208.0, 140.0, 140.0];
const WHITE_CELL: Colour = [196.0, 176.0, 218.0];
const NUCLEUS: Colour = [104.0, 66.0, 160.0];

const RED_CELLS: usize = 12;
const PLATELETS: usize = 3;
/// The standard deviations of a disc's colour and of a pixel's.
const STAIN: f32 = 10.0;
const NOISE: f32 = 6.0;

/// A round part of a cell. Lengths are shares of the picture's side.
struct Disc {
    centre: [f32; 2],
    radius: f32,
    colour: Colour,
}

impl Disc {
    fn new(centre: [f32; 2], radius: f32, colour: Colour, random: &mut Stream) -> Self {
        let stain = STAIN * random.normal();
        Self {
            centre,
            radius: radius * (0.8 + 0.4 * random.unit()),
            colour: colour.map(|value| value + stain),
        }
    }

    fn paint(&self, pixels: &mut [Colour]) {
        let [x, y] = self.centre.map(|share| share * SIDE as f32);
        for (at, pixel) in pixels.iter_mut().enumerate() {
            let distance = libm::hypotf((at % SIDE) as f32 - x, (at / SIDE) as f32 - y);
            let depth = self.radius * SIDE as f32 - distance;
            if depth > 0.0 {
                let cover = (depth / 2.0).min(1.0);
                *pixel = [0, 1, 2].map(|channel| {
                    pixel[channel] + cover * (self.colour[channel] - pixel[channel])
                });
            }
        }
    }
}

fn smear(lobes: usize, random: &mut Stream) -> Vec<Disc> {
    let mut discs = Vec::new();
    for (count, radius, colour) in [(RED_CELLS, 0.12, RED_CELL), (PLATELETS, 0.05, NUCLEUS)] {
        for _ in 0..count {
            discs.push(Disc::new([random.unit(), random.unit()], radius, colour, random));
        }
    }

    let [x, y] = [random.unit(), random.unit()].map(|share| 0.25 + 0.5 * share);
    discs.push(Disc::new([x, y], 0.25, WHITE_CELL, random));

    let turn = random.unit();
    // All nuclei have about the same area.
    let radius = 0.02 + 0.11 / (lobes as f32).sqrt();
    for lobe in 0..lobes {
        let (sin, cos) =
            libm::sincosf(TAU * (turn + (lobe as f32 + 0.4 * random.unit()) / lobes as f32));
        let reach = 0.05 + 0.06 * random.unit();
        discs.push(Disc::new([x + reach * cos, y + reach * sin], radius, NUCLEUS, random));
    }
    discs
}

/// The red, green and blue planes of one picture.
fn draw(lobes: usize, random: &mut Stream) -> Vec<u8> {
    let mut pixels = vec![PLASMA; SIDE * SIDE];
    for disc in smear(lobes, random) {
        disc.paint(&mut pixels);
    }

    let planes = (0..3).flat_map(|channel| pixels.iter().map(move |pixel| pixel[channel]));
    planes.map(|value| (value + NOISE * random.normal()) as u8).collect()
}

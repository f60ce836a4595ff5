//! Trains on images in memory, saves and loads the model, and classifies pixels and image files.
//!
//! `cargo run --release --example own_images -- [FILE]...`

#![allow(clippy::print_stdout, reason = "it talks to its user")]

use ffp2p::train::{TrainOptions, train};
use ffp2p::{data::Data, ff::Objective, model::Model, spec::Spec};

const SIDE: usize = 12;

/// A grey image with a horizontal stripe if `number` is even, and a vertical one if it is odd.
fn image(number: usize) -> Vec<u8> {
    let pixel = |at: usize| {
        let line = [at / SIDE, at % SIDE][number % 2];
        if line == 2 + number / 2 % 8 { 255 } else { (at * number % 23) as u8 }
    };
    (0..SIDE * SIDE).map(pixel).collect()
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let pixels: Vec<u8> = (0..600).flat_map(image).collect();
    let labels = [0, 1].repeat(300);
    let (training, test) = pixels.split_at(500 * SIDE * SIDE);
    let data =
        Data::from_images([1, SIDE, SIDE], (training, &labels[..500]), (test, &labels[500..]))?;

    let settings = Spec::builder().objective(Objective::Softmax).layers([SIDE * SIDE, 64]);
    let run = settings.epochs(40).check(data)?;
    let folder = tempfile::tempdir()?;
    let saved = folder.path().join("stripes.safetensors");
    train(&run, TrainOptions::default(), &mut |_: &_| ())?.save(&saved)?;

    let model = Model::load(&saved)?;
    for number in [1000, 1001] {
        println!("image {number}: class {}", model.predict(&image(number))?.label);
    }
    // Files are cropped and resized to the size of the training images.
    for file in std::env::args().skip(1) {
        println!("{file}: class {}", model.predict_file(&file)?.label);
    }
    Ok(())
}

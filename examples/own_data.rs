//! Trains on arrays in memory, and asks the model: is a point inside the unit circle?

#![allow(clippy::print_stdout, reason = "it talks to its user")]

use ffp2p::train::{TrainOptions, train};
use ffp2p::{data::Data, spec::Spec};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    // 1,000 rows of two numbers, one row after the other, and a label for each.
    let coordinate = |index: i32| f64::from(index * index % 997) / 400.0 - 1.25;
    let rows: Vec<f64> = (0..2000).map(coordinate).collect();
    let is_inside = |point: &[f64]| point[0].hypot(point[1]) < 1.0;
    let labels: Vec<u8> = rows.chunks(2).map(is_inside).map(u8::from).collect();
    let training = (&rows[..1800], &labels[..900]);
    let test = (&rows[1800..], &labels[900..]);
    let data = Data::from_rows(&["x", "y"], training, test)?;

    let run = Spec::builder().epochs(40).check(data)?;
    let model = train(&run, TrainOptions::default(), &mut |_: &_| ())?;
    for point in [[0.1, -0.2], [1.1, 1.1]] {
        println!("{point:?}: class {}", model.predict_row(&point)?.label);
    }
    Ok(())
}

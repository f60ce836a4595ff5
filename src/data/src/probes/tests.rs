//! Small drawn sets, each with one cue or none.

use super::*;
use crate::{conventions::Background, digits::Stream};

const SIDE: usize = 16;
const DIMS: Dims = Dims { height: SIDE, columns: SIDE, channels: 1 };

/// Looks at two classes of noisy images. `draw` gets the class and a pixel's place from a centre that moves by up
/// to `jitter`.
fn probe(jitter: usize, draw: impl Fn(i32, i32, i32) -> u8) -> (Cues, Background) {
    let mut random = Stream::new(1, 0, 0);
    let mut pixels = Vec::new();
    let labels = [0, 1].repeat(30);
    for &class in &labels {
        let [x, y] = [(); 2].map(|()| (SIDE / 2 - jitter + random.below(2 * jitter + 1)) as i32);
        for at in 0..SIDE * SIDE {
            let level = draw(class.into(), (at % SIDE) as i32 - x, (at / SIDE) as i32 - y);
            pixels.push(level + random.below(20) as u8);
        }
    }
    let images = crate::Images::new(SIDE * SIDE, pixels);
    let classes = examples(&crate::label::widened(&labels));
    let classes = Vec::from_iter(
        classes.iter().map(|class| class.iter().map(|at| images.row(*at)).collect()),
    );
    (Cues::of(DIMS, &classes), Background::of_set(DIMS, &classes))
}

fn arrow(class: i32, along: i32, across: i32) -> u8 {
    if (0..5 - across.abs()).contains(&(along * (2 * class - 1) + 1)) { 230 } else { 0 }
}

#[test]
fn each_cue_is_found_where_it_tells_the_classes_apart() {
    let none = Cues::default();
    assert_eq!(probe(3, arrow).0, Cues { handedness: true, ..none });
    assert_eq!(probe(3, |class, x, y| arrow(class, y, x)).0, none, "up and down");
    assert_eq!(probe(0, |_, _, _| 100).0, none, "noise");
    assert_eq!(probe(0, |class, _, _| 70 + 90 * class as u8).0, Cues { brightness: true, ..none });
    let spot = |class: i32, x: i32, y: i32| {
        if x.abs_diff(8 * class - 4).max(y.unsigned_abs()) < 2 { 220 } else { 0 }
    };
    assert!(probe(2, spot).0.handedness, "on the left or on the right");
    let gauge = |class, _, y| if y == 2 * class { 200 } else { 0 };
    assert_eq!(probe(0, gauge).0, Cues { position: true, ..none });
}

#[test]
fn the_background_counts_only_if_all_classes_share_it() {
    assert!(matches!(probe(3, arrow).1, Background::Dark(5..15)));
    assert!(matches!(
        probe(3, |class, x, y| 230 - arrow(class, x, y)).1,
        Background::Light(235..245)
    ));
    let both = |class, x, y| arrow(0, x, y).abs_diff(230 * class as u8);
    assert_eq!(probe(3, both).1, Background::Varied);
    assert_eq!(probe(0, |_, _, _| 30).1, Background::Varied);
}

#[test]
fn only_images_on_the_other_background_are_inverted() {
    let mut image = [200, 210, 200, 200, 200, 30, 115, 205, 200, 220, 200, 200];
    for background in [Background::Light(250), Background::Varied] {
        assert!(!background.adapt(&mut image, [1, 3, 4]));
    }
    assert!(Background::Dark(0).adapt(&mut image, [1, 3, 4]));
    assert_eq!(image, [0, 0, 0, 0, 0, 255, 127, 0, 0, 0, 0, 0]);
    assert!(!Background::Dark(0).adapt(&mut image, [1, 3, 4]));
    assert!(Background::Light(240).adapt(&mut image, [1, 3, 4]));
    assert_eq!(image[4..8], [240, 0, 121, 240]);
    assert!(!Background::Dark(0).adapt(&mut [255; 16], [1, 4, 4]));
    assert!(!Background::Dark(0).adapt(&mut [7], [1, 1, 1]));
}

/// Noisy images, whose pixels are light where `is_light` says so for a sample and a place from the centre.
fn drawn(count: usize, is_light: impl Fn(usize, f64, f64) -> bool) -> Vec<Vec<u8>> {
    let mut random = Stream::new(2, 0, 0);
    let mut images = vec![Vec::new(); count];
    for (sample, image) in images.iter_mut().enumerate() {
        for at in 0..SIDE * SIDE {
            let [x, y] = [at % SIDE, at / SIDE].map(|place| place as f64 - 7.5);
            image.push(if is_light(sample, x, y) { 185 } else { 35 } + random.below(50) as u8);
        }
    }
    images
}

fn target_cues(images: &[Vec<u8>], outputs: usize, values: &[f64]) -> Cues {
    let targets = Array2::from_shape_vec((images.len(), outputs), values.to_vec()).unwrap();
    Cues::of_targets(DIMS, &Vec::from_iter(images.iter().map(Vec::as_slice)), &targets)
}

/// 300 numbers between -1 and 1, of which all but `percent` are 0.
fn numbers(seed: u64, percent: usize) -> Vec<f64> {
    let mut random = Stream::new(seed, 0, 0);
    let number = |_| {
        let value = random.below(2001) as f64 / 1000.0 - 1.0;
        if random.below(100) < percent { value } else { 0.0 }
    };
    (0..300).map(number).collect()
}

#[test]
fn mirroring_changes_an_angle_or_a_side_however_it_is_distributed() {
    let skewed = numbers(1, 100).iter().map(|value| value.powi(4) * 1.3 - 0.3).collect();
    let heights = numbers(2, 100);
    for values in [numbers(1, 100), numbers(1, 40), numbers(1, 15), skewed] {
        let roads = drawn(300, |at, x, y| (x - values[at] * (7.5 - y) * 0.45).abs() < 1.2);
        let spots =
            drawn(300, |at, x, y| (x - 6.0 * values[at]).hypot(y - 4.0 * heights[at]) < 2.0);
        let unsigned = Vec::from_iter(values.iter().map(|value| 1e6 + 90.0 * value));
        for images in [roads, spots] {
            assert!(target_cues(&images, 1, &values).handedness);
            assert!(target_cues(&images, 1, &unsigned).handedness);
        }
    }

    // Mirroring keeps a bearing from the east in its half of the circle.
    let bearings = Vec::from_iter(numbers(3, 100).iter().map(|value| value * std::f64::consts::PI));
    let hands = drawn(300, |at, x, y| {
        let (sin, cos) = bearings[at].sin_cos();
        (x * sin - y * cos).abs() < 1.0 && x * cos + y * sin > 0.0
    });
    assert!(target_cues(&hands, 1, &bearings).handedness);
}

#[test]
fn mirroring_is_harmless_to_a_number_that_ignores_the_side() {
    let angles = numbers(1, 100);
    let roads = drawn(300, |at, x, y| (x - angles[at] * (7.5 - y) * 0.45).abs() < 1.2);
    let sizes = Vec::from_iter(angles.iter().map(|angle| angle.abs()));
    let huge = Vec::from_iter(numbers(4, 100).iter().map(|value| value * f64::MAX));
    for values in [sizes, numbers(2, 100), numbers(3, 20), huge, vec![1.0; 300]] {
        assert!(!target_cues(&roads, 1, &values).handedness);
    }
    assert_eq!(target_cues(&roads[..1], 1, &[1.0]), Cues::default());
}

#[test]
fn one_label_among_many_is_changed_only_if_its_mirror_images_lack_it() {
    const LABELS: usize = 40;
    let [across, down] = [1, 2].map(|seed| numbers(seed, 100));
    // A tenth of the arrows point left, a tenth right if there are such, and the others up.
    let is_changed = |has_right: bool, labelled: &[usize]| {
        let images = drawn(300, |at, x, y| {
            let [x, y] = [x - 3.0 * across[at], y - 3.0 * down[at]].map(|at| at.floor() as i32);
            0 < match at % 10 {
                0 => arrow(0, x, y),
                1 if has_right => arrow(1, x, y),
                _ => arrow(0, y, x),
            }
        });
        let mut random = Stream::new(5, 0, 0);
        let values = (0..300 * LABELS).map(|at| match at % LABELS {
            37 => labelled.contains(&(at / LABELS % 10)),
            _ => random.below(10) == 0,
        });
        target_cues(&images, LABELS, &Vec::from_iter(values.map(f64::from))).handedness
    };
    assert!(is_changed(true, &[0]));
    assert!(!is_changed(true, &[0, 1]), "sideways");
    assert!(!is_changed(false, &[0]), "nothing to mix it up with");
}

#[test]
fn shifting_changes_a_level_but_not_a_size() {
    for values in [numbers(1, 100), numbers(1, 30)] {
        let gauges = drawn(300, |at, _, y| (y - 6.0 * values[at]).abs() < 1.0);
        assert_eq!(target_cues(&gauges, 1, &values), Cues { position: true, ..Cues::default() });
        let discs = drawn(300, |at, x, y| x.hypot(y) < 4.0 + 2.0 * values[at]);
        assert_eq!(target_cues(&discs, 1, &values), Cues::default());
    }
}

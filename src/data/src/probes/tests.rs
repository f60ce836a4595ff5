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

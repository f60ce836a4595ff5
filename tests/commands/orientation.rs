//! Targets that mirroring changes.

use std::fs;

use crate::support::{Outcome, at_home, grey_png, said};

#[test]
fn roads_that_are_mostly_straight_are_not_mirrored() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    fs::create_dir(folder.join("set")).unwrap();
    let mut list = String::from("file,angle\n");
    for sample in 0..200 {
        let angle = if sample % 5 < 2 { (sample * 37 % 101) as f64 / 50.0 - 1.0 } else { 0.0 };
        let mut pixels = [0; 16 * 16];
        blake3::Hasher::new().update(&[sample as u8]).finalize_xof().fill(&mut pixels);
        for (at, pixel) in pixels.iter_mut().enumerate() {
            let off_road = (at % 16) as f64 - 7.5 - angle * (15 - at / 16) as f64 * 0.45;
            *pixel = *pixel / 5 + if off_road.abs() < 1.2 { 185 } else { 35 };
        }
        fs::write(folder.join(format!("set/{sample}.png")), grey_png(16, &pixels)).unwrap();
        list += &format!("{sample}.png,{angle}\n");
    }
    fs::write(folder.join("set/labels.csv"), list).unwrap();

    let flags = "train --json --data=set --target=angle --task=regression --features=none \
                     --layers=1x16x16,4c3p2 --epochs=1 --store=none";
    let mut train = at_home(folder, &Vec::from_iter(flags.split(' ')));
    train.current_dir(folder);
    let Outcome { code, out, err } = said(train);
    assert_eq!(code, 0, "{err}");
    let choice = out.lines().find(|line| line.contains("the recipe chose")).unwrap();
    assert!(choice.contains("--flip false"), "{choice}");
}

//! Photos with an Exif orientation, and the cache of their features; targets that mirroring changes.

use std::{fs, io::Write as _, path::Path};

use crate::{
    commands::features::write_backbone,
    support::{Outcome, at_home, events, ffp2p, grey_png, said},
};

const SIDE: usize = 20;

/// A noisy photo. A turned one is stored upside down, and says so.
fn photo(seed: usize, is_turned: bool) -> Vec<u8> {
    let mut pixels: Vec<u8> =
        (0..SIDE * SIDE).map(|at| (at * at * (seed + 3) % 251) as u8).collect();
    let mut file = Vec::new();
    let mut writer = png::Encoder::new(&mut file, SIDE as u32, SIDE as u32).write_header().unwrap();
    if is_turned {
        pixels.reverse();
        let exif = b"MM\0*\0\0\0\x08\0\x01\x01\x12\0\x03\0\0\0\x01\0\x03\0\0";
        writer.write_chunk(png::chunk::eXIf, exif).unwrap();
    }
    writer.write_image_data(&pixels).unwrap();
    writer.finish().unwrap();
    file
}

/// Replaces the cache with wrong features for one file, as version 0.2.0 would have recorded them.
fn plant(folder: &Path, file: &[u8]) {
    let cache = fs::read_dir(folder.join("ffp2p/data")).unwrap().flatten();
    let mut cache =
        cache.filter(|entry| entry.file_name().to_string_lossy().starts_with("features-"));
    let key = blake3::keyed_hash(blake3::hash(file).as_bytes(), &[16]);
    let record = [&key.as_bytes()[..], &[99; 512]].concat();
    let mut content = fs::File::create(cache.next().unwrap().path().join("content")).unwrap();
    content.write_all(&[&record[..], blake3::hash(&record).as_bytes()].concat()).unwrap();
}

#[test]
fn turned_photos_get_the_features_of_upright_ones_whatever_is_cached() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    write_backbone(&folder.join("net.safetensors"));
    let run = |is_turned: bool| {
        for (seed, class) in ["train/a", "train/b", "test/a"].into_iter().enumerate() {
            let class = folder.join("set").join(class);
            fs::create_dir_all(&class).unwrap();
            fs::write(class.join("1.png"), photo(seed, is_turned && seed == 0)).unwrap();
        }
        let flags = [
            "--data=folder:set",
            "--features=net.safetensors",
            "--layers=512,256",
            "--epochs=1",
            // Otherwise the run id also depends on the bytes of the files.
            "--split=ranked",
            "--store=none",
        ];
        let mut train = ffp2p(&[&["train", "--json"], &flags[..]].concat());
        train.current_dir(folder).env("XDG_CACHE_HOME", folder);
        let Outcome { code, out, err } = said(train);
        assert_eq!(code, 0, "{err}");
        let ready = events(&out).into_iter().find(|event| event["event"] == "ready").unwrap();
        ready["run"].as_str().unwrap().to_owned()
    };
    let upright = run(false);
    plant(folder, &photo(0, true));
    assert_eq!(run(true), upright, "an old record of a turned photo is not used");
    plant(folder, &photo(1, false));
    assert_ne!(run(true), upright, "an old record of another photo is");
}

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

    for (version, flip) in [("0.8", "--flip false"), ("0.7", "--flip true")] {
        let flags = "train --json --data=set --target=angle --task=regression --features=none \
                     --layers=1x16x16,4c3p2 --epochs=1 --store=none --defaults";
        let mut train = at_home(folder, &Vec::from_iter(flags.split(' ').chain([version])));
        train.current_dir(folder);
        let Outcome { code, out, err } = said(train);
        assert_eq!(code, 0, "{err}");
        let choice = out.lines().find(|line| line.contains("the recipe chose")).unwrap();
        assert!(choice.contains(flip), "{version}: {choice}");
    }
}

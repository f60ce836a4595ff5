//! Small files that libheif made of one ramp of colours, whole and damaged.

use super::*;
use crate::picture::{self, tones::Tones};

fn file(name: &str) -> Vec<u8> {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/data/heic");
    std::fs::read(format!("{folder}/{name}.heic")).unwrap()
}

/// Where the content of the first such box begins.
fn place(file: &[u8], kind: &[u8]) -> usize {
    memchr::memmem::find(file, kind).unwrap() + 4
}

/// Without the guard against panics.
fn read(file: &[u8]) -> Result<Raster, ImageFlaw> {
    main_image(file, Target::AsIs)
}

#[test]
fn photos_are_whole_upright_and_the_same_bytes_everywhere() {
    let mut all = blake3::Hasher::new();
    for (name, size) in [
        ("tiles", [100, 70]),
        ("limited", [101, 70]),
        ("deep", [101, 70]),
        ("rgb", [101, 70]),
        // These also have an Exif orientation.
        ("turned", [70, 101]),
        ("mirrored", [70, 101]),
    ] {
        let found = picture::decode(&file(name), None, Tones::default()).unwrap();
        assert_eq!([found.dims.columns, found.dims.height], size, "{name}");
        for (at, value) in found.pixels.iter().enumerate() {
            let (column, row) = (at % size[0], at / size[0] % size[1]);
            let (x, y) = match name {
                "turned" => (row, 69 - column),
                "mirrored" => (row, column),
                _ => (column, row),
            };
            let ramp = [2 * x, 3 * y, 220 - x - y][at / (size[0] * size[1])];
            assert!(ramp.abs_diff(usize::from(*value)) <= 8, "{name} at {x}, {y}: {value}");
        }
        all.update(&found.pixels);
    }
    assert_eq!(&all.finalize().to_hex()[..16], "2b1fde109f0b61f5");
}

#[test]
fn without_a_property_the_stream_tells_the_colours() {
    for name in ["limited", "rgb"] {
        let mut bare = file(name);
        let at = place(&bare, b"colr");
        bare[at..at + 4].copy_from_slice(b"prof");
        assert!(read(&bare).unwrap().pixels == read(&file(name)).unwrap().pixels, "{name}");
    }
}

#[test]
fn other_kinds_are_refused_with_advice() {
    for name in ["monochrome", "transparent"] {
        let said = read(&file(name)).unwrap_err().to_string();
        assert!(said.contains(name) && said.ends_with("export it as JPEG or PNG"), "{said}");
    }
    let avif = picture::preview(b"\0\0\0\x14ftypavif\0\0\0\0mif1heic", 4);
    assert!(avif.unwrap_err().to_string().contains("export AVIF photos"));
}

#[test]
fn a_huge_image_is_refused_before_it_is_allocated() {
    let mut huge = file("limited");
    let at = place(&huge, b"ispe") + 4;
    huge[at..at + 8].fill(0x7f);
    assert!(matches!(decode(&huge, Target::Resized(4)), Err(ImageFlaw::Large { .. })));
}

#[test]
fn cut_files_are_refused_and_changed_ones_cause_no_panic() {
    for whole in ["tiles", "deep"].map(file) {
        for at in 0..whole.len() {
            assert!(read(&whole[..at]).is_err(), "{at}");
            let mut changed = whole.clone();
            changed[at] ^= 1 << (at % 8);
            drop(read(&changed));
        }
    }
}

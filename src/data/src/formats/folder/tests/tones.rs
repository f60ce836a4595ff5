//! Images that would turn blank are shown, or else named.

use std::io::Cursor;

use tiff::encoder::{TiffEncoder, colortype};

use super::put;
use crate::{Data, Hints, Reading, Source, Tones, picture, preview};

const SIDE: usize = 40;

/// A bar across or down, as 0 and 1.
fn bar(is_across: bool) -> impl Iterator<Item = u8> {
    (0..SIDE * SIDE)
        .map(move |at| u8::from(if is_across { at / SIDE } else { at % SIDE } < SIDE / 4))
}

fn set(file: impl Fn(bool) -> Vec<u8>, ending: &str, hints: &Hints) -> Data {
    let dir = tempfile::tempdir().unwrap();
    for (folder, is_across) in [("train/a", true), ("train/b", false), ("test/a", true)] {
        put(dir.path(), &format!("{folder}/1.{ending}"), &file(is_across));
    }
    let source = Source::Folder { path: dir.path().to_owned() };
    source.read_with(&Reading::default(), hints, &mut |_, _| {}).unwrap()
}

fn tiff<C: colortype::ColorType>(values: &[C::Inner]) -> Vec<u8>
where
    [C::Inner]: tiff::encoder::TiffValue,
{
    let mut file = Cursor::new(Vec::new());
    TiffEncoder::new(&mut file)
        .unwrap()
        .write_image::<C>(SIDE as u32, SIDE as u32, values)
        .unwrap();
    file.into_inner()
}

fn drawing(ink: u8, is_across: bool) -> Vec<u8> {
    let mut file = Vec::new();
    let mut encoder = png::Encoder::new(&mut file, SIDE as u32, SIDE as u32);
    encoder.set_color(png::ColorType::GrayscaleAlpha);
    let pixels: Vec<u8> = bar(is_across).flat_map(|on| [ink, 255 * on]).collect();
    encoder.write_header().unwrap().write_image_data(&pixels).unwrap();
    file
}

#[test]
fn negative_narrow_large_and_white_images_are_shown_and_a_model_remembers_how() {
    let floats = |low: f32, high: f32| {
        move |across| {
            tiff::<colortype::Gray32Float>(
                &bar(across).map(|on| [low, high][on as usize]).collect::<Vec<_>>(),
            )
        }
    };
    let narrow = |across| {
        let mut values: Vec<u16> = bar(across).map(|on| 30_000 + 100 * u16::from(on)).collect();
        values[0] = u16::MAX;
        tiff::<colortype::Gray16>(&values)
    };
    type Draw<'a> = &'a dyn Fn(bool) -> Vec<u8>;
    let files: [(Draw<'_>, &str); 4] = [
        (&floats(-25.0, -3.0), "tif"),
        (&floats(1e5, 2e5), "tif"),
        (&narrow, "tif"),
        (&|across| drawing(255, across), "png"),
    ];
    let shown: Vec<u8> = bar(true).map(|on| 255 * on).collect();
    for (at, (file, ending)) in files.into_iter().enumerate() {
        let data = set(file, ending, &Hints::default());
        let tones = data.conventions().tones();
        assert_eq!(data.train(1).row(0), shown, "{at}");
        assert_eq!(picture(&file(true), [1, SIDE, SIDE], tones).unwrap(), shown, "{at}");
        assert_eq!(preview(&file(true), SIDE).unwrap(), shown.repeat(3), "{at}");
    }
}

#[test]
fn light_and_dark_drawings_get_a_grey_ground_and_blank_images_are_named() {
    let mixed =
        set(|across| drawing(if across { 255 } else { 0 }, across), "png", &Hints::default());
    let ends = |row| [mixed.train(1).row(row)[0], mixed.train(1).row(row)[SIDE * SIDE - 1]];
    assert_eq!([ends(0), ends(1)], [[255, 128], [0, 128]]);
    let dark = set(|across| drawing(0, across), "png", &Hints::default());
    assert_eq!(dark.conventions().tones(), Tones::default());
    let on_white = Hints { tones: Some(Tones::default()), ..Hints::default() };
    let found = set(|across| drawing(255, across), "png", &on_white).found().unwrap();
    assert!(found.contains("3 blank images of a single colour, such as train/a/1.png"), "{found}");
}

#[test]
fn a_jpeg_of_200_megapixels_is_read() {
    let segment =
        |marker: u8, body: &[u8]| [&[0xff, marker, 0, body.len() as u8 + 2], body].concat();
    let codes = |kind: u8| segment(0xc4, &[&[kind, 1][..], &[0; 16]].concat());
    let width = 16_320_u16;
    let height = 12_240_u16;
    let frame = [&[8][..], &height.to_be_bytes(), &width.to_be_bytes(), &[1, 1, 0x11, 0]].concat();
    // Each block of one grey takes two bits.
    let blocks = vec![0; usize::from(width) * usize::from(height) / 256];
    let file = [
        vec![0xff, 0xd8],
        segment(0xdb, &[&[0][..], &[1; 64]].concat()),
        segment(0xc0, &frame),
        codes(0),
        codes(16),
        segment(0xda, &[1, 1, 0, 0, 63, 0]),
        blocks,
        vec![0xff, 0xd9],
    ]
    .concat();
    assert_eq!(picture(&file, [1, 4, 4], Tones::default()).unwrap(), [128; 16]);
    let photo = crate::photo(&file, Tones::default(), crate::Frame::whole(32)).unwrap();
    assert_eq!(photo, [128; 3 * 32 * 32]);
}

//! Small files for the tests, intact and corrupted, and checks that several tests share.

use std::io::Write;

use flate2::{Compression, write::GzEncoder};

use crate::{Cancelled, Data, DataError, Source, TryWatch, Workspace, digits::Stream};

/// A PNG of `columns` x `rows` pixels, all of this colour: one number for grey, three for RGB.
pub(crate) fn png(columns: u32, rows: u32, colour: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut encoder = png::Encoder::new(&mut bytes, columns, rows);
    encoder.set_color(match colour.len() {
        1 => png::ColorType::Grayscale,
        3 => png::ColorType::Rgb,
        _ => png::ColorType::Rgba,
    });
    let pixels = colour.repeat((columns * rows) as usize);
    let mut writer = encoder.write_header().unwrap();
    writer.write_image_data(&pixels).unwrap();
    writer.finish().unwrap();
    bytes
}

pub(crate) fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

pub(crate) fn zip(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut zip = zip::ZipWriter::new(std::io::Cursor::new(Vec::new()));
    for (name, bytes) in files {
        zip.start_file(*name, zip::write::SimpleFileOptions::default()).unwrap();
        zip.write_all(bytes).unwrap();
    }
    zip.finish().unwrap().into_inner()
}

/// Endless copies of a file, each with one to three random bytes changed.
pub(crate) fn corrupted(file: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    let mut random = Stream::new(1, 0, 0);
    std::iter::repeat_with(move || {
        let mut bytes = file.to_vec();
        for _ in 0..=random.below(3) {
            bytes[random.below(file.len())] = random.below(256) as u8;
        }
        bytes
    })
}

/// The targets of the training samples, then of the test samples.
pub(crate) fn target_rows(data: &Data) -> Vec<Vec<f64>> {
    let splits = [data.train_split(), data.test_split()];
    let values = splits.map(|split| split.values(0..split.count()));
    values.iter().flat_map(|values| values.rows()).map(|row| row.to_vec()).collect()
}

/// Cancels a reading at each call of its callback in turn, and repeats it in the same workspace. Returns the progress
/// that a whole reading reports.
pub(crate) fn cancel_at_each_call(
    read: impl Fn(&Workspace, &mut TryWatch<'_>) -> Result<Data, DataError>,
) -> Vec<usize> {
    let whole = read(&Workspace::default(), &mut |_, _| Ok(())).unwrap();
    let mut allowed = 0;
    loop {
        let workspace = Workspace::temporary(&std::env::temp_dir(), 2);
        let mut calls = Vec::new();
        let result = read(&workspace, &mut |done, _| {
            calls.push(done);
            if calls.len() > allowed { Err(Cancelled) } else { Ok(()) }
        });
        if calls.len() <= allowed {
            assert!(allowed > 0 && result.unwrap().id() == whole.id());
            return calls;
        }

        let error = result.unwrap_err();
        assert!(error.is_cancelled(), "{error}");
        assert_eq!(calls.len(), allowed + 1);
        assert_eq!(read(&workspace, &mut |_, _| Ok(())).unwrap().id(), whole.id());
        allowed += 1;
    }
}

/// As [`cancel_at_each_call`], for a source with the default options.
pub(crate) fn cancel_source(source: &Source) -> Vec<usize> {
    let (reading, hints) = Default::default();
    cancel_at_each_call(|workspace, watch| source.read_in(workspace, &reading, &hints, watch))
}

//! Readings that share a workspace.

use std::{fs, sync::Arc};

use super::{put, tar};
use crate::{
    Cancelled, Data, Frame, Hints, Reading, Source, Tones, Workspace,
    fixtures::{cancel_source, gzip, zip},
    photo, png_file,
};

fn file(number: usize, side: usize) -> Vec<u8> {
    let pixels =
        Vec::from_iter((0..3 * side * (side + 9)).map(|at| (at * (number + 3) % 251) as u8));
    png_file([3, side, side + 9], &pixels).unwrap()
}

fn photos(data: &Data, frame: Frame) -> Vec<Vec<u8>> {
    let mut all = Vec::new();
    let mut add = |_, photo| {
        all.push(photo);
        true
    };
    data.each_photo(&Vec::from_iter(0..data.sample_count()), frame, 2, &mut add).unwrap();
    all.sort();
    all
}

#[test]
fn a_file_is_read_once_unless_it_changes() {
    // All small, one of another size that the pilot misses, and one that is large.
    for odd_side in [20, 21, 160] {
        let folder = tempfile::tempdir().unwrap();
        let path = |number: usize| {
            folder.path().join(format!("{}/{number:02}.png", ["cat", "dog"][number / 40]))
        };
        let mut files = Vec::from_iter(
            (0..80).map(|number| file(number, if number == 51 { odd_side } else { 20 })),
        );
        for (number, file) in files.iter().enumerate() {
            fs::create_dir_all(path(number).parent().unwrap()).unwrap();
            fs::write(path(number), file).unwrap();
        }
        let source = Source::Folder { path: folder.path().into() };
        let frame = Frame::whole(40);
        let workspace = Workspace::temporary(&std::env::temp_dir(), 1)
            .with_frames(Some(Arc::new(move |_: &_| vec![frame])));
        let read = || {
            source
                .read_in(&workspace, &Reading::default(), &Hints::default(), &mut |_, _| Ok(()))
                .unwrap()
        };
        let first = read();
        let stored = workspace.preview_count();
        assert_eq!((read().id(), workspace.preview_count()), (first.id(), stored));
        if odd_side != 20 {
            let resized = source
                .read(&Reading { image_size: Some(64), ..Reading::default() }, &mut |_, _| {})
                .unwrap();
            assert_eq!(resized.id(), first.id());
        }

        files[79] = [file(99, 20), vec![0]].concat();
        fs::write(path(79), &files[79]).unwrap();
        let changed = read();
        assert!(changed.id() != first.id() && changed.id() == source.open().unwrap().id());
        assert!(workspace.preview_count() <= stored + 2);

        (0..80).for_each(|number| fs::remove_file(path(number)).unwrap());
        let mut expected =
            Vec::from_iter(files.iter().map(|file| photo(file, Tones::default(), frame).unwrap()));
        expected.sort();
        assert!(photos(&changed, frame) == expected);
    }
}

#[test]
fn a_cancelled_reading_can_be_resumed() {
    // More files than the pilot takes.
    let files = Vec::from_iter((0..70).map(|number| {
        (format!("{}/{number:02}.png", ["cat", "dog"][number % 2]), file(number, 20))
    }));
    let folder = tempfile::tempdir().unwrap();
    let set = folder.path().join("set");
    for (name, bytes) in &files {
        put(&set, name, bytes);
    }
    let entries = Vec::from_iter(files.iter().map(|(name, bytes)| (&name[..], &bytes[..])));
    put(folder.path(), "set.zip", &zip(&entries));
    put(folder.path(), "set.tar.gz", &gzip(&tar(&set, "")));

    for name in ["set", "set.zip", "set.tar.gz"] {
        let source = Source::Folder { path: folder.path().join(name) };
        assert_eq!(cancel_source(&source).len(), files.len());

        let workspace = Workspace::temporary(&std::env::temp_dir(), 1);
        let watch = &mut |done, _| if done < 10 { Ok(()) } else { Err(Cancelled) };
        source.read_in(&workspace, &Reading::default(), &Hints::default(), watch).unwrap_err();
        assert!(workspace.preview_count() >= 10);
    }
}

#[test]
fn a_reading_of_embedded_photos_can_be_cancelled() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/data/parquet/photos").into();
    cancel_source(&Source::Folder { path });
}

//! Caches local data sets that are slow to decode.
//!
//! An entry is keyed by the source and the read options, and is valid while the files' paths, sizes
//! and modification times are unchanged. Any cache error falls back to reading the files.

use std::{
    fs::File,
    io::Read as _,
    path::Path,
    time::{Duration, Instant},
};

use ffp2p_files::{create_private_folder, output_file};
use serde::{Deserialize, Serialize};

use crate::cache::sets::{Cache, Opened};
use crate::{
    backbone::{self, FeaturesError},
    cache::owned_files::{Traces, layouts},
    data::{Conventions, Data, DataError, FileHash, Frame, Hints, Reading, Source, Watch},
    store::StateDir,
};

/// Reads that take at least this long are cached.
const SLOW_READ: Duration = Duration::from_secs(3);

/// The index that maps sources to cached sets.
const FOLDER: &str = "read";

const PREVIEW_SIDE: usize = 64;

const MAX_ENTRY_BYTES: u64 = 1 << 20;

#[derive(Debug, Serialize, Deserialize)]
struct Entry {
    /// The state of the files, as [`Source::stamp`] names it.
    stamp: String,
    /// The id of the set.
    id: String,
    /// The remarks on its files.
    remarks: Vec<String>,
    #[serde(default)]
    conventions: Conventions,
    /// The usual shorter side of its files; version 0.2.0 did not record it.
    #[serde(default)]
    side: Option<usize>,
}

/// Reads a set, from the cache if possible.
pub(crate) fn read(
    source: &Source,
    reading: &Reading,
    hints: &Hints,
    watch: &mut Watch<'_>,
) -> Result<Data, DataError> {
    match Cache::of_user() {
        Ok(cache) => read_with(&cache, SLOW_READ, source, reading, hints, watch),
        Err(_) => source.read_with(reading, hints, watch),
    }
}

/// Reads images at a small size, which gives labels and splits for photos of any size.
pub(crate) fn read_previews(
    source: &Source,
    reading: &Reading,
    hints: &Hints,
    watch: &mut Watch<'_>,
) -> Result<Data, FeaturesError> {
    let image_size = matches!(source, Source::Folder { .. }).then_some(PREVIEW_SIDE);
    let images = read(source, &Reading { image_size, ..reading.clone() }, hints, watch)?;
    Some(images)
        .filter(|it| it.are_images() && it.shape().height > 1)
        .ok_or(FeaturesError::NotImages)
}

/// The same samples as photos for tuning. They stay on disk: in the cache if possible, or else in a temporary file.
pub(crate) fn read_photos(
    source: &Source,
    images: &Data,
    frame: Frame,
    watch: &mut Watch<'_>,
) -> Result<Data, FeaturesError> {
    let hash = |parts: &[&[u8]]| blake3::hash(&parts.concat()).to_hex().to_string();
    let stamp = hash(&[images.id().as_bytes(), images.files().as_flattened()]);
    let name = hash(&[format!("{:?} photos {frame:?}", source.clone().anywhere()).as_bytes()]);
    let cache = Cache::of_user().ok().filter(|it| create_private_folder(it.path()).is_ok());
    let path = cache.as_ref().map(|cache| cache.path().join(FOLDER).join(name));
    let place = cache.as_ref().zip(path.as_deref());
    let cached = || {
        let (cache, path) = place?;
        cache.open(&entry_at(path).filter(|entry| entry.stamp == stamp)?.id)
    };
    let mut reduced = || {
        let beside = cache.as_ref().and_then(|cache| tempfile::tempfile_in(cache.path()).ok());
        let file = beside.map_or_else(tempfile::tempfile, Ok);
        let file = file.map_err(|error| FeaturesError::Disk(error.to_string()))?;
        let data = backbone::reduce(images, source, frame, file, watch)?.with_origin(images);
        place.and_then(|(cache, path)| save(cache, path, stamp.clone(), &data));
        Ok::<_, FeaturesError>(cached().unwrap_or(data))
    };
    Ok(cached().map_or_else(&mut reduced, Ok)?.with_origin(images).with_cues_of(images))
}

fn read_with(
    cache: &Cache,
    threshold: Duration,
    source: &Source,
    reading: &Reading,
    hints: &Hints,
    watch: &mut Watch<'_>,
) -> Result<Data, DataError> {
    // What is left after a model's own samples serves only once.
    let Some(stamp) = hints.seen.is_empty().then(|| source.stamp(reading, hints)).flatten() else {
        return source.read_with(reading, hints, watch);
    };
    let path = cache.path().join(FOLDER).join(name(source, reading, hints));
    if let Some(data) = load(cache, &path, &stamp) {
        return Ok(data);
    }
    let began = Instant::now();
    let data = source.read_with(reading, hints, watch)?;
    if began.elapsed() >= threshold && save(cache, &path, stamp, &data).is_none() {
        tracing::debug!(id = data.id(), "a set that took long to read could not be kept");
    }
    Ok(data)
}

/// The cache key, which does not depend on the files' contents.
fn name(source: &Source, reading: &Reading, hints: &Hints) -> String {
    let source = source.clone().anywhere();
    blake3::hash(format!("{source:?} {reading:?} {hints:?}").as_bytes()).to_hex().to_string()
}

fn entry_at(path: &Path) -> Option<Entry> {
    let mut bytes = Vec::new();
    File::open(path).ok()?.take(MAX_ENTRY_BYTES).read_to_end(&mut bytes).ok()?;
    serde_json::from_slice(&bytes).ok()
}

/// Removes a superseded set, unless another entry or an unfinished run needs it.
fn evict(cache: &Cache, id: &str) -> Option<()> {
    let entries = cache.path().join(FOLDER).read_dir().ok()?.flatten();
    let is_named = entries.filter_map(|file| entry_at(&file.path())).any(|entry| entry.id == id);
    let is_trained =
        |state: StateDir| state.runs().iter().any(|run| run.spec.data == id && !run.is_complete());
    if is_named || StateDir::of_user().is_ok_and(is_trained) {
        return Some(());
    }
    Traces::find(&cache.folder(id)?, layouts::data_set).delete().ok()
}

fn load(cache: &Cache, path: &Path, now: &str) -> Option<Data> {
    let Entry { stamp, id, remarks, conventions, side } = entry_at(path)?;
    let data = (stamp == now).then(|| cache.open(&id))??;
    let count = data.train_labels().len() + data.test_labels().len();
    let mut files = vec![FileHash::default(); count];
    let mut groups = vec![[0; 4]; count];
    let mut list = File::open(cache.folder(&id)?.join(files_name(now))).ok()?;
    list.read_exact(files.as_flattened_mut()).ok()?;
    list.read_exact(groups.as_flattened_mut()).ok()?;
    let data = data.with_remarks(remarks).with_conventions(conventions).with_files(files, side);
    let data = data.with_groups(groups.into_iter().map(u32::from_le_bytes).collect());
    Some(data).filter(|data| side.is_some() || !data.was_resized())
}

/// The file that lists the hashes of a set's image files, and then their groups. Other files may decode to the same small images.
fn files_name(stamp: &str) -> String {
    format!("files-{stamp}")
}

fn save(cache: &Cache, path: &Path, stamp: String, data: &Data) -> Option<()> {
    let manifest = data.manifest().filter(|_| data.shape().train > 0)?;
    if let Opened::Partial(mut partial) = cache.begin(data.id(), manifest.clone()).ok()? {
        for (_, number) in partial.missing() {
            let piece = data.piece(number, 0, partial.piece_len(number))?;
            partial.put(number, &piece).ok()?;
        }
        partial.finish().ok()?;
    }
    let files = cache.folder(data.id())?.join(files_name(&stamp));
    let groups = data.groups().iter().flat_map(|group| group.to_le_bytes());
    let list: Vec<u8> = data.files().as_flattened().iter().copied().chain(groups).collect();
    output_file::replace(&files, &list).ok()?;
    let entry = Entry {
        stamp,
        id: data.id().to_owned(),
        remarks: data.remarks().to_vec(),
        conventions: data.conventions().clone(),
        side: Some(data.usual_side()),
    };
    create_private_folder(path.parent()?).ok()?;
    let before = entry_at(path);
    output_file::replace(path, &serde_json::to_vec(&entry).ok()?).ok()?;
    let Some(before) = before.filter(|before| before.stamp != entry.stamp) else { return Some(()) };
    // The old list may be missing.
    let _ = std::fs::remove_file(cache.folder(&before.id)?.join(files_name(&before.stamp)));
    evict(cache, &before.id)
}

/// Removes the cached sets that have one of these image files, or one of these ids.
#[cfg(feature = "net")]
pub(crate) fn forget_sets(images: &std::collections::BTreeSet<FileHash>, ids: &[String]) {
    ids.iter().for_each(|id| super::seen::forget(id));
    let Ok(cache) = Cache::of_user() else { return };
    for path in
        cache.path().join(FOLDER).read_dir().into_iter().flatten().flatten().map(|it| it.path())
    {
        let Some(Entry { id, stamp, .. }) = entry_at(&path) else { continue };
        let Some(folder) = cache.folder(&id) else { continue };
        let files = std::fs::read(folder.join(files_name(&stamp))).unwrap_or_default();
        if ids.contains(&id) || files.as_chunks().0.iter().any(|it: &FileHash| images.contains(it))
        {
            // Two entries may name one set.
            let _ = (Traces::find(&folder, layouts::data_set).delete(), std::fs::remove_file(path));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::{data::Rules, spec::Spec, train::reading::read_for};

    #[test]
    fn files_are_read_once_as_long_as_they_are_the_same() {
        let temp = tempfile::tempdir().unwrap();
        let image = |name: &str, grey: u8| {
            let path = temp.path().join("set").join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            let mut encoder = png::Encoder::new(File::create(path).unwrap(), 2, 1);
            encoder.set_color(png::ColorType::Grayscale);
            encoder.write_header().unwrap().write_image_data(&[grey; 2]).unwrap();
        };
        for i in 0..20 {
            image(&format!("{}/{i}.png", ["cat", "dog"][i % 2]), i as u8);
        }
        let source = Source::Folder { path: temp.path().join("set") };
        let cache = Cache::at(temp.path().join("cache"));
        let read = |threshold, reading: &Reading| {
            let mut files = 0;
            let data =
                read_with(&cache, threshold, &source, reading, &Hints::default(), &mut |_, _| {
                    files += 1
                })
                .unwrap();
            (data.id().to_owned(), data.found(), files)
        };
        let plain = Reading::default();
        let (id, found, files) = read(Duration::MAX, &plain);
        assert_eq!(files, 20);
        assert_eq!(
            read(Duration::ZERO, &plain),
            (id.clone(), found.clone(), 20),
            "it took no time"
        );
        assert_eq!(read(Duration::ZERO, &plain), (id.clone(), found, 0));
        let half = Reading { test_share: Some(0.5), ..plain.clone() };
        assert_eq!(read(Duration::MAX, &half).2, 20);
        image("cat/new.png", 99);
        let (other, _, files) = read(Duration::MAX, &plain);
        assert!(other != id && files == 21);
        let entries = || fs::read_dir(cache.path().join(FOLDER)).unwrap().count();
        assert_eq!((read(Duration::ZERO, &plain).2, entries()), (21, 1), "the old one is replaced");
        assert_eq!(cache.list().len(), 1, "and its set is removed");
        assert_eq!((read(Duration::ZERO, &plain).2, entries()), (0, 1));
        assert_eq!((read(Duration::ZERO, &half).2, entries()), (21, 2), "another way to read them");
    }

    #[test]
    fn a_run_of_an_earlier_version_finds_its_set() {
        let (temp, mut list) = (tempfile::tempdir().unwrap(), "id,label\n".to_owned());
        for at in 0..40 {
            let folder = temp.path().join(["train", "test"][usize::from(at) / 20]);
            let image = crate::data::png_file([1, 8, 8], &[at; 64]).unwrap();
            fs::create_dir_all(&folder).unwrap();
            fs::write(folder.join(format!("{at}.png")), image).unwrap();
            list.push_str(&format!("{at},{}\n", at % 2));
        }
        let (source, plain) = (Source::Folder { path: temp.path().into() }, Reading::default());
        let hints = Hints { rules: Rules::V02, ..Hints::default() };
        let old = source.read_with(&plain, &hints, &mut |_, _| {}).unwrap();
        let spec = Spec::builder().batch_size(4).build(&old).unwrap();
        let id =
            || read_for(&spec, &source, plain.clone(), &mut |_, _| {}).unwrap().id().to_owned();
        assert_eq!(id(), old.id(), "where the files are refused today");
        fs::write(temp.path().join("labels.csv"), list).unwrap();
        assert_eq!(id(), old.id(), "where they are another set");
    }
}

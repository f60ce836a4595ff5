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

use super::cache::{Cache, Opened};
use crate::{
    data::{
        BackboneId, Conventions, Data, DataError, FileHash, Frame, Hints, PRIVATE, Reading, Rules,
        Source, Turn, Watch, kind_of,
    },
    features::{self, FeaturesError, pooled::Pooled},
    spec::Spec,
    store::StateDir,
    traces::{Traces, layouts},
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

/// Reads files with the options of the run `spec`. The run's own files get their original split, so
/// that no model is tested on its training samples, also if an earlier version read them in another way.
pub(crate) fn read_for(
    spec: &Spec,
    source: &Source,
    reading: Reading,
    watch: &mut Watch<'_>,
) -> Result<Data, FeaturesError> {
    read_with_hints(spec, source, reading, &spec.hints(), watch)
}

/// As [`read_for`], where flags have changed the run's own hints.
pub(crate) fn read_with_hints(
    spec: &Spec,
    source: &Source,
    reading: Reading,
    hints: &Hints,
    watch: &mut Watch<'_>,
) -> Result<Data, FeaturesError> {
    if let Some(pooled) =
        Pooled::find(source).filter(|it| spec.form.backbone() == Some(it.backbone()))
    {
        return pooled.read(&reading, watch);
    }
    let reading = reading.or(spec.form.reading(source));
    let by = |rules, watch: &mut Watch<'_>| {
        let hints = Hints { rules, ..hints.clone() };
        match spec.form.conventions.has_photos() {
            true => Ok(in_classes_of(spec, read_previews(source, &reading, &hints, watch)?)),
            false => Ok(read(source, &reading, &hints, watch)?),
        }
    };
    let found = by(Rules::Current, watch);
    let earlier = earlier_rules(spec, source, found.as_ref().ok());
    // Features and photos take long, so they are first made only of sets that have the run's classes.
    let is_plain = !spec.form.conventions.has_photos() && spec.form.backbone().is_none();
    let may_be_own =
        |data: &Data| is_plain || data.names() == spec.form.names(spec.network.classes);
    let (found, waiting) = match found {
        Ok(data) if !may_be_own(&data) => (Ok(data), true),
        found => (found.and_then(|data| as_samples(spec, data, source, watch)), false),
    };
    if !waiting && found.as_ref().is_ok_and(|data| earlier.is_empty() || data.has_id(&spec.data)) {
        return found;
    }
    for rules in earlier {
        let data = by(rules, watch).ok().filter(may_be_own);
        let data = data.and_then(|data| as_samples(spec, data, source, watch).ok());
        if let Some(own) = data.filter(|data| data.has_id(&spec.data)) {
            return Ok(own);
        }
    }
    if waiting { as_samples(spec, found?, source, watch) } else { found }
}

/// A machine of a federated run need not have photos of every class.
fn in_classes_of(spec: &Spec, images: Data) -> Data {
    let names = spec.form.names(spec.network.classes);
    let differs =
        spec.data.starts_with(PRIVATE) && images.shape().train > 0 && images.names() != names;
    differs.then(|| images.with_classes(&names)).flatten().unwrap_or(images)
}

/// The rules of earlier versions under which the files may be the run's set, and another than `found`.
fn earlier_rules(spec: &Spec, source: &Source, found: Option<&Data>) -> Vec<Rules> {
    let is_table = matches!(source, Source::Csv { .. });
    if !is_table && !matches!(source, Source::Folder { .. })
        || found.is_some_and(|data| kind_of(data.id()) != kind_of(&spec.data))
    {
        return Vec::new();
    }
    // Only a second read can tell an earlier split from other files of the same kind.
    let may_be_split = found.is_none_or(|data| data.shape().train > 0);
    let has_changed =
        if is_table { may_be_split } else { found.is_none_or(Data::has_newer_layout) };
    let may_be_legacy = may_be_split && spec.form.conventions.may_be_legacy();
    let rules = [(Rules::V03, has_changed), (Rules::V02, has_changed), (Rules::V01, may_be_legacy)];
    rules.into_iter().filter_map(|(rules, may_differ)| may_differ.then_some(rules)).collect()
}

/// What the run takes as samples: the set as it was read, its features, or its photos.
fn as_samples(
    spec: &Spec,
    data: Data,
    source: &Source,
    watch: &mut Watch<'_>,
) -> Result<Data, FeaturesError> {
    match (spec.form.backbone(), spec.form.frame()) {
        (Some(backbone), _) => features_for(spec, data, source, backbone, watch),
        (None, Some(frame)) => read_photos(source, &data, frame, watch),
        (None, None) => Ok(data),
    }
}

/// The features of photos. A run of version 0.2.0 gets those that its data id names, so that it can go on.
fn features_for(
    spec: &Spec,
    photos: Data,
    source: &Source,
    backbone: &BackboneId,
    watch: &mut Watch<'_>,
) -> Result<Data, FeaturesError> {
    let data = features::extract(photos.clone(), Some(source), backbone, watch)?;
    let steps = u64::from(data.shape().train).checked_div(spec.network.batch_size as u64);
    let may_be_own = kind_of(data.id()) == kind_of(&spec.data)
        && steps == Some(spec.network.steps_per_epoch)
        && data.names() == spec.form.names(spec.network.classes);
    if data.has_id(&spec.data)
        || !may_be_own
        || backbone.side().is_some()
        || !photos.has_turned_files()
    {
        return Ok(data);
    }
    let earlier = features::extract_turned(photos, Some(source), backbone, Turn::Last, watch)?;
    Ok(if earlier.has_id(&spec.data) { earlier } else { data })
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
        let data = features::reduce(images, source, frame, file, watch)?.with_origin(images);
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
    let Some(stamp) = source.stamp(reading, hints) else {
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
    File::open(cache.folder(&id)?.join(files_name(now)))
        .ok()?
        .read_exact(files.as_flattened_mut())
        .ok()?;
    let data = data.with_remarks(remarks).with_conventions(conventions).with_files(files, side);
    Some(data).filter(|data| side.is_some() || !data.was_resized())
}

/// The file that lists the hashes of a set's image files. Other files may decode to the same small images.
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
    output_file::replace(&files, data.files().as_flattened()).ok()?;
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

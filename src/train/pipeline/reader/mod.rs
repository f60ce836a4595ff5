//! The stages that read files. What is slow to decode is cached, and any cache error falls back to reading the files.

mod changed_photos;

use std::{
    cell::Cell,
    sync::Arc,
    time::{Duration, Instant},
};

use ffp2p_files::create_private_folder;

use super::{
    forecast::{self, Job, SharedStages},
    request::DataRequest,
};
use crate::{
    backbone::{self, Backbone, FeaturesError, Help, OverlappedStep, Team, pooled::Pooled},
    cache::{Cache, decoded::DecodedSet},
    data::{BackboneId, Data, DataError, DecodedPhotos, Frame, Reading, Source, Turn, Watch},
    events::{EventSink, Stage, progress::Progress},
    store::kept::listing::kept_runs,
};

/// Reads that take at least this long are cached.
const SLOW_READ: Duration = Duration::from_secs(3);
const PREVIEW_SIDE: usize = 64;

/// Tries to put a backbone into the cache.
pub(crate) type Fetch<'a> = dyn Fn(&BackboneId, &mut dyn EventSink) + 'a;

/// What the stages of one job share.
pub(crate) struct Reader<'a> {
    pub(super) progress: Progress<'a>,
    pub(super) job: Job,
    pub(super) decoded: DecodedPhotos,
    is_loaded: Cell<bool>,
    pub(super) team: Option<&'a Team>,
    pub(super) shared_stages: SharedStages,
    fetch: Option<&'a Fetch<'a>>,
}

impl<'a> Reader<'a> {
    pub(super) fn new(job: Job, sink: &'a mut dyn EventSink) -> Self {
        let decoded =
            if job.has_network { DecodedPhotos::with_room() } else { DecodedPhotos::default() };
        Self {
            progress: Progress::new(sink),
            job,
            decoded,
            is_loaded: Cell::new(false),
            team: None,
            shared_stages: SharedStages::default(),
            fetch: None,
        }
    }

    pub(super) fn with_help(self, fetch: &'a Fetch<'a>, team: Option<&'a Team>) -> Self {
        Self { team, fetch: Some(fetch), ..self }
    }

    pub(super) fn help<'s>(&'s self, steps: &'s [OverlappedStep<'s>]) -> Option<Help<'s>> {
        self.team.filter(|team| !team.is_tainted()).map(|team| Help { team, steps })
    }

    /// Scans, decodes and splits a set, unless the cache has it.
    pub(crate) fn read(&self, request: &DataRequest) -> Result<Data, DataError> {
        if matches!(request.source, Source::Folder { .. } | Source::Csv { .. }) {
            self.progress.begin(Stage::Scan);
        }
        let began = Instant::now();
        let mut watch = |done: usize, of: usize| {
            if done.is_power_of_two() || done + 1 == of {
                forecast::while_decoding(
                    &self.progress,
                    self.job,
                    of,
                    began.elapsed().as_secs_f64() / (done + 1) as f64,
                );
            }
            if done + 1 < of {
                self.progress.report(Stage::Decode, done, of)
            } else {
                self.progress.begin(Stage::Split)
            }
        };
        read_with(Cache::of_user().ok().as_ref(), SLOW_READ, request, &self.decoded, &mut watch)
    }

    /// Reads images at a small size, which gives labels and splits for photos of any size.
    pub(super) fn read_previews(&self, request: &DataRequest) -> Result<Data, FeaturesError> {
        let image_size = matches!(request.source, Source::Folder { .. }).then_some(PREVIEW_SIDE);
        let images =
            self.read(&request.with_reading(Reading { image_size, ..request.reading.clone() }))?;
        Some(images)
            .filter(|images| images.are_images() && images.shape().height > 1)
            .ok_or(FeaturesError::NotImages)
    }

    /// A project's own photos together with the features of its contributors.
    pub(super) fn read_pooled(
        &self,
        pooled: &Pooled,
        request: &DataRequest,
    ) -> Result<Data, FeaturesError> {
        self.fetch(pooled.backbone());
        forecast::while_decoding(&self.progress, self.job, 0, 0.0);
        pooled.read(&request.reading, &request.hints, &mut self.progress.watch(Stage::Features))
    }

    /// If that fails, the stage that needs the network says so.
    pub(super) fn fetch(&self, id: &BackboneId) {
        self.fetch_only(id);
        self.offer_weights(id);
    }

    /// The same without telling helpers.
    pub(super) fn fetch_only(&self, id: &BackboneId) {
        if let Some(fetch) = self.fetch {
            self.progress.with_sink(|sink| fetch(&id.weights(), sink));
        }
    }

    /// Helpers then fetch these networks while this machine reads on.
    pub(super) fn offer_weights(&self, id: &BackboneId) {
        self.team.iter().for_each(|team| team.offer_weights(id));
    }

    pub(super) fn load(&self, id: &BackboneId) -> Result<Arc<Backbone>, FeaturesError> {
        self.fetch(id);
        if !self.is_loaded.replace(true) {
            self.progress.begin(Stage::Load);
        }
        Backbone::cached(id)
    }

    /// The same samples as photos for tuning. They stay on disk: in the cache if possible, or else in a temporary file.
    pub(super) fn resize(
        &self,
        source: &Source,
        images: &Data,
        frame: Frame,
    ) -> Result<Data, FeaturesError> {
        let mut watch = self.progress.watch(Stage::Resize);
        let state = [images.id().as_bytes(), images.files().as_flattened()].concat();
        let stamp = blake3::hash(&state).to_hex().to_string();
        let key = format!("{:?} photos {frame:?}", source.clone().anywhere());
        let cache =
            Cache::of_user().ok().filter(|cache| create_private_folder(cache.path()).is_ok());
        let cached = cache.as_ref().map(|cache| DecodedSet::new(cache, &key, stamp));
        let photos = match cached.as_ref().and_then(DecodedSet::samples) {
            Some(photos) => photos,
            None => {
                let beside =
                    cache.as_ref().and_then(|cache| tempfile::tempfile_in(cache.path()).ok());
                let file = beside.map_or_else(tempfile::tempfile, Ok);
                let file = file.map_err(|error| FeaturesError::Disk(error.to_string()))?;
                let reduced =
                    backbone::reduce(images, source, frame, file, &self.decoded, &mut watch)?
                        .with_origin(images);
                if let Some(cached) = &cached {
                    cached.save(&reduced, has_unfinished_run);
                }
                cached.as_ref().and_then(DecodedSet::samples).unwrap_or(reduced)
            }
        };
        Ok(photos.with_origin(images).with_cues_of(images))
    }

    pub(super) fn features(
        &self,
        source: &Source,
        images: Data,
        id: &BackboneId,
        turn: Turn,
    ) -> Result<Data, FeaturesError> {
        self.overlapped_features(source, images, id, turn, &[])
    }

    /// As [`Self::features`]. With a team, `steps` may begin later stages before this one ends.
    pub(super) fn overlapped_features(
        &self,
        source: &Source,
        images: Data,
        id: &BackboneId,
        turn: Turn,
        steps: &[OverlappedStep<'_>],
    ) -> Result<Data, FeaturesError> {
        let mut report = self.progress.watch(Stage::Features);
        let mut revise = self.shared_stages.watch(&self.progress);
        let mut watch = |done, of| {
            if self.progress.is_past(Stage::Features) {
                return;
            }
            report(done, of);
            if self.team.is_some() {
                revise(done, of);
            }
        };
        let features = backbone::extract_with(
            images,
            Some(source),
            id,
            turn,
            self.help(steps),
            &self.decoded,
            &mut watch,
        );
        self.decoded.clear();
        features
    }
}

fn read_with(
    cache: Option<&Cache>,
    threshold: Duration,
    DataRequest { source, reading, hints }: &DataRequest,
    decoded: &DecodedPhotos,
    watch: &mut Watch<'_>,
) -> Result<Data, DataError> {
    // What is left after a model's own samples serves only once.
    let stamp = hints.seen.is_empty().then(|| source.stamp(reading, hints)).flatten();
    let Some((cache, stamp)) = cache.zip(stamp) else {
        return source.read_keeping(reading, hints, decoded, watch);
    };
    let key = format!("{:?} {reading:?} {}", source.clone().anywhere(), hints.cache_key());
    let cached = DecodedSet::new(cache, &key, stamp.clone());
    if let Some(data) = cached.load() {
        return Ok(data);
    }
    let began = Instant::now();
    let data = source.read_keeping(reading, hints, decoded, watch)?;
    // A photo that was missing meanwhile may come back, and with it the stamp.
    let is_unchanged = || source.stamp(reading, hints) == Some(stamp);
    if began.elapsed() >= threshold
        && is_unchanged()
        && cached.save(&data, has_unfinished_run).is_none()
    {
        tracing::debug!(id = data.id(), "a set that took long to read could not be kept");
    }
    Ok(data)
}

/// Such a run needs its set, even after the files have changed.
fn has_unfinished_run(data_id: &str) -> bool {
    kept_runs().iter().any(|run| run.spec.data == data_id && !run.is_complete())
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};

    use super::*;
    use crate::{
        cache::files::INDEX,
        data::{Hints, Rules},
        spec::Spec,
        train::pipeline::read_for,
    };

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
            let request = DataRequest {
                source: source.clone(),
                reading: reading.clone(),
                hints: Hints::default(),
            };
            let data = read_with(
                Some(&cache),
                threshold,
                &request,
                &DecodedPhotos::default(),
                &mut |_, _| files += 1,
            )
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
        let entries = || fs::read_dir(cache.path().join(INDEX)).unwrap().count();
        assert_eq!((read(Duration::ZERO, &plain).2, entries()), (21, 1), "the old one is replaced");
        assert_eq!(cache.list().len(), 1, "and its set is removed");
        assert_eq!((read(Duration::ZERO, &plain).2, entries()), (0, 1));
        assert_eq!((read(Duration::ZERO, &half).2, entries()), (21, 2), "another way to read them");
    }

    #[test]
    fn a_run_of_an_earlier_version_finds_its_set() {
        let temp = tempfile::tempdir().unwrap();
        let mut list = "id,label\n".to_owned();
        for at in 0..40 {
            let folder = temp.path().join(["train", "test"][usize::from(at) / 20]);
            let image = crate::data::png_file([1, 8, 8], &[at; 64]).unwrap();
            fs::create_dir_all(&folder).unwrap();
            fs::write(folder.join(format!("{at}.png")), image).unwrap();
            list.push_str(&format!("{at},{}\n", at % 2));
        }
        let source = Source::Folder { path: temp.path().into() };
        let plain = Reading::default();
        let hints = Hints { rules: Rules::V02, ..Hints::default() };
        let old = source.read_with(&plain, &hints, &mut |_, _| {}).unwrap();
        let spec = Spec::builder().batch_size(4).build(&old).unwrap();
        let id =
            || read_for(&spec, &source, plain.clone(), &mut |_: &_| ()).unwrap().id().to_owned();
        assert_eq!(id(), old.id(), "where the files are refused today");
        fs::write(temp.path().join("labels.csv"), list).unwrap();
        assert_eq!(id(), old.id(), "where they are another set");
    }
}

//! The stages that read files. What they decode is cached, and any cache error falls back to reading the files.

mod changed_photos;
mod journals;
pub(super) mod rehearsal;

use std::{
    cell::{Cell, RefCell},
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;

use self::{journals::Journals, rehearsal::Rehearsal};
use super::{
    cache_keys,
    forecast::{self, JobKind, SharedStages},
    request::DataRequest,
};
use crate::{
    backbone::{
        self, Backbone, EncodedTable, FeaturesError, PhotoStorage, Team, download::Hub,
        pooled::Pooled,
    },
    cache::{Cache, decoded::DecodedSet},
    data::{
        BackboneId, Data, DataError, Frame, FrameForecast, Reading, Source, Turn, memory::room,
    },
    events::{EventSink, Stage, notes::DataNotes, progress::Progress},
    store::kept::listing::kept_runs,
    system::pool::Pool,
};

/// A run on pixels gets a copy of its set if the reading took this long, up to this size.
const SLOW_READ: Duration = Duration::from_secs(3);
const MAX_COPIED_BYTES: u64 = 6 << 30;

const PREVIEW_SIDE: usize = 64;

/// Tries to put a backbone into the cache. It succeeds without one if a later stage may choose another.
pub(crate) type Fetch<'a> =
    dyn Fn(&BackboneId, &mut dyn EventSink) -> Result<(), FeaturesError> + 'a;

/// What the stages of one job share.
pub(crate) struct Reader<'a> {
    pub(super) progress: Progress<'a>,
    pub(super) job: JobKind,
    journals: RefCell<Journals>,
    was_slow: Cell<bool>,
    is_loaded: Cell<bool>,
    text_seconds: Cell<f64>,
    pub(super) team: Option<&'a Team>,
    pub(super) shared_stages: SharedStages,
    fetch: Option<&'a Fetch<'a>>,
    pub(super) notes: Option<&'a DataNotes>,
    /// The network of an initial model, which is fetched once the files are read.
    pub(super) awaited: Cell<Option<BackboneId>>,
    /// Set in a dry run, whose features and photos are blank.
    pub(super) rehearsal: Option<&'a Mutex<Rehearsal>>,
}

impl<'a> Reader<'a> {
    pub(super) fn new(job: JobKind, sink: &'a mut dyn EventSink) -> Self {
        Self {
            progress: Progress::new(sink),
            job,
            journals: RefCell::default(),
            was_slow: Cell::new(false),
            is_loaded: Cell::new(false),
            text_seconds: Cell::new(0.0),
            team: None,
            shared_stages: SharedStages::default(),
            fetch: None,
            notes: None,
            rehearsal: None,
            awaited: Cell::new(None),
        }
    }

    /// It then reads every file, whatever its size and time say.
    pub(crate) fn without_index(mut self) -> Self {
        self.journals.get_mut().ignore_index();
        self
    }

    pub(super) fn expect_frames(&self, frames: Arc<FrameForecast>) {
        self.journals.borrow_mut().expect_frames(frames);
    }

    pub(super) fn with_help(self, fetch: &'a Fetch<'a>, team: Option<&'a Team>) -> Self {
        Self { team, fetch: Some(fetch), ..self }
    }

    pub(super) fn help(&self) -> Option<&'a Team> {
        self.team.filter(|team| !team.is_tainted())
    }

    pub(super) fn is_dry(&self) -> bool {
        self.rehearsal.is_some()
    }

    /// Does nothing unless this is a dry run.
    pub(super) fn record<T>(&self, change: impl FnOnce(&mut Rehearsal) -> T) -> Option<T> {
        self.rehearsal.map(|rehearsal| change(&mut rehearsal.lock()))
    }

    /// Scans, decodes and splits a set. Unchanged image files are skipped.
    pub(crate) fn read(&self, request: &DataRequest) -> Result<Data, DataError> {
        if matches!(request.source, Source::Folder { .. } | Source::Csv { .. }) {
            self.progress.begin(Stage::Scan);
        }
        let began = Instant::now();
        let mut watch = |done: usize, of: usize| {
            self.journals.borrow_mut().note_files(of);
            if !self.is_dry() && (done.is_power_of_two() || done + 1 == of) {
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
        let DataRequest { source, reading, hints } = request;
        let workspace = self.journals.borrow_mut().workspace(source);
        let data = source.read_in(&workspace, reading, hints, &mut watch);
        self.record(|dry| dry.forecasts.insert(Stage::Decode, began.elapsed().as_secs_f64()));
        self.was_slow.set(self.was_slow.get() || began.elapsed() >= SLOW_READ);
        data
    }

    /// Tells the user what was read. It comes before all that takes long. Images that are `for_network` are only previews.
    pub(super) fn show(&self, data: &Data, for_network: bool) {
        let is_preview = for_network && data.are_images();
        // That drops the remark on their size.
        let data = if is_preview { &data.clone().with_origin(data) } else { data };
        self.record(|dry| dry.data = Some(data.clone()));
        if let Some(notes) = self.notes {
            self.progress.with_sink(|sink| notes.begin(sink, data, is_preview));
        }
    }

    fn before_network(&self, data: &Data) -> Result<(), FeaturesError> {
        self.show(data, true);
        self.awaited.take().map_or(Ok(()), |id| self.fetch(&id))
    }

    /// With a copy in the cache, a run on the pixels of image files goes on after those have changed.
    pub(super) fn keep_for_run(&self, request: &DataRequest, data: &Data) {
        // Copying a set that is larger than the memory would take a disk access for every sample.
        let most = MAX_COPIED_BYTES.min(room().unwrap_or(u64::MAX));
        let is_wanted = data.has_originals()
            && self.was_slow.get()
            && data.manifest().is_some_and(|manifest| manifest.content_len() <= most);
        if is_wanted
            && let Ok(cache) = Cache::of_user()
            && !cache.has(data.id())
        {
            let key = cache_keys::pixels(request);
            DecodedSet::new(&cache, &key, cache_keys::stamp(data)).save(data, has_unfinished_run);
        }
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
        self.fetch(pooled.backbone())?;
        if self.is_dry() {
            let data = pooled.read(&request.reading, &request.hints, None)?;
            let own = data.sample_count().saturating_sub(pooled.feature_only_photos());
            return self.skip_features(pooled.backbone(), own).map(|()| data);
        }
        forecast::while_decoding(&self.progress, self.job, 0, 0.0);
        pooled.read(
            &request.reading,
            &request.hints,
            Some(&mut self.progress.watch(Stage::Features)),
        )
    }

    /// If the network cannot be had, the stage that needs it says so.
    pub(super) fn fetch(&self, id: &BackboneId) -> Result<(), FeaturesError> {
        self.fetch_only(id).map(|()| self.offer_weights(id))
    }

    /// The same without telling helpers.
    pub(super) fn fetch_only(&self, id: &BackboneId) -> Result<(), FeaturesError> {
        backbone::check_memory(id)?;
        self.try_to_get(id)
    }

    /// For a network that the run may do without. It needs no memory unless it can be had.
    pub(super) fn fetch_optional(&self, id: &BackboneId) -> Result<(), FeaturesError> {
        self.try_to_get(id)?;
        self.check_fetched(id)?;
        backbone::check_memory(id).map(|()| self.offer_weights(id))
    }

    fn try_to_get(&self, id: &BackboneId) -> Result<(), FeaturesError> {
        self.fetch
            .map_or(Ok(()), |fetch| self.progress.with_sink(|sink| fetch(&id.weights(), sink)))
    }

    /// Helpers then fetch these networks while this machine reads on.
    pub(super) fn offer_weights(&self, id: &BackboneId) {
        self.team.iter().for_each(|team| team.offer_weights(id));
    }

    /// Fails if the run has to do without a network that it has tried to fetch. A dry run expects downloads to succeed.
    pub(super) fn check_fetched(&self, id: &BackboneId) -> Result<(), FeaturesError> {
        let can_get = |hub: Hub| hub.forbidden_by().is_none() || hub.downloads_for(id).is_empty();
        if self.is_dry() && can_get(Hub::of_user()) { Ok(()) } else { backbone::require_files(id) }
    }

    /// The same for a network that the run cannot do without. A dry run only lists it.
    pub(super) fn require(&self, id: &BackboneId) -> Result<(), FeaturesError> {
        self.record(|dry| dry.need(id)).map_or_else(|| backbone::require_files(id), Ok)
    }

    /// `None` only in a dry run, if it would have to be fetched.
    pub(super) fn network(&self, id: &BackboneId) -> Result<Option<Arc<Backbone>>, FeaturesError> {
        let is_absent = self.is_dry() && !backbone::missing_networks(id).is_empty();
        (!is_absent).then(|| Backbone::cached(id)).transpose()
    }

    pub(super) fn load(&self, id: &BackboneId) -> Result<(), FeaturesError> {
        self.fetch(id)?;
        if !self.is_loaded.replace(true) {
            self.progress.begin(Stage::Load);
        }
        self.record(|dry| {
            dry.need(id);
            dry.forecasts.insert(Stage::Load, forecast::USUAL_LOADING);
        });
        self.network(id).map(drop)
    }

    pub(super) fn seconds_per_photo(&self, id: &BackboneId) -> Result<f64, FeaturesError> {
        Ok(match self.network(id)? {
            Some(network) => network.seconds_per_photo(&Pool::new(Pool::default_threads(1)), id),
            None => forecast::usual_seconds_per_photo(id),
        })
    }

    fn skip_features(&self, id: &BackboneId, photos: usize) -> Result<(), FeaturesError> {
        self.load(id)?;
        self.record(|dry| dry.features = Some(id.clone()));
        self.progress.forecast(Stage::Features, photos as f64 * self.seconds_per_photo(id)?);
        Ok(())
    }

    /// The same samples as photos for tuning. They stay on disk: in the cache if possible, or else in a temporary file.
    pub(super) fn resize(
        &self,
        source: &Source,
        images: &Data,
        frame: Frame,
        storage: PhotoStorage,
    ) -> Result<Data, FeaturesError> {
        self.before_network(images)?;
        if self.record(|dry| dry.resizes_photos) == Some(false) {
            return Ok(forecast::with_blank_photos(images, frame));
        }
        let mut watch = self.progress.watch(Stage::Resize);
        let key = cache_keys::resized_photos(source, storage, frame);
        let cache = Cache::of_user().ok();
        let cached =
            cache.as_ref().map(|cache| DecodedSet::new(cache, &key, cache_keys::stamp(images)));
        let photos = match cached.as_ref().and_then(DecodedSet::samples) {
            Some(photos) => photos,
            None => {
                let reduced = backbone::reduce(images, source, frame, storage, &mut watch)?;
                cached
                    .and_then(|cached| cached.save(&reduced, has_unfinished_run))
                    .unwrap_or(reduced)
            }
        };
        Ok(photos.with_origin(images).with_cues_of(images))
    }

    pub(super) fn text_features(
        &self,
        table: Data,
        id: &BackboneId,
    ) -> Result<EncodedTable, FeaturesError> {
        self.before_network(&table)?;
        let seconds = table.texts().map_or(0.0, |texts| backbone::encoding_seconds(texts, id));
        self.progress.forecast(Stage::Features, seconds / backbone::feature_threads() as f64);
        if self.is_dry() {
            self.require(id)?;
            self.record(|dry| dry.features = Some(id.clone()));
            return EncodedTable::blank(table, id);
        }
        let began = Instant::now();
        let encoded = backbone::encode_texts(
            table,
            id,
            self.help(),
            &mut self.progress.watch(Stage::Features),
        );
        self.text_seconds.set(began.elapsed().as_secs_f64());
        encoded
    }

    /// How long that took.
    pub(super) fn text_seconds(&self) -> f64 {
        self.text_seconds.get()
    }

    pub(super) fn features(
        &self,
        source: &Source,
        images: Data,
        id: &BackboneId,
        turn: Turn,
    ) -> Result<Data, FeaturesError> {
        self.before_network(&images)?;
        if self.is_dry() {
            self.skip_features(id, images.sample_count())?;
            return Ok(forecast::with_blank_features(&images, id));
        }
        let mut report = self.progress.watch(Stage::Features);
        let mut revise = self.shared_stages.watch(&self.progress);
        let mut watch = |done, of| {
            report(done, of);
            if self.team.is_some() {
                revise(done, of);
            }
        };
        backbone::extract_with(images, Some(source), id, turn, self.help(), &mut watch)
    }
}

/// Such a run needs its set, even after the files have changed.
fn has_unfinished_run(data_id: &str) -> bool {
    kept_runs().iter().any(|run| run.spec.data == data_id && !run.is_complete())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::{
        cache::files::INDEX,
        data::{Hints, Rules},
        spec::Spec,
        train::prepare::read_for,
    };

    #[test]
    fn a_new_set_of_the_same_files_replaces_the_old_one_unless_that_is_needed() {
        let temp = tempfile::tempdir().unwrap();
        let cache = Cache::at(temp.path().join("cache"));
        let save = |key, grey: u8, is_needed| {
            let data = Data::from_images([1, 1, 1], (&[0, grey], &[0, 1]), (&[0], &[0])).unwrap();
            let cached = DecodedSet::new(&cache, key, cache_keys::stamp(&data));
            assert!(cached.samples().is_none() && cached.save(&data, |_| is_needed).is_some());
            assert_eq!(cached.samples().unwrap().id(), data.id());
            (fs::read_dir(cache.path().join(INDEX)).unwrap().count(), cache.list().len())
        };
        assert_eq!(
            [
                save("one", 1, false),
                save("one", 2, false),
                save("one", 3, true),
                save("other", 4, false)
            ],
            [(1, 1), (1, 1), (1, 2), (2, 3)]
        );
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

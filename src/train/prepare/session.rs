//! What the stages of one preparation share, and the reading of files. Any error of the cache falls back to the files.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use super::{
    cache_keys,
    forecast::{self, JobKind, SharedStages},
    framing::frame_forecast,
    journals::Journals,
    request::{DataRequest, Request},
};
use crate::{
    backbone::{self, FeaturesError, PhotoStorage, Team},
    cache::{Cache, decoded::DecodedSet},
    data::{BackboneId, Data, DataError, Frame, Source, memory::room},
    env::{Cancelled, Env},
    events::{EventSink, Note, Stage, notes::note, progress::Progress},
    spec::{Run, Spec},
    store::kept::listing::kept_runs,
};

/// A run on pixels gets a copy of its set if the reading took this long, up to this size.
const SLOW_READ: Duration = Duration::from_secs(3);
const MAX_COPIED_BYTES: u64 = 6 << 30;

/// How many sets a sweep remembers while it prepares its runs.
const RECENT_SETS: usize = 4;

/// The state of one preparation. Dropping it ends the last stage.
pub(crate) struct Session<'a> {
    pub(super) env: &'a Env,
    pub(super) progress: Progress<'a>,
    pub(super) journals: Journals,
    pub(super) team: Option<&'a Team>,
    pub(super) shared_stages: SharedStages,
    /// The network of an initial model, which is fetched once the files are read.
    pub(super) initial_network: Option<BackboneId>,
    has_read_slowly: bool,
    has_begun_loading: bool,
}

impl<'a> Session<'a> {
    pub(super) fn new(env: &'a Env, sink: &'a mut dyn EventSink) -> Self {
        Self {
            env,
            progress: Progress::new(env, sink),
            journals: Journals::default(),
            team: None,
            shared_stages: SharedStages::default(),
            initial_network: None,
            has_read_slowly: false,
            has_begun_loading: false,
        }
    }

    pub(super) fn for_request(
        env: &'a Env,
        request: &Request<'_>,
        sink: &'a mut dyn EventSink,
    ) -> Self {
        let mut session = Self::new(env, sink);
        if request.job_kind().has_network || request.settings().features.is_some() {
            session.journals.expect_frames(frame_forecast(env, request));
        }
        session
    }

    /// Lets the decoding of photos also keep them as this model sees them.
    pub(super) fn expect_frame_of(&mut self, spec: &Spec) {
        let frame = spec.form.frame();
        self.journals.expect_frames(Arc::new(move |_| frame.into_iter().collect()));
    }

    /// The team, unless one of its helpers has sent wrong features.
    pub(super) fn trusted_team(&self) -> Option<&'a Team> {
        self.team.filter(|team| !team.is_tainted())
    }

    pub(super) fn note(&self, message: impl Into<Note>) {
        self.progress.with_sink(|sink| note(sink, message));
    }

    /// The callback with which trials report from any thread.
    pub(super) fn stage_watch(
        &self,
    ) -> impl Fn(Stage, usize, usize) -> Result<(), Cancelled> + Sync {
        let progress = &self.progress;
        move |stage, done, of| progress.report(stage, done, of)
    }

    /// Reads a set. Meanwhile it forecasts the later stages of `job`, if one is given.
    pub(super) fn read(
        &mut self,
        request: &DataRequest,
        job: Option<JobKind>,
    ) -> Result<Data, DataError> {
        // A folder's journal has its decoded photos already, and must see each reading.
        let is_folder = matches!(request.source, Source::Folder { .. });
        let Some(recent) = self.env.recent_data().filter(|_| !is_folder) else {
            return self.read_files(request, job);
        };
        let read = || self.read_files(request, job).map(Arc::new);
        recent.get_or_load(format!("{request:?}"), RECENT_SETS, read).map(Arc::unwrap_or_clone)
    }

    fn read_files(
        &mut self,
        request: &DataRequest,
        job: Option<JobKind>,
    ) -> Result<Data, DataError> {
        let DataRequest { source, reading, hints } = request;
        if matches!(source, Source::Folder { .. } | Source::Csv { .. }) {
            self.progress.begin(Stage::Scan)?;
        }

        let began = Instant::now();
        let workspace = self.journals.workspace(self.env, source);
        let mut watch = |done: usize, of: usize| {
            self.journals.note_files(of);
            if let Some(job) = job
                && (done.is_power_of_two() || done + 1 == of)
            {
                let seconds_each = began.elapsed().as_secs_f64() / (done + 1) as f64;
                forecast::while_decoding(self.env, &self.progress, job, of, seconds_each);
            }
            if done + 1 < of {
                self.progress.report(Stage::Decode, done, of)
            } else {
                self.progress.begin(Stage::Split)
            }
        };
        let data = source.read_in(&workspace, reading, hints, &mut watch);

        self.has_read_slowly |= began.elapsed() >= SLOW_READ;
        data
    }

    /// Resizes photos for a tuning. They stay on disk: in the cache if possible, or else in a temporary file.
    pub(super) fn resize(
        &self,
        source: &Source,
        images: &Data,
        frame: Frame,
        storage: PhotoStorage,
    ) -> Result<Data, FeaturesError> {
        let mut watch = self.progress.watch(Stage::Resize)?;
        let key = cache_keys::resized_photos(source, storage, frame);
        let cache = Cache::of(self.env).ok();
        let cached =
            cache.as_ref().map(|cache| DecodedSet::new(cache, &key, cache_keys::stamp(images)));

        let photos = match cached.as_ref().and_then(DecodedSet::samples) {
            Some(photos) => photos,
            None => {
                let reduced =
                    backbone::reduce(self.env, images, source, frame, storage, &mut watch)?;
                cached
                    .and_then(|cached| cached.save(&reduced, |id| has_unfinished_run(self.env, id)))
                    .unwrap_or(reduced)
            }
        };
        Ok(photos.with_origin(images).with_cues_of(images))
    }

    /// Copies the pixels of image files into the cache, so that their run goes on after the files have changed.
    pub(super) fn keep_pixels(&self, request: &DataRequest, data: &Data) {
        // Copying a set that is larger than the memory would take a disk access for every sample.
        let most = MAX_COPIED_BYTES.min(room().unwrap_or(u64::MAX));
        let is_wanted = data.has_originals()
            && self.has_read_slowly
            && data.manifest().is_some_and(|manifest| manifest.content_len() <= most);
        if is_wanted
            && let Ok(cache) = Cache::of(self.env)
            && !cache.has(data.id())
        {
            let key = cache_keys::pixels(request);
            DecodedSet::new(&cache, &key, cache_keys::stamp(data))
                .save(data, |id| has_unfinished_run(self.env, id));
        }
    }

    /// Begins the stage of loading, for the first network only.
    pub(super) fn begin_loading(&mut self) -> Result<(), Cancelled> {
        if self.has_begun_loading {
            return Ok(());
        }
        self.has_begun_loading = true;
        self.progress.begin(Stage::Load)
    }

    /// Begins the stage of the run. Generated digits and arrays have no stages before their run, and need none for it.
    pub(super) fn begin_run(&self, Run { spec, .. }: &Run) -> Result<(), Cancelled> {
        if spec.frozen_weights().is_some() {
            let steps = spec.network.adapter_steps();
            let all = spec.network.steps as f64;
            let shares = steps.start as f64 / all..steps.end as f64 / all;
            self.progress.with_sink(|sink| sink.on_backward_steps(shares));
        }

        if spec.form.is_fine_tuning() {
            self.progress.begin(Stage::FineTune)?;
        } else if self.progress.has_begun() {
            self.progress.forecast(Stage::FineTune, 0.0);
            self.progress.begin(Stage::Train)?;
        }
        Ok(())
    }
}

/// Whether an unfinished run needs this set, even after the files have changed.
fn has_unfinished_run(env: &Env, data_id: &str) -> bool {
    kept_runs(env).iter().any(|run| run.spec.data == data_id && !run.is_complete())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::cache::files::INDEX;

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
}

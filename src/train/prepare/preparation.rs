//! The state of one preparation, and the ways to start one.

use std::{sync::mpsc, thread};

use super::{
    forecast::JobKind,
    reader::{Fetch, Reader},
    request::DataRequest,
};
use crate::{
    backbone::{Fallback, Team, causes_in_settings, unpinned_names},
    data::{DataError, Source, Watch, memory::room},
    events::{Event, EventSink, Stage, notes::DataNotes},
    spec::Run,
    system::pool::Pool,
    train::{
        config::{RunConfig, SpecArgsError},
        memory::needed_alone,
    },
};

pub(crate) struct Pipeline<'a> {
    pub(super) config: &'a RunConfig,
    pub(super) request: DataRequest,
    pub(super) fallback: Fallback,
    pub(super) reader: Reader<'a>,
}

impl<'a> Pipeline<'a> {
    pub(crate) fn new(
        config: &'a RunConfig,
        fallback: Fallback,
        sink: &'a mut dyn EventSink,
    ) -> Result<Self, DataError> {
        let request = DataRequest::from_flags(config, None)?;
        let tunes = config.settings.tune == Some(true);
        let may_be_photos = matches!(request.source, Source::Folder { .. })
            && causes_in_settings(&config.settings, &config.reading).is_empty();
        let job = JobKind {
            has_network: tunes || may_be_photos,
            run: Some(if tunes { Stage::FineTune } else { Stage::Train }),
        };
        let reader = Reader::new(job, sink);
        if job.has_network || config.settings.features.is_some() {
            reader.expect_frames(config.frame_forecast(fallback));
        }
        Ok(Self { config, request, fallback, reader })
    }

    /// Without this, a missing network is an error, and this machine computes all features.
    pub(crate) fn with_help(self, fetch: &'a Fetch<'a>, team: Option<&'a Team>) -> Self {
        Self { reader: self.reader.with_help(fetch, team), ..self }
    }

    pub(crate) fn with_notes(mut self, notes: Option<&'a DataNotes>) -> Self {
        self.reader.notes = notes;
        self
    }

    /// Comes before anything trains or times the run, because a failed allocation would abort the process.
    pub(super) fn check_memory(&self, run: &Run) -> Result<(), SpecArgsError> {
        self.check_memory_for(run, 1, 0)
    }

    /// The same for several trainings at a time, and further bytes.
    pub(super) fn check_memory_for(
        &self,
        run: &Run,
        trainings: usize,
        more: u64,
    ) -> Result<(), SpecArgsError> {
        let needed =
            needed_alone(run, Pool::default_threads(1), trainings as u64).saturating_add(more);
        room()
            .filter(|room| *room < needed)
            .map_or(Ok(()), |room| Err(SpecArgsError::NoMemory { needed, room }))
    }

    /// Generated digits and arrays have no stages before their run, and need none for it.
    pub(super) fn begin_run(&self, run: &Run) {
        let progress = &self.reader.progress;
        if run.spec.frozen_weights().is_some() {
            let steps = run.spec.network.adapter_steps();
            let share = |step: u64| step as f64 / run.spec.network.steps as f64;
            progress.with_sink(|sink| sink.on_backward_steps(share(steps.start)..share(steps.end)));
        }
        if run.spec.form.is_fine_tuning() {
            progress.begin(Stage::FineTune);
        } else if progress.has_begun() {
            progress.forecast(Stage::FineTune, 0.0);
            progress.begin(Stage::Train);
        }
    }
}

impl RunConfig {
    pub(crate) fn has_table(&self) -> bool {
        matches!(self.source(), Ok(Source::Csv { .. }))
    }

    /// Whether `--features` names a repository of which nothing is known before its download.
    pub(crate) fn names_new_network(&self) -> bool {
        self.settings.features.iter().any(|asked| !unpinned_names(asked).is_empty())
    }

    /// Reads the data set and builds the run. Photos may take minutes, and `sink` gets the progress of each stage.
    ///
    /// # Errors
    /// The first invalid file or setting.
    pub fn prepare(&self, sink: &mut dyn EventSink) -> Result<Run, SpecArgsError> {
        Pipeline::new(&self.clone().with_target_in_data()?, Fallback::Allowed, sink)?.prepare()
    }

    /// [`RunConfig::prepare`] without progress.
    ///
    /// # Errors
    /// The first invalid file or setting.
    pub fn check(&self) -> Result<Run, SpecArgsError> {
        self.prepare(&mut |_: &Event| ())
    }

    /// [`RunConfig::prepare`] with only the counts of the files that have been read.
    ///
    /// # Errors
    /// The first invalid file or setting.
    pub fn check_watched(&self, watch: &mut Watch<'_>) -> Result<Run, SpecArgsError> {
        let (sender, reports) = mpsc::sync_channel(1);
        let mut sink = move |event: &Event| {
            if let Event::Stage(progress) = event
                && progress.of > 0
                && progress.stage <= Stage::Features
            {
                // Fails only if `watch` has panicked.
                let _ = sender.send(*progress);
            }
        };
        // Stages report from any thread, and `watch` has to stay on this one.
        thread::scope(|scope| {
            let work = scope.spawn(move || self.prepare(&mut sink));
            reports
                .into_iter()
                .for_each(|progress| watch(progress.done as usize, progress.of as usize));
            work.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }
}

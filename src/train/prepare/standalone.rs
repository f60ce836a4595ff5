//! Reads files and prepares runs outside a job: nothing is downloaded, and no earlier run is looked for.

use std::{sync::mpsc, thread};

use super::{
    changed_photos::surviving_changes,
    compute::Compute,
    prepare,
    request::{DataRequest, Request},
    run_files::{in_classes_of, samples_of},
};
use crate::{
    backbone::FeaturesError,
    data::{Data, PRIVATE, Reading, Source, Watch},
    env::Env,
    events::{Event, EventSink, Stage},
    spec::{Run, Spec},
    train::config::{RunConfig, SpecArgsError},
};

/// Reads files with the options of the run `spec`.
pub(crate) fn read_for(
    env: &Env,
    spec: &Spec,
    source: &Source,
    reading: Reading,
    sink: &mut dyn EventSink,
) -> Result<Data, FeaturesError> {
    let mut request = DataRequest::from_spec(spec, source.clone(), reading);
    request.hints.is_federated = spec.data.starts_with(PRIVATE);

    let mut work = Compute::for_spec(env, spec, sink);
    let data = surviving_changes(&mut work, source, |work| samples_of(work, spec, &request))?;
    Ok(in_classes_of(spec, data))
}

impl RunConfig {
    /// Reads the data set and builds the run. Photos may take minutes, and `sink` gets the progress of each stage.
    ///
    /// # Errors
    /// The first invalid file or setting.
    pub fn prepare(&self, sink: &mut dyn EventSink) -> Result<Run, SpecArgsError> {
        let config = self.clone().with_target_in_data()?;
        let request = Request::new(&config)?;
        prepare(&request, &mut Compute::new(Env::process(), &request, sink))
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
            for progress in reports {
                watch(progress.done as usize, progress.of as usize);
            }
            work.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }
}

//! From files to a run, in named stages. Every command, the page and the library take this way.
//!
//! The run itself then trains, weighs a tuned model against the quick one, and evaluates.

pub(crate) mod budget;
mod cache_keys;
mod continuing;
pub(crate) mod cross_validation;
#[cfg(feature = "cli")]
pub(crate) mod dry_run;
pub(crate) mod fine_tuning;
mod forecast;
mod framing;
mod preparation;
mod reader;
mod request;
mod run_files;
mod samples;
pub(crate) mod selection;
mod texts;
mod trial;
mod unseen;

pub(crate) use self::{
    forecast::USUAL_FEATURES, preparation::Pipeline, reader::Reader, request::DataRequest,
    run_files::read_for, unseen::record_seen,
};
use crate::{
    backbone::Team,
    events::Stage,
    spec::{Run, Task},
    train::config::SpecArgsError,
};

impl Pipeline<'_> {
    pub(crate) fn prepare(&self) -> Result<Run, SpecArgsError> {
        self.check_resolution()?;
        self.config.settings.typed_task().map_or(Ok(()), |task| self.check_task(task))?;
        let stages = || self.reader.following_changes(&self.request.source, || self.stages());
        let mut run = stages()?;
        self.reader.team.iter().for_each(|team| team.end());
        if self.reader.team.is_some_and(Team::is_tainted) {
            // Nobody helps this time, and the cache has what this machine computed itself.
            run = stages()?;
        }
        let mut run = self.hold_out_for_calibration(run)?;
        self.check_memory(&run)?;
        self.reader.keep_for_run(&self.request, &run.data);
        run.data = run.data.without_originals();
        self.begin_run(&run);
        Ok(run)
    }

    fn check_task(&self, task: Task) -> Result<(), SpecArgsError> {
        self.config.settings.check_for_task(task).map_err(SpecArgsError::Spec)
    }

    fn stages(&self) -> Result<Run, SpecArgsError> {
        match &self.config.init {
            Some(model) => self.continuing(model),
            None if self.config.settings.tune == Some(true) => self.fine_tuning(),
            None => self.training(),
        }
    }

    fn training(&self) -> Result<Run, SpecArgsError> {
        let settings = &self.config.settings;
        if self.is_table() {
            return self.select(
                self.config.build_run(self.read_table(|_| Ok(()))?)?,
                settings,
                Stage::Train,
            );
        }
        self.check_features()?;
        self.offer_default_weights();
        let mut data = self.read_and_show()?;
        if let Some(backbone) = self.choose_backbone(&data)? {
            self.load(&backbone, &data, settings, Stage::Train)?;
            data = self.features(&data, &backbone)?;
        }
        self.select(self.config.build_run(data)?, settings, Stage::Train)
    }

    fn fine_tuning(&self) -> Result<Run, SpecArgsError> {
        self.refuse_to_tune_a_table()?;
        let network = self.network_to_tune()?;
        self.warn_of_feature_only_photos(None);
        self.reader.offer_weights(&network.networks);
        let images = self.read_and_show()?;
        let network = self.with_stronger_quick_model(network, &images)?;
        let settings = self.frame_for_tuning(&network, &images)?;
        let of_quick_model = self.load_for_tuning(&network, &images, &settings)?;
        let run = self.resize(&network, &images, &settings)?;
        let Some(backbone) = of_quick_model else { return self.start_from(network, run) };
        self.reader.team.iter().for_each(|team| team.offer_photos(&run.data));
        self.with_quick_model(run, self.features(&images, &backbone)?, &network.weights)
    }
}

//! The steps of a preparation that read, download or compute.

use std::{sync::Arc, time::Duration};

use ffp2p_proto::Hash;

use super::{
    budget::recipes::Plan, forecast, framing::Probe, request::DataRequest, session::Session,
};
use crate::{
    backbone::{
        self, Backbone, EncodedTable, FeaturesError, PhotoStorage, Team, download::FetchError,
        pooled::Pooled,
    },
    data::{BackboneId, Data, DataError, Fold, Frame, Reading, Source},
    env::Env,
    events::{Note, Stage},
    spec::{Features, Run, SpecBuilder},
    train::config::{RunConfig, SpecArgsError},
};

const PREVIEW_SIDE: usize = 64;

/// What a preparation needs done. `Compute` does it. `Estimate` reads the files too, but answers the other calls with
/// blank samples of the right size, and lists their downloads and times.
pub(crate) trait Work<'a> {
    fn session(&self) -> &Session<'a>;

    fn session_mut(&mut self) -> &mut Session<'a>;

    fn env(&self) -> &'a Env {
        self.session().env
    }

    /// The machines that help with the features.
    fn team(&self) -> Option<&'a Team> {
        self.session().team
    }

    fn note(&self, message: String) {
        self.session().note(Note::new(message));
    }

    /// Scans, decodes and splits a set. Unchanged image files are skipped.
    fn read(&mut self, request: &DataRequest) -> Result<Data, DataError>;

    /// Reads a project's own photos together with the features of its contributors.
    fn read_pooled(
        &mut self,
        pooled: &Pooled,
        request: &DataRequest,
    ) -> Result<Data, FeaturesError>;

    /// Reads images at a small size, which gives labels and splits for photos of any size.
    fn read_previews(&mut self, request: &DataRequest) -> Result<Data, FeaturesError> {
        let image_size = matches!(request.source, Source::Folder { .. }).then_some(PREVIEW_SIDE);
        let images =
            self.read(&request.with_reading(Reading { image_size, ..request.reading.clone() }))?;
        if !images.are_images() || images.shape().height <= 1 {
            return Err(FeaturesError::NotImages);
        }
        Ok(images)
    }

    /// Tells the user what was read. The pixels of a preview are not what the run trains on.
    fn describe(&mut self, data: &Data, is_preview: bool);

    /// Tells the user what was read, before all that takes long. Images that are `for_network` are only previews.
    fn show(&mut self, data: &Data, for_network: bool) {
        if for_network && data.are_images() {
            // That drops the remark on their size.
            self.describe(&data.clone().with_origin(data), true);
        } else {
            self.describe(data, false);
        }
    }

    /// Tries to put a network into the cache. It succeeds without the network if a later stage may choose another.
    fn download(&mut self, id: &BackboneId) -> Result<(), FeaturesError>;

    /// Puts the networks of some features into the cache for `--time`, or says why it cannot.
    fn obtain(&mut self, features: &Features, is_optional: bool) -> Result<(), FetchError>;

    /// Lets helpers fetch these networks while this machine reads on.
    fn offer_weights(&self, id: &BackboneId) {
        if let Some(team) = self.team() {
            team.offer_weights(self.env(), id);
        }
    }

    /// Tries to get a network, and offers it to helpers. If it cannot be had, the stage that needs it says so.
    fn fetch(&mut self, id: &BackboneId) -> Result<(), FeaturesError> {
        self.fetch_for_self(id)?;
        self.offer_weights(id);
        Ok(())
    }

    /// [`Work::fetch`] without telling helpers.
    fn fetch_for_self(&mut self, id: &BackboneId) -> Result<(), FeaturesError> {
        backbone::check_memory(self.env(), id)?;
        self.download(id)
    }

    /// [`Work::fetch`] for a network that the run may do without. It needs no memory unless it can be had.
    fn fetch_optional(&mut self, id: &BackboneId) -> Result<(), FeaturesError> {
        self.download(id)?;
        self.check_fetched(id)?;
        backbone::check_memory(self.env(), id)?;
        self.offer_weights(id);
        Ok(())
    }

    /// Fails if the run has to do without a network that it has tried to fetch.
    fn check_fetched(&self, id: &BackboneId) -> Result<(), FeaturesError>;

    /// Fails if a network that the run cannot do without is missing.
    fn require(&mut self, id: &BackboneId) -> Result<(), FeaturesError>;

    /// Fetches a network and loads it into memory.
    fn load(&mut self, id: &BackboneId) -> Result<(), FeaturesError>;

    /// The loaded network; `None` if an estimate would have to download it.
    fn network(&self, id: &BackboneId) -> Result<Option<Arc<Backbone>>, FeaturesError>;

    /// The time for one photo's features: measured if the network is here, and otherwise by a rule of thumb.
    fn seconds_per_photo(&self, id: &BackboneId) -> Result<f64, FeaturesError> {
        Ok(match self.network(id)? {
            Some(network) => network.seconds_per_photo(&self.env().pool(), id),
            None => forecast::usual_seconds_per_photo(self.env(), id),
        })
    }

    /// Comes before a network gets these samples: shows them, and fetches the network of an initial model.
    fn before_network(&mut self, data: &Data) -> Result<(), FeaturesError> {
        self.show(data, true);
        match self.session_mut().initial_network.take() {
            Some(id) => self.fetch(&id),
            None => Ok(()),
        }
    }

    /// The settings whose resolution and crop do best in a probe of the photos.
    fn probe(&mut self, probe: Probe<'_>) -> Result<SpecBuilder, FeaturesError>;

    /// Turns images into the features of the network `id`.
    fn features(
        &mut self,
        source: &Source,
        images: Data,
        id: &BackboneId,
    ) -> Result<Data, FeaturesError>;

    /// The table with the features of its free text.
    fn text_features(
        &mut self,
        table: Data,
        id: &BackboneId,
    ) -> Result<EncodedTable, FeaturesError>;

    /// Turns images into the photos of a tuning.
    fn resize(
        &mut self,
        source: &Source,
        images: &Data,
        frame: Frame,
        storage: PhotoStorage,
    ) -> Result<Data, FeaturesError>;

    /// Forecasts the trials and the stage `training` from a run on blank features of so many photos.
    fn forecast_training(&self, blank: &Run, photos: f64, training: Stage);

    /// The cross-validated loss of the default recipe on these samples; `None` if they get no trials.
    fn default_loss(&mut self, data: &Data) -> Result<Option<f64>, SpecArgsError>;

    /// The run with what its trials find. `settings` are those that built it, and `training` is its stage.
    fn select(
        &mut self,
        run: Run,
        settings: &SpecBuilder,
        training: Stage,
    ) -> Result<Run, SpecArgsError>;

    /// Makes a tuning without LoRA start from pretrained weights.
    fn start_from_weights(
        &mut self,
        tuning: Run,
        weights: &BackboneId,
    ) -> Result<Run, SpecArgsError>;

    /// Completes a tuning with LoRA by its frozen weights, and by a profile of its photos.
    fn freeze_weights(&mut self, tuning: Run, weights: &BackboneId) -> Result<Run, SpecArgsError>;

    /// Adds the quick model of these features to a tuning with LoRA, and freezes its weights. `fold` compares the two.
    fn add_quick_model(
        &mut self,
        config: &RunConfig,
        tuning: Run,
        features: Data,
        fold: Fold,
        weights: &BackboneId,
    ) -> Result<Run, SpecArgsError>;

    /// The seconds in which the run will read its samples, given the time that `--time` has spent on that.
    fn reading_seconds(&self, spent: Duration) -> f64;

    /// Keeps what `--time` has chosen. A job that can resume has a `key` in the catalogue for it.
    fn keep_plan(&mut self, plan: &Plan, key: Option<Hash>);
}

//! The [`Work`] of a dry run.
//!
//! Rule: it has no way to fetch a network and no helpers, so nothing leaves or reaches this machine.

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, Instant},
};

use ffp2p_proto::Hash;

use super::{
    budget::recipes::Plan,
    checks::check_memory,
    fine_tuning::{cost, late_fit, profiled_by},
    forecast,
    framing::Probe,
    request::{DataRequest, Request},
    selection,
    session::Session,
    work::Work,
};
use crate::{
    backbone::{
        self, Backbone, EncodedTable, FeaturesError, PhotoStorage,
        download::{FetchError, Hub},
        known_networks,
        pooled::Pooled,
        unpinned_names,
    },
    data::{BackboneId, Data, DataError, Fold, Frame, Source},
    env::Env,
    events::{EventSink, Stage, report_parts::Download},
    spec::{Features, Run, SpecBuilder},
    train::{
        config::{RunConfig, SpecArgsError},
        sim::QuickModel,
    },
};

/// What a job would use.
#[derive(Default)]
pub(super) struct Needs {
    /// The latest reading, as the user would be told of it.
    pub(super) data: Option<Data>,
    /// The network that would compute features.
    pub(super) features: Option<BackboneId>,
    /// The network that would be tuned with LoRA.
    pub(super) frozen: Option<BackboneId>,
    pub(super) quick_model: Option<QuickModel>,
    pub(super) downloads: BTreeSet<Download>,
    /// The forecast with which `--time` has made its choice.
    pub(super) planned_seconds: Option<f64>,
}

/// Reads the files, and only lists and forecasts all other work.
pub(super) struct Estimate<'a> {
    session: Session<'a>,
    needs: &'a mut Needs,
    resizes_photos: bool,
    /// The forecast for the latest features that were left blank.
    skipped_seconds: f64,
}

impl<'a> Estimate<'a> {
    pub(super) fn new(
        env: &'a Env,
        request: &Request<'_>,
        needs: &'a mut Needs,
        sink: &'a mut dyn EventSink,
    ) -> Self {
        let session = Session::for_request(env, request, sink);
        Self { session, needs, resizes_photos: false, skipped_seconds: 0.0 }
    }

    /// Gives a tuning its real photos, whose size a simulation needs.
    pub(super) fn with_real_photos(self) -> Self {
        Self { resizes_photos: true, ..self }
    }

    fn skip_features(&mut self, id: &BackboneId, seconds: f64) {
        self.needs.features = Some(id.clone());
        self.skipped_seconds = seconds;
        self.session.progress.forecast(Stage::Features, seconds);
    }

    fn skip_photos(&mut self, id: &BackboneId, photos: usize) -> Result<(), FeaturesError> {
        self.load(id)?;
        self.skip_features(id, photos as f64 * self.seconds_per_photo(id)?);
        Ok(())
    }
}

/// The files of these features that the cache lacks.
pub(super) fn downloads(env: &Env, hub: &Hub, features: &Features) -> Vec<Download> {
    let known = known_networks(env, features).into_iter().flat_map(|id| hub.downloads_for(&id));
    known
        .chain(unpinned_names(env, features).iter().filter_map(|name| hub.download_of(name)))
        .collect()
}

impl<'a> Work<'a> for Estimate<'a> {
    fn session(&self) -> &Session<'a> {
        &self.session
    }

    fn session_mut(&mut self) -> &mut Session<'a> {
        &mut self.session
    }

    fn read(&mut self, request: &DataRequest) -> Result<Data, DataError> {
        let began = Instant::now();
        let data = self.session.read(request, None);
        self.session.progress.forecast(Stage::Decode, began.elapsed().as_secs_f64());
        data
    }

    fn read_pooled(
        &mut self,
        pooled: &Pooled,
        request: &DataRequest,
    ) -> Result<Data, FeaturesError> {
        self.fetch(pooled.backbone())?;
        let data = pooled.read(self.env(), &request.reading, &request.hints, None)?;
        let own = data.sample_count().saturating_sub(pooled.feature_only_photos());
        self.skip_photos(pooled.backbone(), own)?;
        Ok(data)
    }

    fn describe(&mut self, data: &Data, _is_preview: bool) {
        self.needs.data = Some(data.clone());
    }

    fn download(&mut self, _id: &BackboneId) -> Result<(), FeaturesError> {
        Ok(())
    }

    fn obtain(&mut self, features: &Features, is_optional: bool) -> Result<(), FetchError> {
        let hub = Hub::of(self.env());
        let needed = downloads(self.env(), &hub, features);
        let is_new = needed.iter().any(|download| !self.needs.downloads.contains(download));
        if is_optional
            && is_new
            && let Some(variable) = hub.forbidden_by()
        {
            return Err(FetchError::Unavailable(format!("{variable} forbids downloading it")));
        }
        self.needs.downloads.extend(needed);
        Ok(())
    }

    /// Expects every download that is allowed to succeed.
    fn check_fetched(&self, id: &BackboneId) -> Result<(), FeaturesError> {
        let hub = Hub::of(self.env());
        if hub.forbidden_by().is_none() || hub.downloads_for(id).is_empty() {
            return Ok(());
        }
        backbone::require_files(self.env(), id)
    }

    /// Only lists the network among the downloads.
    fn require(&mut self, id: &BackboneId) -> Result<(), FeaturesError> {
        self.needs.downloads.extend(Hub::of(self.env()).downloads_for(id));
        Ok(())
    }

    fn load(&mut self, id: &BackboneId) -> Result<(), FeaturesError> {
        self.fetch(id)?;
        self.session.begin_loading()?;
        self.require(id)?;
        self.session.progress.forecast(Stage::Load, forecast::USUAL_LOADING);
        self.network(id).map(drop)
    }

    fn network(&self, id: &BackboneId) -> Result<Option<Arc<Backbone>>, FeaturesError> {
        if !backbone::missing_networks(self.env(), id).is_empty() {
            return Ok(None);
        }
        Backbone::cached_in(self.env(), id).map(Some)
    }

    fn probe(&mut self, probe: Probe<'_>) -> Result<SpecBuilder, FeaturesError> {
        let each = self.seconds_per_photo(&probe.first_backbone())?;
        // The features of one round count among those of the run.
        let photos = probe.all_photos() - probe.photos_per_round();
        self.session.progress.forecast(Stage::Probe, each * photos as f64);
        Ok(probe.settings)
    }

    fn features(
        &mut self,
        _source: &Source,
        images: Data,
        id: &BackboneId,
    ) -> Result<Data, FeaturesError> {
        self.before_network(&images)?;
        self.skip_photos(id, images.sample_count())?;
        Ok(forecast::with_blank_features(&images, id))
    }

    fn text_features(
        &mut self,
        table: Data,
        id: &BackboneId,
    ) -> Result<EncodedTable, FeaturesError> {
        self.before_network(&table)?;
        self.skip_features(id, forecast::text_seconds(self.env(), &table, id));
        self.require(id)?;
        EncodedTable::blank(self.env(), table, id)
    }

    fn resize(
        &mut self,
        source: &Source,
        images: &Data,
        frame: Frame,
        storage: PhotoStorage,
    ) -> Result<Data, FeaturesError> {
        self.before_network(images)?;
        if self.resizes_photos {
            self.session.resize(source, images, frame, storage)
        } else {
            Ok(forecast::with_blank_photos(images, frame))
        }
    }

    fn forecast_training(&self, blank: &Run, _photos: f64, training: Stage) {
        selection::forecast_trials(&self.session, blank, training);
    }

    fn default_loss(&mut self, _data: &Data) -> Result<Option<f64>, SpecArgsError> {
        Ok(None)
    }

    fn select(
        &mut self,
        run: Run,
        _settings: &SpecBuilder,
        training: Stage,
    ) -> Result<Run, SpecArgsError> {
        check_memory(self.env(), &run)?;
        let has_trials = selection::applies(&run.spec);
        if has_trials {
            selection::check_trials(&self.session, &run)?;
        }

        // Adapters cannot be timed without their network.
        let uses_lora =
            run.spec.network.layers.pretrained().is_some_and(|network| network.uses_lora());
        if has_trials || !uses_lora {
            selection::forecast_trials(&self.session, &run, training);
        }
        Ok(run)
    }

    fn start_from_weights(
        &mut self,
        tuning: Run,
        _weights: &BackboneId,
    ) -> Result<Run, SpecArgsError> {
        Ok(tuning)
    }

    fn freeze_weights(&mut self, tuning: Run, weights: &BackboneId) -> Result<Run, SpecArgsError> {
        self.load(weights)?;
        self.needs.frozen = Some(profiled_by(weights));
        cost::forecast(self, &tuning, weights)?;
        Ok(tuning)
    }

    fn add_quick_model(
        &mut self,
        config: &RunConfig,
        tuning: Run,
        features: Data,
        fold: Fold,
        weights: &BackboneId,
    ) -> Result<Run, SpecArgsError> {
        let is_late = late_fit::applies(&features, &fold);
        let quick = config.quick_settings().build(&features).ok();
        self.needs.quick_model = quick.and_then(|quick| QuickModel::planned(&quick, is_late));
        self.freeze_weights(tuning, weights)
    }

    fn reading_seconds(&self, spent: Duration) -> f64 {
        spent.as_secs_f64() + self.skipped_seconds
    }

    fn keep_plan(&mut self, plan: &Plan, _key: Option<Hash>) {
        // A dry run reports the time of this machine alone.
        self.needs.planned_seconds = (plan.helpers == 0).then_some(plan.seconds);
    }
}

//! The [`Work`] of a real job.

use std::{
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use ffp2p_proto::Hash;

use super::{
    budget::recipes::Plan,
    fine_tuning::{self, baseline, late_fit},
    forecast::{self, JobKind},
    framing::Probe,
    request::{DataRequest, Request},
    selection,
    session::Session,
    work::Work,
};
use crate::{
    backbone::{
        self, Backbone, EncodedTable, FeaturesError, PhotoStorage, Team, download::FetchError,
        pooled::Pooled,
    },
    data::{BackboneId, Data, DataError, Fold, Frame, Source},
    env::Env,
    events::{EventSink, Stage, notes::DataNotes},
    model::begin_with,
    spec::{Features, Run, Spec, SpecBuilder},
    store::kept::catalogue::Catalogue,
    train::config::{RunConfig, SpecArgsError},
};

/// The features of more photos take so long that the rest hardly counts.
const MAX_FORECAST_PHOTOS: f64 = 20_000.0;

/// Gets the pretrained networks that the cache lacks. A job implements it, because that takes peers.
pub(crate) trait Networks {
    /// Tries to put these weights into the cache. It succeeds without them if a later stage may choose others.
    fn fetch(&mut self, id: &BackboneId, sink: &mut dyn EventSink) -> Result<(), FeaturesError>;

    /// Puts the weights of some features into the cache, or says why it cannot.
    fn obtain(&mut self, features: &Features, sink: &mut dyn EventSink) -> Result<(), FetchError>;
}

/// Reads, downloads and computes.
pub(crate) struct Compute<'a> {
    session: Session<'a>,
    job: JobKind,
    networks: Option<&'a mut dyn Networks>,
    notes: Option<&'a DataNotes>,
    /// The time that the latest encoding of texts took.
    text_seconds: f64,
}

impl<'a> Compute<'a> {
    /// For a new run.
    pub(crate) fn new(env: &'a Env, request: &Request<'_>, sink: &'a mut dyn EventSink) -> Self {
        Self::in_session(Session::for_request(env, request, sink), request.job_kind())
    }

    /// For reading files as an existing run or model did.
    pub(crate) fn for_spec(env: &'a Env, spec: &Spec, sink: &'a mut dyn EventSink) -> Self {
        let mut session = Session::new(env, sink);
        session.expect_frame_of(spec);
        Self::in_session(session, JobKind { has_network: spec.form.frame().is_some(), run: None })
    }

    pub(super) fn in_session(session: Session<'a>, job: JobKind) -> Self {
        Self { session, job, networks: None, notes: None, text_seconds: 0.0 }
    }

    /// Without this, a missing network is an error, and this machine computes all features.
    pub(crate) fn with_help(
        mut self,
        networks: &'a mut dyn Networks,
        team: Option<&'a Team>,
    ) -> Self {
        self.networks = Some(networks);
        self.session.team = team;
        self
    }

    /// Without notes, the user is not told what was read.
    pub(crate) fn with_notes(self, notes: Option<&'a DataNotes>) -> Self {
        Self { notes, ..self }
    }

    /// Reads every file, whatever its size and time say.
    pub(crate) fn without_index(mut self) -> Self {
        self.session.journals.ignore_index();
        self
    }
}

impl<'a> Work<'a> for Compute<'a> {
    fn session(&self) -> &Session<'a> {
        &self.session
    }

    fn session_mut(&mut self) -> &mut Session<'a> {
        &mut self.session
    }

    fn read(&mut self, request: &DataRequest) -> Result<Data, DataError> {
        self.session.read(request, Some(self.job))
    }

    fn read_pooled(
        &mut self,
        pooled: &Pooled,
        request: &DataRequest,
    ) -> Result<Data, FeaturesError> {
        self.fetch(pooled.backbone())?;
        let progress = &self.session.progress;
        forecast::while_decoding(self.env(), progress, self.job, 0, 0.0);
        pooled.read(
            self.env(),
            &request.reading,
            &request.hints,
            Some(&mut progress.watch(Stage::Features)?),
        )
    }

    fn describe(&mut self, data: &Data, is_preview: bool) {
        if let Some(notes) = self.notes {
            self.session.progress.with_sink(|sink| notes.begin(sink, data, is_preview));
        }
    }

    fn download(&mut self, id: &BackboneId) -> Result<(), FeaturesError> {
        let Some(networks) = &mut self.networks else { return Ok(()) };
        self.session.progress.with_sink(|sink| networks.fetch(&id.weights(), sink))
    }

    fn obtain(&mut self, features: &Features, _is_optional: bool) -> Result<(), FetchError> {
        let Some(networks) = &mut self.networks else { return Ok(()) };
        self.session.progress.with_sink(|sink| networks.obtain(features, sink))
    }

    fn check_fetched(&self, id: &BackboneId) -> Result<(), FeaturesError> {
        backbone::require_files(self.env(), id)
    }

    fn require(&mut self, id: &BackboneId) -> Result<(), FeaturesError> {
        backbone::require_files(self.env(), id)
    }

    fn load(&mut self, id: &BackboneId) -> Result<(), FeaturesError> {
        self.fetch(id)?;
        self.session.begin_loading()?;
        self.network(id).map(drop)
    }

    fn network(&self, id: &BackboneId) -> Result<Option<Arc<Backbone>>, FeaturesError> {
        Backbone::cached_in(self.env(), id).map(Some)
    }

    fn probe(&mut self, probe: Probe<'_>) -> Result<SpecBuilder, FeaturesError> {
        let each = self.seconds_per_photo(&probe.first_backbone())?;
        let progress = &self.session.progress;
        progress.forecast(Stage::Probe, each * probe.all_photos() as f64);
        progress.forecast(Stage::Features, each * probe.unprobed_photos());
        probe.run(self.env(), progress, self.session.team)
    }

    fn features(
        &mut self,
        source: &Source,
        images: Data,
        id: &BackboneId,
    ) -> Result<Data, FeaturesError> {
        self.before_network(&images)?;

        let session = &self.session;
        let mut report = session.progress.watch(Stage::Features)?;
        let mut revise = session.shared_stages.watch(&session.progress);
        let team = session.trusted_team();
        backbone::extract_with(self.env(), images, Some(source), id, team, &mut |done, of| {
            report(done, of)?;
            if session.team.is_some() {
                revise(done, of);
            }
            Ok(())
        })
    }

    fn text_features(
        &mut self,
        table: Data,
        id: &BackboneId,
    ) -> Result<EncodedTable, FeaturesError> {
        self.before_network(&table)?;
        let progress = &self.session.progress;
        progress.forecast(Stage::Features, forecast::text_seconds(self.env(), &table, id));

        let began = Instant::now();
        let team = self.session.trusted_team();
        let encoded = backbone::encode_texts(
            self.env(),
            table,
            id,
            team,
            &mut progress.watch(Stage::Features)?,
        );
        self.text_seconds = began.elapsed().as_secs_f64();
        encoded
    }

    fn resize(
        &mut self,
        source: &Source,
        images: &Data,
        frame: Frame,
        storage: PhotoStorage,
    ) -> Result<Data, FeaturesError> {
        self.before_network(images)?;
        self.session.resize(source, images, frame, storage)
    }

    fn forecast_training(&self, blank: &Run, photos: f64, training: Stage) {
        if photos <= MAX_FORECAST_PHOTOS {
            selection::forecast_trials(&self.session, blank, training);
        }
    }

    fn default_loss(&mut self, data: &Data) -> Result<Option<f64>, SpecArgsError> {
        selection::default_loss(&self.session, data)
    }

    fn select(
        &mut self,
        run: Run,
        settings: &SpecBuilder,
        training: Stage,
    ) -> Result<Run, SpecArgsError> {
        selection::select(&self.session, run, settings, training)
    }

    fn start_from_weights(
        &mut self,
        tuning: Run,
        weights: &BackboneId,
    ) -> Result<Run, SpecArgsError> {
        Ok(begin_with(
            tuning,
            Path::new(weights.hash()),
            backbone::weights_file(self.env(), weights)?,
        )?)
    }

    fn freeze_weights(&mut self, tuning: Run, weights: &BackboneId) -> Result<Run, SpecArgsError> {
        fine_tuning::freeze_weights(&self.session, tuning, weights)
    }

    fn add_quick_model(
        &mut self,
        config: &RunConfig,
        tuning: Run,
        features: Data,
        fold: Fold,
        weights: &BackboneId,
    ) -> Result<Run, SpecArgsError> {
        if late_fit::applies(&features, &fold) {
            late_fit::add_to(&self.session, config, tuning, features, fold, weights)
        } else {
            baseline::add_to(&self.session, config, tuning, features, fold, weights)
        }
    }

    fn reading_seconds(&self, spent: Duration) -> f64 {
        // The run will find the features of texts in the cache.
        spent.as_secs_f64() - self.text_seconds
    }

    fn keep_plan(&mut self, plan: &Plan, key: Option<Hash>) {
        if let Some(key) = key {
            Catalogue::of(self.env()).record_choice(key, &plan.choice);
        }
    }
}

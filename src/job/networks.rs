//! Gets the pretrained networks of one preparation, and decides what happens if one cannot be had.

use crate::{
    backbone::{
        FeaturesError, check_memory,
        download::{FetchError, notes::caveat},
        manual_downloads, require_files, resolve, unpinned_names,
    },
    data::BackboneId,
    env::Env,
    events::{Event, EventSink, Note, Topic, notes::note},
    node::{JoinError, joining::backbone::NetworkSource},
    spec::{Features, SIGLIP, siglip, text_description},
    train::{
        config::{RunConfig, SpecArgsError},
        prepare::Networks,
    },
};

/// Asks peers and the hub for networks. It remembers failures, so that nobody waits or is asked twice.
pub(super) struct NetworkFetcher<'a> {
    env: &'a Env,
    config: &'a RunConfig,
    source: NetworkSource<'a>,
    /// Whether `--time` is still choosing the networks for photos, and obtains those itself.
    is_for_budget: bool,
    has_told_caveats: bool,
    /// The outcome of the only attempt to get the stronger default.
    stronger: Option<Result<(), FetchError>>,
    /// The first failure to get any other network. No further one is tried after it.
    failure: Option<FetchError>,
}

impl<'a> NetworkFetcher<'a> {
    pub(super) fn for_run(env: &'a Env, config: &'a RunConfig, source: NetworkSource<'a>) -> Self {
        Self {
            env,
            config,
            source: NetworkSource { is_users_choice: true, ..source },
            is_for_budget: false,
            has_told_caveats: false,
            stronger: None,
            failure: None,
        }
    }

    pub(super) fn for_budget(
        env: &'a Env,
        config: &'a RunConfig,
        source: NetworkSource<'a>,
    ) -> Self {
        Self { is_for_budget: true, ..Self::for_run(env, config, source) }
    }

    /// Downloads the repositories that `--features` names for the first time.
    pub(super) fn get_named(&self, sink: &mut dyn EventSink) -> Result<(), SpecArgsError> {
        for name in
            self.config.settings.features.iter().flat_map(|asked| unpinned_names(self.env, asked))
        {
            self.source.get_named(self.env, &name, sink).map_err(|why| match why {
                FetchError::Cancelled(cancelled) => cancelled.into(),
                FetchError::Unavailable(reason) | FetchError::Shortage(reason) => {
                    FeaturesError::File { path: name.to_string().into(), reason }
                }
            })?;
        }
        Ok(())
    }

    /// Why a preparation has ended without the network `id`, and what the user can do.
    pub(super) fn missing(
        &self,
        id: BackboneId,
        advice: String,
        sink: &mut dyn EventSink,
    ) -> JoinError {
        let Some(why) = &self.failure else {
            return SpecArgsError::Features(FeaturesError::Missing { id, advice }).into();
        };
        if text_description(&id).is_some()
            && let Err(FeaturesError::Missing { advice, .. }) = require_files(self.env, &id)
        {
            return JoinError::NoBackbone { why: why.to_string(), advice };
        }

        sink.on_event(&Event::MissingWeights { files: manual_downloads(self.env, &id) });
        let advice = format!("{advice}, or train on pixels with --features none");
        JoinError::NoBackbone { why: why.to_string(), advice }
    }

    /// Gets a network for the run, unless an earlier attempt has failed.
    fn get_once(&mut self, id: &BackboneId, sink: &mut dyn EventSink) -> Result<(), FetchError> {
        let (env, source) = (self.env, self.source);
        let RunConfig { settings, init, .. } = self.config;
        let is_default = settings.features.is_none() && init.is_none();
        if is_default && *id == siglip() {
            return self
                .stronger
                .get_or_insert_with(|| get_stronger(env, id, source, sink))
                .clone();
        }

        if self.failure.is_none() {
            let is_optional =
                is_default && settings.text.is_none() && text_description(id).is_some();
            let source = if is_optional { source.for_optional(env) } else { source };
            self.failure = source.get(env, id, sink).err();
        }
        self.failure.clone().map_or(Ok(()), Err)
    }
}

impl Networks for NetworkFetcher<'_> {
    fn fetch(&mut self, id: &BackboneId, sink: &mut dyn EventSink) -> Result<(), FeaturesError> {
        let is_for_text = text_description(id).is_some();
        let fetched = if !self.is_for_budget {
            if !self.has_told_caveats {
                self.has_told_caveats = true;
                for message in id.networks().filter_map(|network| caveat(&network)) {
                    note(sink, message);
                }
            }
            self.get_once(id, sink)
        } else if is_for_text {
            // A table's encoder is no part of the choice.
            self.source.get(self.env, id, sink)
        } else {
            Ok(())
        };

        match fetched {
            Err(FetchError::Cancelled(cancelled)) => Err(cancelled.into()),
            Err(FetchError::Shortage(why)) => Err(FeaturesError::Shortage(why)),
            Err(FetchError::Unavailable(why)) if is_for_text => match require_files(self.env, id) {
                Err(FeaturesError::Missing { id, advice }) => {
                    Err(FeaturesError::Missing { id, advice: format!("{why}; {advice}") })
                }
                _ => Ok(()),
            },
            // The stages of photos find a missing network themselves, and may take another.
            Ok(()) | Err(FetchError::Unavailable(_)) => Ok(()),
        }
    }

    fn obtain(&mut self, features: &Features, sink: &mut dyn EventSink) -> Result<(), FetchError> {
        for name in unpinned_names(self.env, features) {
            self.source.get_named(self.env, &name, sink)?;
        }

        let unavailable = |error: FeaturesError| FetchError::Unavailable(error.to_string());
        let Some(weights) = resolve(self.env, features).map_err(unavailable)? else {
            return Ok(());
        };
        check_memory(self.env, &weights).map_err(unavailable)?;
        self.source.get(self.env, &weights, sink)
    }
}

/// Tries to get the stronger default. If it is unavailable, the user is told, and the run takes the usual pair.
fn get_stronger(
    env: &Env,
    id: &BackboneId,
    source: NetworkSource<'_>,
    sink: &mut dyn EventSink,
) -> Result<(), FetchError> {
    let pair = Features::for_photos();
    match source.for_optional(env).get(env, id, sink) {
        Err(FetchError::Unavailable(why)) => {
            let message = format!(
                "the more accurate {SIGLIP} is not on this machine, and {why}; --features {pair} skips it"
            );
            let headline = "the more accurate SigLIP is not available (-v says why)";
            note(sink, Note::new(message).headline(Topic::Remark, headline));
            Ok(())
        }
        Err(FetchError::Shortage(why)) => {
            Err(FetchError::Shortage(format!("{why}; --features {pair} needs less")))
        }
        result @ (Ok(()) | Err(FetchError::Cancelled(_))) => result,
    }
}

//! Finds the run that a job's settings describe: within its time, with the best networks that can be had, or as it was begun.

use std::{cell::OnceCell, path::Path};

use crate::{
    backbone::{
        Fallback, FeaturesError, check_memory, default_weights,
        download::{FetchError, notes::caveat},
        manual_downloads, require_files, resnet_weights, resolve, unpinned_names,
    },
    data::BackboneId,
    events::{
        Event, EventSink, Note, Topic,
        notes::{DataNotes, note},
    },
    node::{
        JoinError,
        joining::backbone::{NetworkSource, get_backbone, get_named},
    },
    spec::{Features, Run, SIGLIP, siglip, text_description},
    train::{
        config::{RunConfig, SpecArgsError, upgrades::resume_or_prepare},
        prepare::{Pipeline, budget::Budget},
    },
};

/// The run that the flags describe, unless they began another one that `store` holds; and those flags with what `--time` has
/// chosen. `chosen` is the run of `up`, for one of its nodes.
pub(super) fn prepare_run(
    given: RunConfig,
    budget: Option<Budget>,
    store: Option<&Path>,
    chosen: Option<&str>,
    supply: NetworkSource<'_>,
    sink: &mut dyn EventSink,
) -> Result<(RunConfig, Run), JoinError> {
    let given = given.with_target_in_data()?;
    if chosen.is_some() {
        // `up` has told of the data.
        let run = prepare_or_resume(&given, store, chosen, None, supply, sink)?;
        return Ok((given, run));
    }
    let notes = DataNotes::default();
    if given.names_new_network() && given.init.is_none() {
        // The stages cannot begin before its download.
        let pipeline =
            Pipeline::new(&given, Fallback::Refused, sink).map_err(SpecArgsError::Data)?;
        pipeline.with_notes(Some(&notes)).read_and_show()?;
    }
    let given = fit_to_budget(given, &notes, budget, supply, sink)?;
    let run = prepare_or_resume(&given, store, None, Some(&notes), supply, sink)?;
    notes.end(sink, &run.data);
    Ok((given, run))
}

/// These flags, with those that `--time` chooses if it is given.
fn fit_to_budget(
    given: RunConfig,
    notes: &DataNotes,
    budget: Option<Budget>,
    supply: NetworkSource<'_>,
    sink: &mut dyn EventSink,
) -> Result<RunConfig, JoinError> {
    let Some(budget) = budget else { return Ok(given) };
    let supply = NetworkSource { is_users_choice: true, ..supply };
    let obtain = |features: &Features, sink: &mut dyn EventSink| {
        unpinned_names(features).iter().try_for_each(|name| get_named(name, supply, sink))?;
        let weights = resolve(features, Fallback::Refused).map_err(|error| error.to_string())?;
        weights.iter().try_for_each(|weights| {
            check_memory(weights).map_err(|error| error.to_string())?;
            get_backbone(weights, supply, sink)
        })
    };
    if given.has_table() {
        get_all_named(&given, supply, sink)?;
    }
    // A table's encoder is no part of the choice.
    let fetch = |id: &BackboneId, sink: &mut dyn EventSink| match text_description(id) {
        Some(_) => get_backbone(id, supply, sink).or_else(|why| pass_on(id, &why)),
        None => Ok(()),
    };
    let pipeline = Pipeline::new(&given, Fallback::Refused, sink).map_err(SpecArgsError::Data)?;
    Ok(pipeline.with_help(&fetch, supply.team).with_notes(Some(notes)).plan(budget, &obtain)?)
}

/// Reads the data and builds the run that the flags describe, unless they began another one that `store` holds.
fn prepare_or_resume(
    given: &RunConfig,
    store: Option<&Path>,
    chosen: Option<&str>,
    notes: Option<&DataNotes>,
    supply: NetworkSource<'_>,
    sink: &mut dyn EventSink,
) -> Result<Run, JoinError> {
    let prepare = |given: &RunConfig, sink: &mut dyn EventSink| {
        prepare_with_best_weights(given, notes, supply, sink)
    };
    let refuses_files = |error: &_| matches!(error, JoinError::Spec(SpecArgsError::Data(_)));
    resume_or_prepare(given, store, chosen, sink, prepare, refuses_files)
}

/// Falls back to the weights of an earlier version only after the default ones could not be had.
pub(crate) fn prepare_with_best_weights(
    given: &RunConfig,
    notes: Option<&DataNotes>,
    supply: NetworkSource<'_>,
    sink: &mut dyn EventSink,
) -> Result<Run, JoinError> {
    let supply = NetworkSource { is_users_choice: true, ..supply };
    get_all_named(given, supply, sink)?;
    let failure = OnceCell::new();
    let tried_stronger = OnceCell::new();
    let told_caveats = OnceCell::new();
    let fetch = |id: &BackboneId, sink: &mut dyn EventSink| {
        if told_caveats.set(()).is_ok() {
            id.networks().filter_map(|it| caveat(&it)).for_each(|message| note(sink, message));
        }
        let is_default = given.settings.features.is_none() && given.init.is_none();
        let is_optional =
            is_default && given.settings.text.is_none() && text_description(id).is_some();
        if is_default && *id == siglip() {
            let tried = tried_stronger.get_or_init(|| get_if_possible(id, supply, sink));
            return tried.clone().or_else(|why| pass_on(id, &why));
        }
        if failure.get().is_none()
            && let Err(why) =
                get_backbone(id, if is_optional { supply.for_optional() } else { supply }, sink)
        {
            failure.get_or_init(|| why);
        }
        failure.get().map_or(Ok(()), |why| pass_on(id, why))
    };
    let prepare = |fallback, sink: &mut dyn EventSink| {
        Pipeline::new(given, fallback, sink)?
            .with_help(&fetch, supply.team)
            .with_notes(notes)
            .prepare()
    };
    let best = prepare(Fallback::Refused, sink);
    let (Err(SpecArgsError::Features(FeaturesError::Missing { id, advice })), Some(why)) =
        (&best, failure.get())
    else {
        return Ok(best?);
    };
    if text_description(id).is_some()
        && let Err(FeaturesError::Missing { advice, .. }) = require_files(id)
    {
        return Err(JoinError::NoBackbone { why: why.to_string(), advice });
    }
    let has_stand_in = |weights: fn(Fallback) -> BackboneId| {
        *id == weights(Fallback::Refused) && *id != weights(Fallback::Allowed)
    };
    let may_stand_in = has_stand_in(resnet_weights)
        || given.settings.features.is_none() && has_stand_in(default_weights);
    if given.init.is_some() || !may_stand_in {
        sink.on_event(&Event::MissingWeights { files: manual_downloads(id) });
        let advice = format!("{advice}, or train on pixels with --features none");
        return Err(JoinError::NoBackbone { why: why.to_string(), advice });
    }
    note(
        sink,
        format!(
            "using the pretrained network of an earlier version: a better one is not on this machine, and {why}; {advice}"
        ),
    );
    Ok(prepare(Fallback::Allowed, sink)?)
}

/// What the stages learn of a failed fetch. Those of photos find a missing network themselves, and may take another.
fn pass_on(id: &BackboneId, why: &FetchError) -> Result<(), FeaturesError> {
    if let FetchError::Shortage(why) = why {
        return Err(FeaturesError::Shortage(why.clone()));
    }
    match text_description(id).map(|_| require_files(id)) {
        Some(Err(FeaturesError::Missing { id, advice })) => {
            Err(FeaturesError::Missing { id, advice: format!("{why}; {advice}") })
        }
        _ => Ok(()),
    }
}

/// For the stronger default, without which the run takes the usual pair.
fn get_if_possible(
    id: &BackboneId,
    supply: NetworkSource<'_>,
    sink: &mut dyn EventSink,
) -> Result<(), FetchError> {
    let Err(why) = get_backbone(id, supply.for_optional(), sink) else { return Ok(()) };
    let pair = Features::for_photos();
    if matches!(why, FetchError::Shortage(_)) {
        return Err(FetchError::Shortage(format!("{why}; --features {pair} needs less")));
    }
    let message = format!(
        "the more accurate {SIGLIP} is not on this machine, and {why}; --features {pair} skips it"
    );
    let headline = "the more accurate SigLIP is not available (-v says why)";
    note(sink, Note::new(message).headline(Topic::Remark, headline));
    Ok(())
}

fn get_all_named(
    given: &RunConfig,
    supply: NetworkSource<'_>,
    sink: &mut dyn EventSink,
) -> Result<(), SpecArgsError> {
    for name in given.settings.features.iter().flat_map(unpinned_names) {
        get_named(&name, supply, sink).map_err(|why| FeaturesError::File {
            path: name.to_string().into(),
            reason: why.to_string(),
        })?;
    }
    Ok(())
}

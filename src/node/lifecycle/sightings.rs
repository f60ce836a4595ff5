//! The runs on the network and on a helper's disk, as the lifecycle sees them.

use std::collections::BTreeMap;

use ffp2p_proto::{
    Hash,
    phases::{Demand, Sighting, Stage},
    requests::MachineKey,
    seats::{Crowd, Offer, Seats},
};

use super::{bookkeeper::Bookkeeper, leftovers::MAX_RESUMED_AGE_MS};
use crate::{
    cache::sets::Cache,
    data::Source,
    env::Env,
    node::{
        MAX_MACHINES, description::preparation::Preparation, joining::discovery::FoundRun,
        sweep::is_sweep, trainer::standard_speed,
    },
    spec::Spec,
    store::{
        Origin,
        kept::{
            catalogue::{Catalogue, Entry, Scope},
            summary::Summary,
        },
        quick_model,
    },
    system::{now_ms, pool::Pool, private_seed},
    train::sim::useful_machines,
};

/// The unfinished runs that a helper can resume by itself, the latest first.
pub(super) fn interrupted_runs(env: &Env, books: &Bookkeeper, scope: &Scope) -> Vec<FoundRun> {
    let followed = books.followed();
    let helped = books.helped();
    let state = Catalogue::of(env).state();

    let mut runs = Vec::new();
    for entry in &helped {
        let is_wanted = entry.scope.shares_store_with(scope)
            && followed.age_ms(entry.stamp, now_ms()) < MAX_RESUMED_AGE_MS
            && env.requests().of(entry.network_id).requesters().next().is_some()
            && !entry.is_finished(&state);
        if !is_wanted || !has_data(env, entry) {
            continue;
        }
        let Some(Origin { spec, store, .. }) = entry.origins(&state).pop() else { continue };
        quick_model::restore(env, &store, &spec);

        let mut summary = Summary::default();
        summary.name.clone_from(&entry.name);
        let run = FoundRun::from_spec(spec, entry.network_id, summary);
        if run.takes_helpers()
            && !followed
                .runs()
                .any(|new| is_corrected(env, &run, new.network_id, new.name.as_deref()))
        {
            runs.push(run);
        }
    }
    runs
}

pub(super) fn has_data(env: &Env, entry: &Entry) -> bool {
    Source::of_id(&entry.data).is_some() || Cache::of(env).is_ok_and(|cache| cache.has(&entry.data))
}

/// Whether the machines of `run` have since asked for the `other` run, under the same name.
pub(super) fn is_corrected(env: &Env, run: &FoundRun, other: Hash, name: Option<&str>) -> bool {
    run.summary.name.as_deref() == name
        && env.requests().of(run.id).is_superseded_by(&env.requests().of(other))
}

pub(super) fn useful_workers(id: Hash, spec: &Spec) -> u16 {
    if is_sweep(id) { MAX_MACHINES as u16 } else { useful_machines(&spec.run_plan()) as u16 }
}

pub(super) fn measure_offer(pool: &Pool) -> Offer {
    let speed = pool.inside(|| standard_speed(pool)).unwrap_or(0);
    Offer {
        speed: speed.try_into().unwrap_or(u32::MAX),
        is_wireless: ffp2p_net::is_wireless(),
        lot: private_seed() as u32,
    }
}

/// The data that a helper has outside any run.
#[derive(Clone, Copy)]
pub(super) struct Holdings<'a> {
    /// The runs that the helper could resume.
    pub(super) runs: &'a [FoundRun],
    /// The set that the helper has fetched in advance, as a keeper.
    pub(super) prefetched: Option<&'a str>,
}

/// This machine has an `offer` if it is a helper.
pub(super) fn run_sighting(
    env: &Env,
    run: &FoundRun,
    useful: &mut BTreeMap<Hash, u16>,
    offer: Option<(MachineKey, Offer)>,
    holdings: Holdings<'_>,
) -> Option<Sighting> {
    let spec = run.spec.as_ref().ok()?;
    let stage = match (run.is_unfinished(), run.is_demonstration()) {
        (true, true) => Stage::Demonstration,
        (true, false) => Stage::Unfinished,
        (false, false) => Stage::Complete,
        (false, true) => return None,
    };
    let useful_workers = *useful.entry(run.id).or_insert_with(|| useful_workers(run.id, spec));
    let seats = run.announced_seats.unwrap_or(Seats::assumed(useful_workers));

    // A machine that may have the run's only data does not queue, and a sweep has a seat for all.
    let has_asked =
        offer.is_some_and(|(machine, _)| env.requests().of(run.id).get(&machine).is_some());
    let is_stored = holdings.runs.iter().any(|stored| stored.id == run.id);
    let is_needed = (is_stored && !run.is_attended) || holdings.prefetched == Some(&spec.data);
    let own = if has_asked || is_needed || is_sweep(run.id) {
        None
    } else {
        offer.map(|(_, offer)| offer)
    };

    Some(Sighting {
        crowd: Crowd { seats, own, ..run.crowd.clone() },
        id: run.id,
        stage,
        demand: Demand {
            requests: env.requests().of(run.id),
            is_attended: run.is_attended,
            workers: run.workers(),
            useful_workers,
            is_divisible: is_sweep(run.id),
        },
        age_ms: run.ages.oldest.as_millis() as u64,
        newcomer_ms: run.ages.newest.as_millis() as u64,
    })
}

pub(super) fn preparation_sighting(env: &Env, preparation: &Preparation) -> Sighting {
    let stage = if preparation.shares_photos() { Stage::SharingPhotos } else { Stage::Reading };
    empty_sighting(env, preparation.id, stage)
}

/// The sighting of a run without workers.
pub(super) fn empty_sighting(env: &Env, id: Hash, stage: Stage) -> Sighting {
    let demand = Demand {
        requests: env.requests().of(id),
        is_attended: stage != Stage::Postponed,
        ..Demand::default()
    };
    Sighting { id, stage, demand, crowd: Crowd::default(), age_ms: 0, newcomer_ms: 0 }
}

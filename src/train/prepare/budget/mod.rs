//! `--time`: turns a time budget into ordinary flags, from the measured speed of the machines.
//!
//! The forecast is that of `ffp2p sim`, with a safety margin. For a tuning, it also says when the first machine can
//! leave.
//!
//! Rule: the choice is recorded, so that the same command resumes its run although the speeds have changed.

mod cost;
pub(super) mod recipes;

use std::time::{Duration, Instant};

use ffp2p_proto::Hash;

use self::{
    cost::Costs,
    recipes::{Candidate, Choice, DefaultNetwork, Plan, Recipe},
};
use super::{
    cache_keys,
    checks::{check_memory, check_resolution},
    fallback::UnlessCancelled as _,
    forecast::{usual_seconds_per_photo, with_blank_features},
    read_and_show, read_table,
    request::Request,
    selection::{FitSeconds, chooses_epochs},
    tables,
    work::Work,
};
use crate::{
    backbone::{self, FeaturesError, HelperSpeed, download::FetchError, feature_threads},
    data::{BackboneId, Data, counted},
    env::{Cancelled, Env},
    spec::{Features, SpecBuilder},
    store::kept::catalogue::Catalogue,
    system::pool::Pool,
    text::duration,
    train::config::{RunConfig, SpecArgsError},
};

/// Helpers have at most this share of the budget to state their speeds.
const WAIT_SHARE: f64 = 0.05;
/// The helpers' time to arrive, and to time the network after its download.
const MAX_WAIT: Duration = Duration::from_secs(60);
/// The least budget is stated with this margin, since the next measurement will differ.
const MARGIN: f64 = 1.25;
/// A run on pixels gets at most this many times its usual epochs.
const MAX_LENGTHENING: u64 = 25;

/// The machines of an office, a classroom and a floor, for which a dry run previews the choice.
const ROOMS: [usize; 3] = [4, 16, 40];
/// Gigabit Ethernet.
const ROOM_BYTES_PER_SECOND: f64 = 1e8;

/// The time for a job, and what it may use.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Budget {
    pub(crate) time: Duration,
    pub(crate) began: Instant,
    pub(crate) threads: usize,
    pub(crate) audit_percent: u64,
    /// Whether a tuning may be chosen without `--tune`. A node that tunes shares its photos.
    pub(crate) may_tune: bool,
    /// Set for the dry run of a job that would count helpers.
    pub(crate) previews_rooms: bool,
    /// Whether the run has a store.
    pub(crate) is_resumable: bool,
}

impl Budget {
    fn seconds_left(&self) -> f64 {
        self.time.saturating_sub(self.began.elapsed()).as_secs_f64()
    }

    /// For how long helpers are awaited. Those that lack the network can only be timed after its `last_download`.
    fn helper_wait(&self, last_download: Duration) -> Duration {
        (last_download + MAX_WAIT).min(self.time.mul_f64(WAIT_SHARE))
    }

    /// The refusal if the cheapest job takes `seconds` from now.
    fn too_short(&self, seconds: f64) -> SpecArgsError {
        let least = MARGIN * (self.began.elapsed().as_secs_f64() + seconds);
        let least = if least < 120.0 {
            format!("{}s", least.ceil())
        } else {
            format!("{}m", (least / 60.0).ceil())
        };
        SpecArgsError::Budget(format!(
            "is too short for these data; the least that would do is --time {least}"
        ))
    }
}

fn conflict(flag: &str) -> SpecArgsError {
    SpecArgsError::Budget(format!("cannot choose a recipe with {flag}; leave one of them out"))
}

/// The typed flags, with those of the strongest recipe that ends in time.
pub(crate) fn fit_to_budget(
    request: &Request<'_>,
    work: &mut dyn Work<'_>,
    budget: Budget,
) -> Result<RunConfig, SpecArgsError> {
    let config = request.config;
    if config.init.is_some() {
        return Err(conflict("--init"));
    }
    if config.settings.is_federated() {
        return Err(conflict("--placement federated"));
    }

    let began = Instant::now();
    let data = read_within(request, work, budget)?;
    let reading_seconds = work.reading_seconds(began.elapsed());

    let key = cache_keys::choice(
        &config.portable_flags(),
        budget.time,
        budget.may_tune,
        data.sample_count(),
    );
    let key = budget.is_resumable.then(|| Hash::of(key.as_bytes()));
    if let Some(choice) = key.and_then(|key| Catalogue::of(work.env()).choice(key)) {
        return Ok(announce(config, work, &choice, "as before; a different --time chooses again"));
    }

    let plan = if !request.needs_photo_network(&data) {
        most_epochs(work.env(), config, data, reading_seconds, budget)?
    } else if config.settings.layers.is_some() {
        return Err(conflict("--layers"));
    } else if !data.are_images() {
        return Err(FeaturesError::NotImages.into());
    } else {
        let mut costs = measure_costs(request, work, &data, reading_seconds, budget)?;
        if budget.previews_rooms {
            preview_rooms(request, work, &mut costs, budget)?
        } else {
            strongest_recipe(request, work, &mut costs, budget)?
        }
    };

    work.keep_plan(&plan, key);
    Ok(announce(config, work, &plan.choice, &plan.remark()))
}

/// Reads the samples. Refuses texts that cannot be encoded in time, unless other machines may help.
fn read_within(
    request: &Request<'_>,
    work: &mut dyn Work<'_>,
    budget: Budget,
) -> Result<Data, SpecArgsError> {
    if !request.is_table() {
        return read_and_show(request, work);
    }

    let rows = read_table(request, work)?;
    if let Some(on_one_core) = rows.encoding_seconds() {
        let seconds = on_one_core / budget.threads as f64;
        if seconds > budget.seconds_left() && work.team().is_none() {
            return Err(budget.too_short(seconds));
        }
    }
    tables::encode(work, rows)
}

fn announce(config: &RunConfig, work: &dyn Work<'_>, choice: &Choice, remark: &str) -> RunConfig {
    work.note(format!("--time chose {}, {remark}", choice.describe(config)));
    config.clone().or(choice.beyond(config))
}

/// The plan for a run without a pretrained network, of which only the length is open.
fn most_epochs(
    env: &Env,
    config: &RunConfig,
    data: Data,
    reading_seconds: f64,
    budget: Budget,
) -> Result<Plan, SpecArgsError> {
    let run = config.build_run(data)?;
    check_memory(env, &run)?;
    let usual = run.spec.epochs;
    let per_epoch = FitSeconds::new(env, &run, budget.threads).total() / usual as f64;

    // Tables and features overfit in more epochs.
    let may_lengthen = !chooses_epochs(&run.spec) && run.data.backbone().is_none();
    let most = if may_lengthen { usual.saturating_mul(MAX_LENGTHENING) } else { usual };
    let fitting = ((budget.seconds_left() - reading_seconds) / per_epoch) as u64;
    let epochs = config.settings.epochs.unwrap_or(fitting.min(most).max(1));
    let seconds = reading_seconds + per_epoch * epochs as f64;
    if epochs > fitting {
        return Err(budget.too_short(seconds));
    }

    let choice = Choice { epochs: (epochs != usual).then_some(epochs), ..Choice::default() };
    Ok(Plan { choice, seconds, helpers: 0, handover: None })
}

/// Times the usual network on this machine, and waits for helpers to do so.
fn measure_costs<'a>(
    request: &Request<'_>,
    work: &mut dyn Work<'_>,
    images: &'a Data,
    reading_seconds: f64,
    budget: Budget,
) -> Result<Costs<'a>, SpecArgsError> {
    let env = work.env();
    let settings = request.settings();
    let features = settings.features.clone().unwrap_or_else(Features::for_photos);
    if let Some(why) = obtain(request, work, &features)? {
        return Err(SpecArgsError::Budget(format!(
            "needs {features}, but {why}; name another network with --features"
        )));
    }
    check_resolution(env, request)?;
    let weights = backbone::resolve(env, &features)?.ok_or(FeaturesError::NothingToTune)?;
    let reference = backbone::framed(&weights, settings, images);
    if let Some(team) = work.team() {
        team.ask_speeds(env, &reference);
    }

    let quick_fit_seconds =
        time_fit(env, &request.config.quick_settings(), images, &reference, budget)?;
    let for_features = Pool::new(feature_threads(env));
    let seconds_per_photo = match work.network(&reference)? {
        Some(network) => network.steady_seconds_per_photo(&for_features, &reference),
        None => usual_seconds_per_photo(env, &reference),
    };
    let fit_seconds = if request.tunes() {
        quick_fit_seconds
    } else {
        match time_fit(env, settings, images, &reference, budget) {
            // Some settings suit only a tuning.
            Err(SpecArgsError::Spec(_) | SpecArgsError::NoMemory { .. }) => quick_fit_seconds,
            timed => timed?,
        }
    };

    Ok(Costs {
        images,
        reading_seconds,
        seconds_per_photo,
        fit_seconds,
        quick_fit_seconds,
        for_features,
        timings: Vec::new(),
        for_tuning: Pool::new(budget.threads),
        helpers: await_helpers(work, budget)?,
        audit_percent: budget.audit_percent,
        reference,
    })
}

/// The seconds of the trials and the training on the features of `backbone`.
fn time_fit(
    env: &Env,
    settings: &SpecBuilder,
    images: &Data,
    backbone: &BackboneId,
    budget: Budget,
) -> Result<f64, SpecArgsError> {
    let run = settings.check(with_blank_features(images, backbone)).map_err(SpecArgsError::Spec)?;
    check_memory(env, &run)?;
    Ok(FitSeconds::new(env, &run, budget.threads).total())
}

/// Gets the networks of these features. Returns the reason if they are unavailable, in which case others may do.
fn obtain(
    request: &Request<'_>,
    work: &mut dyn Work<'_>,
    features: &Features,
) -> Result<Option<String>, FeaturesError> {
    // No choice is made without the usual pair.
    let is_optional = request.settings().features.is_none() && *features != Features::for_photos();
    match work.obtain(features, is_optional) {
        Ok(()) => Ok(None),
        Err(FetchError::Unavailable(why)) => Ok(Some(why)),
        Err(FetchError::Shortage(why)) => {
            Err(FeaturesError::Shortage(format!("{features}: {why}")))
        }
        Err(FetchError::Cancelled(cancelled)) => Err(cancelled.into()),
    }
}

fn await_helpers(work: &dyn Work<'_>, budget: Budget) -> Result<Vec<HelperSpeed>, Cancelled> {
    let Some(team) = work.team() else { return Ok(Vec::new()) };
    let began = Instant::now();
    let wait = budget.helper_wait(Duration::ZERO);
    work.note(format!(
        "--time counts the machines that join within {}",
        duration(wait.as_secs_f64())
    ));
    work.env().sleep(wait)?;

    let time_left = || {
        let wait = budget.helper_wait(team.last_download()?.saturating_duration_since(began));
        wait.checked_sub(began.elapsed())
    };
    if time_left().is_some_and(|left| left > MAX_WAIT / 2) {
        work.note("--time waits for helpers that still fetch the network".to_owned());
    }
    while let Some(left) = time_left() {
        work.env().sleep(left)?;
    }
    Ok(team.take_speeds())
}

/// The first recipe that ends in time. Only a network that is likely to do so is downloaded, and then timed.
fn strongest_recipe(
    request: &Request<'_>,
    work: &mut dyn Work<'_>,
    costs: &mut Costs<'_>,
    budget: Budget,
) -> Result<Plan, SpecArgsError> {
    let config = request.config;
    let mut least = None::<f64>;
    let mut default =
        match backbone::stronger_default(&config.settings, &request.data.source, costs.images) {
            Some(_) => DefaultNetwork::Siglip,
            None => DefaultNetwork::Pair,
        };

    for recipe in Recipe::allowed(config, budget.may_tune) {
        let Some(wanted) = costs.candidate(work.env(), recipe, config, default) else { continue };
        let mut job = costs.estimate(work.env(), &wanted);
        if job.together <= budget.seconds_left() {
            if let Some(why) = obtain(request, work, &wanted.features)? {
                work.note(format!("--time does without {}: {why}", wanted.features));
                // Only the default has a fallback.
                if wanted.choice.features.is_some() {
                    continue;
                }
                default = DefaultNetwork::Unavailable;
            }

            let Some(candidate) = costs.candidate(work.env(), recipe, config, default) else {
                continue;
            };
            if can_time(work, &candidate)? {
                job = costs.measure(work.env(), &candidate)?;
            }
            if job.together <= budget.seconds_left() {
                let helpers = count_helpers(work, costs, &candidate);
                let is_handed_over =
                    candidate.tuning.is_some() && helpers > 0 && job.handover < job.together;
                let handover = is_handed_over.then_some(job.handover);
                return Ok(Plan {
                    choice: candidate.choice,
                    seconds: job.together,
                    helpers,
                    handover,
                });
            }
        }
        least = Some(least.map_or(job.together, |least| least.min(job.together)));
    }

    Err(match least {
        Some(least) => budget.too_short(least),
        None => conflict("these settings"),
    })
}

/// Whether the candidate's networks are here. A dry run has not fetched them.
fn can_time(work: &dyn Work<'_>, candidate: &Candidate) -> Result<bool, FeaturesError> {
    let tuned = candidate.tuned_network().unwrap_or(&candidate.backbone);
    Ok(backbone::unpinned_names(work.env(), &candidate.features).is_empty()
        && work.network(&candidate.backbone)?.is_some()
        && work.network(tuned)?.is_some())
}

/// The helpers that can take part. Tells the user how many are left out.
fn count_helpers(work: &dyn Work<'_>, costs: &Costs<'_>, candidate: &Candidate) -> usize {
    let able = costs.helpers_for(candidate).len();
    if able < costs.helpers.len() {
        work.note(format!("--time leaves out {} without the disk space or the memory for this tuning; `ffp2p status` names them once it trains", counted(costs.helpers.len() - able, "helper")));
    }
    able
}

/// Tells the choice for rooms of machines like this one, because a dry run meets no helpers. Returns the plan of the
/// smallest room that ends in time.
fn preview_rooms(
    request: &Request<'_>,
    work: &mut dyn Work<'_>,
    costs: &mut Costs<'_>,
    budget: Budget,
) -> Result<Plan, SpecArgsError> {
    let mut smallest = strongest_recipe(request, work, costs, budget).unless_cancelled()?;
    let helper = HelperSpeed {
        seconds_per_photo: costs.seconds_per_photo,
        bytes_per_second: ROOM_BYTES_PER_SECOND,
        disk_bytes: None,
        memory_bytes: None,
    };

    for machines in ROOMS {
        costs.helpers = vec![helper; machines - 1];
        let Ok(plan) = strongest_recipe(request, work, costs, budget).unless_cancelled()? else {
            continue;
        };
        work.note(format!(
                "with {machines} such machines on a wired network, --time would choose {}, which takes about {}",
                plan.choice.describe(request.config),
                duration(plan.seconds)
            ));
        if smallest.is_err() {
            smallest = Ok(plan);
        }
    }
    smallest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_download_extends_the_wait_for_helpers_to_a_twentieth_of_the_budget() {
        let wait = |minutes: u64, last_download| {
            let budget = Budget {
                time: Duration::from_secs(60 * minutes),
                began: Instant::now(),
                threads: 1,
                audit_percent: 5,
                previews_rooms: false,
                may_tune: true,
                is_resumable: false,
            };
            budget.helper_wait(Duration::from_secs(last_download)).as_secs()
        };
        assert_eq!([wait(10, 0), wait(10, 20)], [30, 30]);
        assert_eq!([wait(720, 0), wait(720, 300), wait(720, 9_000)], [60, 360, 2_160]);
    }
}

//! `--time`: turns a time budget into ordinary flags, from the measured speed of the machines.
//!
//! Rule: the choice is recorded, so that the same command resumes its run although the speeds have changed.

mod cost;
mod preview;
mod recipes;
mod sharing;

use std::{
    cell::RefCell,
    time::{Duration, Instant},
};

use ffp2p_proto::Hash;

use self::{
    cost::Costs,
    recipes::{Candidate, Choice, DefaultNetwork, Recipe},
};
use super::{
    cache_keys,
    forecast::{usual_seconds_per_photo, with_blank_features},
    preparation::Pipeline,
    selection::{FitSeconds, chooses_epochs},
};
use crate::{
    backbone::{self, FeaturesError, HelperSpeed, download::FetchError, feature_threads},
    data::{Data, counted},
    events::{EventSink, Stage, notes::note},
    spec::{Features, SpecBuilder},
    store::kept::catalogue::Catalogue,
    system::{context, pool::Pool},
    text::duration,
    train::config::{RunConfig, SpecArgsError, upgrades::flags},
};

/// Helpers have at most this share of the budget to state their speeds.
const WAIT_SHARE: f64 = 0.05;
/// Their time to arrive, and to time the network after its download.
const MAX_WAIT: Duration = Duration::from_secs(60);
/// The least budget is stated with this margin, since the next measurement will differ.
const MARGIN: f64 = 1.25;
/// A run on pixels gets at most this many times its usual epochs.
const MAX_LENGTHENING: u64 = 25;

/// Puts the weights of some features into the cache, or says why it cannot.
pub(crate) type Obtain<'a> = dyn Fn(&Features, &mut dyn EventSink) -> Result<(), FetchError> + 'a;

/// The time for a job, and what it may use.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Budget {
    pub(crate) time: Duration,
    pub(crate) began: Instant,
    pub(crate) threads: usize,
    pub(crate) audit_percent: u64,
    /// Without `--tune`. A node that tunes shares its photos.
    pub(crate) may_tune: bool,
    /// For the dry run of a job that would count helpers.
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

/// A choice and its forecast.
struct Plan {
    choice: Choice,
    seconds: f64,
    helpers: usize,
    /// Seconds until they can go on without this machine.
    handover: Option<f64>,
}

fn conflict(flag: &str) -> SpecArgsError {
    SpecArgsError::Budget(format!("cannot choose a recipe with {flag}; leave one of them out"))
}

impl Pipeline<'_> {
    /// The typed flags, with those of the strongest recipe that ends in time.
    pub(crate) fn plan(
        &self,
        budget: Budget,
        obtain: &Obtain<'_>,
    ) -> Result<RunConfig, SpecArgsError> {
        let RunConfig { settings, init, .. } = self.config;
        if init.is_some() || settings.is_federated() {
            return Err(conflict(if init.is_some() { "--init" } else { "--placement federated" }));
        }
        let began = Instant::now();
        let data =
            if self.is_table() { self.read_table_within(budget)? } else { self.read_and_show()? };
        // The run will find the features of texts in the cache.
        let reading_seconds = began.elapsed().as_secs_f64() - self.reader.text_seconds();
        let skipped = self.reader.record(|dry| dry.forecasts.get(&Stage::Features).copied());
        let reading_seconds = reading_seconds + skipped.flatten().unwrap_or(0.0);
        let key = cache_keys::choice(
            &flags(self.config),
            budget.time,
            budget.may_tune,
            data.sample_count(),
        );
        let key = Hash::of(key.as_bytes());
        let catalogue = budget.is_resumable.then(Catalogue::of_user);
        if let Some(choice) = catalogue.as_ref().and_then(|catalogue| catalogue.choice(key)) {
            return Ok(self.announce(&choice, "as before; a different --time chooses again"));
        }
        let Plan { choice, seconds, helpers, handover } = match self.needs_photo_network(&data) {
            true if settings.layers.is_some() => return Err(conflict("--layers")),
            true if !data.are_images() => return Err(FeaturesError::NotImages.into()),
            true => {
                let costs = self.costs(&data, reading_seconds, budget, obtain)?;
                if budget.previews_rooms {
                    self.preview_rooms(costs, budget, obtain)?
                } else {
                    self.strongest_recipe(&costs, budget, obtain)?
                }
            }
            false => self.most_epochs(data, reading_seconds, budget)?,
        };
        // A dry run reports the time of this machine alone.
        self.reader.record(|dry| dry.planned_seconds = (helpers == 0).then_some(seconds));
        if let Some(catalogue) = catalogue.filter(|_| !self.reader.is_dry()) {
            catalogue.record_choice(key, &choice);
        }
        let machines = counted(helpers + 1, "machine");
        let leaving = handover.map(|seconds| format!(", or longer if this one leaves. It can do so in about {}, once `ffp2p status` says so", duration(seconds)));
        let remark = format!(
            "which takes about {} on {machines}{}",
            duration(seconds),
            leaving.unwrap_or_default()
        );
        Ok(self.announce(&choice, &remark))
    }

    /// Refuses texts that cannot be encoded in time, unless other machines may help.
    fn read_table_within(&self, budget: Budget) -> Result<Data, SpecArgsError> {
        self.read_table(|seconds| match seconds / budget.threads as f64 {
            seconds if seconds > budget.seconds_left() && self.reader.team.is_none() => {
                Err(budget.too_short(seconds))
            }
            _ => Ok(()),
        })
    }

    pub(super) fn tell(&self, message: String) {
        self.reader.progress.with_sink(|sink| note(sink, message));
    }

    fn announce(&self, choice: &Choice, remark: &str) -> RunConfig {
        self.tell(format!("--time chose {}, {remark}", choice.describe(self.config)));
        self.config.clone().or(choice.beyond(self.config))
    }

    /// Without a pretrained network, only the length is open.
    fn most_epochs(
        &self,
        data: Data,
        reading_seconds: f64,
        budget: Budget,
    ) -> Result<Plan, SpecArgsError> {
        let run = self.config.build_run(data)?;
        self.check_memory(&run)?;
        let usual = run.spec.epochs;
        let per_epoch = FitSeconds::new(&run, budget.threads).total() / usual as f64;
        // Tables and features overfit in more epochs.
        let may_lengthen = !chooses_epochs(&run.spec) && run.data.backbone().is_none();
        let most = if may_lengthen { usual.saturating_mul(MAX_LENGTHENING) } else { usual };
        let fitting = ((budget.seconds_left() - reading_seconds) / per_epoch) as u64;
        let epochs = self.config.settings.epochs.unwrap_or(fitting.min(most).max(1));
        let seconds = reading_seconds + per_epoch * epochs as f64;
        if epochs > fitting {
            return Err(budget.too_short(seconds));
        }
        let choice = Choice { epochs: (epochs != usual).then_some(epochs), ..Choice::default() };
        Ok(Plan { choice, seconds, helpers: 0, handover: None })
    }

    fn costs<'a>(
        &self,
        images: &'a Data,
        reading_seconds: f64,
        budget: Budget,
        obtain: &Obtain<'_>,
    ) -> Result<Costs<'a>, SpecArgsError> {
        let features = self.config.settings.features.clone().unwrap_or_else(Features::for_photos);
        self.obtain(&features, obtain)?.map_err(|why| {
            SpecArgsError::Budget(format!(
                "needs {features}, but {why}; name another network with --features"
            ))
        })?;
        self.check_resolution()?;
        let weights =
            backbone::resolve(&features, self.fallback)?.ok_or(FeaturesError::NothingToTune)?;
        let reference = backbone::framed(&weights, &self.config.settings, images);
        self.reader.team.iter().for_each(|team| team.ask_speeds(&reference));
        let fit_seconds = |settings: &SpecBuilder| {
            let run = settings
                .clone()
                .check(with_blank_features(images, &reference))
                .map_err(SpecArgsError::Spec)?;
            self.check_memory(&run).map(|()| FitSeconds::new(&run, budget.threads).total())
        };
        let quick_fit_seconds = fit_seconds(&self.config.quick_settings())?;
        // Some settings suit only a tuning.
        let typed = Some(&self.config.settings).filter(|settings| settings.tune != Some(true));
        let for_features = Pool::new(feature_threads());
        Ok(Costs {
            images,
            reading_seconds,
            seconds_per_photo: match self.reader.network(&reference)? {
                Some(network) => network.steady_seconds_per_photo(&for_features, &reference),
                None => usual_seconds_per_photo(&reference),
            },
            fit_seconds: typed
                .and_then(|typed| fit_seconds(typed).ok())
                .unwrap_or(quick_fit_seconds),
            quick_fit_seconds,
            for_features,
            timings: RefCell::default(),
            for_tuning: Pool::new(budget.threads),
            helpers: self.await_helpers(budget),
            audit_percent: budget.audit_percent,
            reference,
        })
    }

    /// The inner error says why the network is unavailable, in which case another may do.
    fn obtain(
        &self,
        features: &Features,
        obtain: &Obtain<'_>,
    ) -> Result<Result<(), String>, FeaturesError> {
        match self.reader.progress.with_sink(|sink| obtain(features, sink)) {
            Ok(()) => Ok(Ok(())),
            Err(FetchError::Unavailable(why)) => Ok(Err(why)),
            Err(FetchError::Shortage(why)) => {
                Err(FeaturesError::Shortage(format!("{features}: {why}")))
            }
        }
    }

    fn await_helpers(&self, budget: Budget) -> Vec<HelperSpeed> {
        let Some(team) = self.reader.team else { return Vec::new() };
        let began = Instant::now();
        let wait = budget.helper_wait(Duration::ZERO);
        self.tell(format!(
            "--time counts the machines that join within {}",
            duration(wait.as_secs_f64())
        ));
        context::sleep(wait);
        let time_left = || {
            let wait = budget.helper_wait(team.last_download()?.saturating_duration_since(began));
            wait.checked_sub(began.elapsed())
        };
        if time_left().is_some_and(|left| left > MAX_WAIT / 2) {
            self.tell("--time waits for helpers that still fetch the network".to_owned());
        }
        while let Some(left) = time_left() {
            context::sleep(left);
        }
        team.take_speeds()
    }

    /// Says how many are left out.
    fn count_helpers(&self, costs: &Costs<'_>, candidate: &Candidate) -> usize {
        let able = costs.helpers_for(candidate).len();
        if able < costs.helpers.len() {
            self.tell(format!("--time leaves out {} without the disk space or the memory for this tuning; `ffp2p status` names them once it trains", counted(costs.helpers.len() - able, "helper")));
        }
        able
    }

    /// A dry run has not fetched them.
    fn has_networks_of(&self, candidate: &Candidate) -> Result<bool, FeaturesError> {
        let tuned = candidate.tuning.as_ref().map_or(&candidate.backbone, |tuning| &tuning.network);
        Ok(backbone::unpinned_names(&candidate.features).is_empty()
            && self.reader.network(&candidate.backbone)?.is_some()
            && self.reader.network(tuned)?.is_some())
    }

    /// Only a network that is likely to end in time is downloaded, and then timed.
    fn strongest_recipe(
        &self,
        costs: &Costs<'_>,
        budget: Budget,
        obtain: &Obtain<'_>,
    ) -> Result<Plan, SpecArgsError> {
        let mut least = None::<f64>;
        let stronger =
            backbone::stronger_default(&self.config.settings, &self.request.source, costs.images);
        let mut default = stronger.map_or(DefaultNetwork::Pair, |_| DefaultNetwork::Siglip);
        for recipe in Recipe::allowed(self.config, budget.may_tune) {
            let candidate = |default| {
                let usual = recipe.candidate(self.config, costs.images, default)?;
                if !recipe.is_wide() {
                    return Some(usual);
                }
                let machines = costs.helpers_for(&usual).len() + 1;
                usual.with_doubled_branches(machines, costs.images)
            };
            let Some(sized) = candidate(default) else { continue };
            let mut job = costs.estimate(&sized)?;
            if job.together <= budget.seconds_left() {
                if let Err(why) = self.obtain(&sized.features, obtain)? {
                    self.tell(format!("--time does without {}: {why}", sized.features));
                    // Only the default has a fallback.
                    if sized.choice.features.is_some() {
                        continue;
                    }
                    default = DefaultNetwork::Unavailable;
                }
                let Some(candidate) = candidate(default) else { continue };
                if self.has_networks_of(&candidate)? {
                    job = costs.measure(&candidate)?;
                }
                if job.together <= budget.seconds_left() {
                    let helpers = self.count_helpers(costs, &candidate);
                    // Naming a network would turn it off.
                    let fast_decode =
                        self.request.hints.fast_decode && candidate.choice.features.is_some();
                    let choice = Choice { fast_decode, ..candidate.choice };
                    let is_handed_over =
                        candidate.tuning.is_some() && helpers > 0 && job.handover < job.together;
                    let handover = is_handed_over.then_some(job.handover);
                    return Ok(Plan { choice, seconds: job.together, helpers, handover });
                }
            }
            least = Some(least.map_or(job.together, |least| least.min(job.together)));
        }
        Err(least.map_or_else(|| conflict("these settings"), |least| budget.too_short(least)))
    }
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

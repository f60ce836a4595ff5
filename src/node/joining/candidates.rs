//! Gathers what the network and the catalogue know of each run, so that all commands find "the run" by [`select`].

use std::{ops::RangeInclusive, time::Duration};

use ffp2p_net::Config;
use ffp2p_proto::{
    Hash,
    queue::Claim,
    selection::{Facts, Liveness, Selection, select, select_without_guessing},
};

use super::discovery::{Discovery, FoundRun};
use crate::{
    env::Env,
    node::{
        JoinError, description::preparation::Preparation, lifecycle::offers::PastRun, sweep::Saved,
    },
    store::kept::{
        catalogue::{Catalogue, Entry, Index, Pending, Role, Storage},
        choice::{is_meant, run_label},
    },
    system::now_ms,
    text::duration,
};

/// The latest recorded runs, whose signed requests are read.
const MAX_SIGNED: usize = 32;

const MAX_LISTED: usize = 12;

/// A run, with every place in which it is known.
#[derive(Clone, Debug)]
pub(crate) struct Candidate {
    /// The run's id, or `None` while its data are being read.
    pub(crate) run: Option<Hash>,
    /// `None` unless the run has been announced.
    pub(crate) network_id: Option<Hash>,
    pub(crate) name: Option<String>,
    pub(crate) facts: Facts,
    pub(crate) live: Option<FoundRun>,
    pub(crate) preparation: Option<Preparation>,
    pub(crate) past: Option<PastRun>,
    pub(crate) entry: Option<Entry>,
}

impl Candidate {
    /// Whether the job only applies a model, and so leads to none.
    pub(crate) fn is_prediction(&self) -> bool {
        self.preparation.as_ref().is_some_and(Preparation::is_prediction)
    }

    pub(crate) fn is_own(&self) -> bool {
        self.facts.asked.is_some()
    }

    pub(crate) fn is_working(&self) -> bool {
        self.facts.liveness == Liveness::Working
    }

    pub(crate) fn is_on_network(&self) -> bool {
        self.live.is_some() || self.preparation.is_some() || self.is_offered()
    }

    pub(crate) fn is_offered(&self) -> bool {
        self.past.as_ref().is_some_and(|past| !past.holders.is_empty())
    }

    /// Whether no machine is in it, and helpers mean to return.
    pub(crate) fn is_waiting(&self) -> bool {
        self.live.is_none() && self.past.as_ref().is_some_and(PastRun::is_waiting)
    }

    /// The percentage at which the run was stopped.
    pub(crate) fn stopped_at(&self) -> Option<u8> {
        if !self.facts.requests.is_stopped() {
            return None;
        }
        let here = self.entry.as_ref().map(|entry| entry.percent);
        here.max(self.past.as_ref().map(|past| past.percent))
    }

    /// Whether the machine that asked for `earlier` has since asked for this one.
    pub(crate) fn follows(&self, earlier: &Self) -> bool {
        (earlier.is_own() && self.facts.asked > earlier.facts.asked)
            || earlier.facts.requests.is_superseded_by(&self.facts.requests)
    }

    pub(crate) fn label(&self) -> String {
        match self.run {
            Some(run) => run_label(self.name.as_deref(), run),
            None => self.name.clone().unwrap_or_else(|| "a new run".to_owned()),
        }
    }

    /// The run's name, id and age. `since` is the time since it was found.
    pub(crate) fn in_words(&self, since: Duration) -> String {
        let seconds = *self.facts.age_ms.end() as f64 / 1e3 + since.as_secs_f64();
        format!("{}, started {} ago", self.label(), duration(seconds))
    }

    fn claim(&self) -> Claim<'_> {
        Claim { requests: &self.facts.requests, is_attended: self.facts.is_attended }
    }

    fn is_meant(&self, asked: Option<&str>) -> bool {
        is_meant(
            &self.run.map(|run| run.to_string()).unwrap_or_default(),
            self.name.as_deref(),
            asked,
        )
    }
}

#[derive(Debug)]
pub(crate) struct Candidates<'a> {
    env: Env,
    network: &'a Config,
    catalogue: Catalogue,
    index: Index,
    now_ms: u64,
    all: Vec<Candidate>,
}

impl<'a> Candidates<'a> {
    pub(crate) fn new(env: &Env, network: &'a Config) -> Self {
        let catalogue = Catalogue::of(env);
        let mut index = catalogue.read();
        index.entries.retain(|entry| entry.scope.counts_on(network));
        index.pending.retain(|pending| pending.scope.counts_on(network));
        Self { env: env.clone(), network, catalogue, index, now_ms: now_ms(), all: Vec::new() }
    }

    /// The runs that are prepared, trained or served now.
    pub(crate) fn live(env: &Env, network: &'a Config, around: &Discovery) -> Self {
        let mut this = Self::new(env, network);
        for run in &around.runs {
            let liveness = if run.is_unfinished() { Liveness::Working } else { Liveness::Complete };
            let by_timer = run.ages.oldest.as_millis() as u64;
            let stamp = env.requests().of(run.id).iter().map(|(_, request)| request.stamp).max();
            let by_clock = stamp.map_or(by_timer, |stamp| this.now_ms.saturating_sub(stamp));
            let age = by_timer.min(by_clock)..=by_timer.max(by_clock);
            let mut new = this.candidate(Some(run.run_id()), Some(run.id), liveness, age);
            new.facts.is_attended = run.is_attended;
            if run.is_demonstration() {
                new.facts =
                    Facts { is_demonstration: true, asked: None, joined: None, ..new.facts };
            }
            this.all.push(Candidate { name: run.name(), live: Some(run.clone()), ..new });
        }

        for preparation in &around.preparing {
            let new = this.candidate(None, Some(preparation.id), Liveness::Working, 0..=0);
            let mut training =
                this.all.iter().filter(|run| run.is_working() && !run.facts.is_demonstration);
            // An unnamed one of another machine probably joins the run that is being trained.
            if preparation.name.is_some() || new.is_own() || training.all(|run| new.follows(run)) {
                this.all.push(Candidate {
                    name: preparation.name.clone(),
                    preparation: Some(preparation.clone()),
                    ..new
                });
            }
        }
        this
    }

    fn candidate(
        &self,
        run: Option<Hash>,
        network_id: Option<Hash>,
        liveness: Liveness,
        age_ms: RangeInclusive<u64>,
    ) -> Candidate {
        let requests = network_id.map(|id| self.env.requests().of(id)).unwrap_or_default();
        let entries: Vec<_> =
            self.index.runs().filter(|entry| Some(entry.network_id) == network_id).collect();
        let stamp_as =
            |role| entries.iter().find(|entry| entry.role == role).map(|entry| entry.stamp);

        // Only a demonstration is signed for and not recorded as asked.
        let signed = requests
            .get(&self.network.machine.id().key())
            .filter(|own| own.stands() && entries.is_empty());
        let asked = stamp_as(Role::Asked).or(signed.map(|own| own.stamp));
        let joined = stamp_as(Role::Joined);
        let entry =
            entries.into_iter().min_by_key(|entry| entry.scope.storage == Storage::Memory).cloned();
        Candidate {
            run,
            network_id,
            name: entry.as_ref().and_then(|entry| entry.name.clone()),
            facts: Facts {
                asked,
                joined,
                requests,
                liveness,
                is_attended: run.is_none(),
                is_demonstration: false,
                age_ms,
            },
            live: None,
            preparation: None,
            past: None,
            entry,
        }
    }

    /// Adds the runs that helpers have left.
    pub(crate) fn add_past(&mut self, runs: Vec<PastRun>) {
        for past in runs {
            if let Some(known) =
                self.all.iter_mut().find(|known| known.network_id == Some(past.network_id))
            {
                known.past = Some(past);
                continue;
            }
            let new = self.candidate(
                Some(past.run),
                Some(past.network_id),
                Liveness::Stored,
                past.age_ms..=past.age_ms,
            );
            self.all.push(Candidate {
                name: new.name.clone().or(past.name.clone()),
                past: Some(past),
                ..new
            });
        }
    }

    /// Lets [`Self::add_recorded`] add the removed runs too.
    pub(crate) fn include_removed(&mut self) {
        for entry in &mut self.index.entries {
            entry.is_removed = false;
        }
    }

    /// Adds what only the catalogue knows.
    pub(crate) fn add_recorded(&mut self) {
        let state = self.catalogue.state();
        for (number, entry) in self.index.runs().enumerate() {
            let is_known = self.all.iter().any(|known| known.network_id == Some(entry.network_id));
            let is_here =
                || Saved::find(&self.env, entry.run).is_some() || !entry.stores(&state).is_empty();
            if is_known || (entry.role != Role::Asked && !is_here()) {
                continue;
            }
            if number < MAX_SIGNED {
                self.catalogue.load_requests(entry, self.env.requests());
            }
            let age = self.index.age_ms(entry.stamp, self.now_ms);
            self.all.push(self.candidate(
                Some(entry.run),
                Some(entry.network_id),
                Liveness::Stored,
                age..=age,
            ));
        }

        for pending @ Pending { stamp, name, .. } in &self.index.pending {
            // The stamp of the job's announcement.
            let asked = Some(stamp.saturating_sub(1));
            if self.all.iter().all(|known| known.facts.asked != asked) {
                let liveness = if self.catalogue.is_running(pending) {
                    Liveness::Working
                } else {
                    Liveness::Stored
                };
                let age = self.index.age_ms(*stamp, self.now_ms);
                let new = self.candidate(None, None, liveness, age..=age);
                self.all.push(Candidate {
                    name: name.clone(),
                    facts: Facts { asked, ..new.facts },
                    ..new
                });
            }
        }
    }

    /// Leaves one of the groups that train the same run, since their models are equal.
    pub(crate) fn merge_groups(&mut self) {
        self.all.sort_by_key(|run| (run.run, !run.is_on_network(), !run.is_own()));
        self.all.dedup_by(|other, kept| {
            let is_same = other.run.is_some() && other.run == kept.run;
            if is_same {
                kept.facts.asked = kept.facts.asked.max(other.facts.asked);
                kept.entry = kept.entry.take().or(other.entry.take());
            }
            is_same
        });
    }

    /// Whether this machine has since asked for another run of the same name.
    pub(crate) fn is_replaced(&self, run: Hash) -> bool {
        let mut named = self.iter().filter(|known| known.run == Some(run) && known.name.is_some());
        named.any(|old| {
            self.iter().any(|new| new.run.is_some() && new.name == old.name && new.follows(old))
        })
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Candidate> {
        self.all.iter()
    }

    pub(crate) fn retain(&mut self, keep: impl FnMut(&Candidate) -> bool) {
        self.all.retain(keep);
    }

    /// Drops the jobs of other machines that have to wait for one of the rest.
    pub(crate) fn drop_queued(&mut self) {
        let all = self.all.clone();
        self.retain(|run| {
            run.is_own()
                || !all
                    .iter()
                    .any(|first| first.is_working() && run.claim().is_behind(first.claim()))
        });
    }

    /// Keeps the runs with this name or id prefix.
    pub(crate) fn narrow(&mut self, asked: Option<&str>) {
        self.retain(|run| run.is_meant(asked));
    }

    /// The run that is meant, among those with the name or id prefix that is `asked`.
    pub(crate) fn select(&self, asked: Option<&str>) -> Result<Option<Candidate>, JoinError> {
        self.select_by(asked, |runs| select(&Vec::from_iter(runs.iter().map(|run| &run.facts))))
    }

    /// As [`Self::select`], but it refuses to choose among other people's runs.
    pub(crate) fn select_without_guessing(
        &self,
        asked: Option<&str>,
    ) -> Result<Option<Candidate>, JoinError> {
        self.select_by(asked, |runs| {
            select_without_guessing(&Vec::from_iter(
                runs.iter().map(|run| (run.name.as_deref(), &run.facts)),
            ))
        })
    }

    fn select_by(
        &self,
        asked: Option<&str>,
        rule: impl Fn(&[&Candidate]) -> Selection,
    ) -> Result<Option<Candidate>, JoinError> {
        let mut meant: Vec<_> = self.iter().filter(|run| run.is_meant(asked)).collect();
        let is_named = |run: &&Candidate| asked.is_none() || run.name.as_deref() == asked;
        if meant.iter().any(is_named) {
            meant.retain(is_named);
        }

        let needs_more_digits = meant.iter().any(|run| !is_named(run) && run.run != meant[0].run);
        match rule(&meant) {
            Selection::Nothing => Ok(None),
            Selection::One(at) if !needs_more_digits => Ok(Some(meant[at].clone())),
            Selection::One(_) | Selection::Ambiguous => Err(JoinError::Several(format!(
                "there are several runs; choose one with --run:{}",
                list(meant)
            ))),
        }
    }
}

/// A line for each run, after a line break.
pub(crate) fn list(mut runs: Vec<&Candidate>) -> String {
    runs.sort_by_key(|run| (!run.is_on_network(), run.facts.age_ms.start()));
    runs.into_iter()
        .take(MAX_LISTED)
        .map(|run| {
            let own = if run.is_own() { ", asked for on this machine" } else { "" };
            let starter = run.facts.requests.first().and_then(|request| request.name.as_ref());
            let own = match starter {
                Some(name) if !run.is_own() => &format!(", on {name}"),
                _ => own,
            };
            let state = if run.is_working() || run.is_waiting() { ", unfinished" } else { "" };
            format!("\n{}{own}{state}", run.in_words(Duration::ZERO))
        })
        .collect()
}

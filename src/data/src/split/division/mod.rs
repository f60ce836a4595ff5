//! Divides the samples of any format into training and test samples, and records how.
//!
//! Rule: a test split has no sample that the model in question has seen, or else a remark says that it may.

pub(crate) mod record;
pub(crate) mod repeats;
pub(crate) mod seen;
pub(crate) mod similar_texts;
mod stable;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use super::{Sample, fingerprint, hold_out_by_rank, time::hold_out_latest};
use crate::{
    source::{hints::Hints, reading::Reading, remark::Remark},
    summary::counted,
};
use record::{Overlap, SplitRecord};
use seen::{Capacity, SeenSamples, Status};
use seen::{Identities, Identity, Scheme, threshold};

/// A test split gets a warning if it has shrunk by this factor, to fewer than this many samples.
const SHRUNK: usize = 3;
const FEW_SAMPLES: usize = 100;

/// What is known of a set before it is split. Slices are indexed by row.
pub(crate) struct Splitter<'a> {
    pub(crate) identities: &'a Identities,
    /// The groups of the ranked rule. Without them, only equal keys are related.
    pub(crate) ranked_groups: Option<&'a [usize]>,
    /// The groups that are left out together with a seen sample. With a column of times, their ranks in time.
    pub(crate) related: &'a [usize],
    /// Which rows are test samples, if the set has a split of its own.
    pub(crate) is_test: Option<&'a dyn Fn(usize) -> bool>,
    pub(crate) capacity: Capacity,
    pub(crate) noun: &'static str,
    pub(crate) reading: &'a Reading,
    pub(crate) hints: &'a Hints,
}

#[derive(Default)]
pub(crate) struct Division<'a> {
    pub(crate) splits: [Vec<Sample<'a>>; 2],
    pub(crate) remarks: Vec<Remark>,
    /// Whether there should be test samples, but the set is too small.
    pub(crate) is_too_small: bool,
    /// Still without the training samples.
    record: Option<SplitRecord>,
    /// The share that is held out; 0 if the set has a split of its own.
    held_out_share: f64,
}

impl Splitter<'_> {
    pub(crate) fn divide<'s>(&self, mut samples: Vec<Sample<'s>>) -> Division<'s> {
        let plan = &self.hints.split;
        let inherited = self.cached_samples(&samples).or_else(|| plan.seen.clone());
        let seen = inherited.as_ref().map(|seen| seen.in_scheme(self.identities.scheme));
        let seen = seen.unwrap_or_default();
        let mut remarks = Vec::new();
        if self.is_test.is_none() {
            remarks.extend(self.leave_out_seen(&mut samples, &seen));
        }

        let share = self.reading.share();
        let mut splits = self.split(samples);
        let is_too_small = splits[1].is_empty() && (share > 0.0 || splits[0].is_empty());
        let mut warning = None;
        if share > 0.0 && !seen.is_unseen_test(identities_of(&splits[1], self.identities)) {
            if plan.overlap != Overlap::Report {
                remarks.extend(self.avoid_seen(&mut splits, &seen));
            }
            warning = self.warning(&splits[1], &seen);
        }

        let held_out_share = if self.is_test.is_none() { share } else { 0.0 };
        let record = (!plan.is_unrecorded).then(|| {
            let record = SplitRecord { rule: plan.rule, inherited, ..SplitRecord::default() };
            let record = record.with_leak(warning.is_some());
            if held_out_share == share { record.with_share(share) } else { record }
        });
        remarks.extend(warning);
        Division { splits, remarks, is_too_small, record, held_out_share }
    }

    fn split<'s>(&self, mut samples: Vec<Sample<'s>>) -> [Vec<Sample<'s>>; 2] {
        let share = self.reading.share();
        match self.is_test {
            Some(is_test) => {
                let test = samples.extract_if(.., |sample| is_test(sample.row)).collect();
                [samples, test]
            }
            None if share == 0.0 => [samples, Vec::new()],
            None if self.is_in_time() => hold_out_latest(samples, self.related, share),
            None if self.hints.splits_stably() => {
                match stable::hold_out(samples, &self.identities.by_row, share, &|_| true) {
                    // A tiny set may have no group that all its classes can spare.
                    [all, test] if test.is_empty() => {
                        hold_out_by_rank(all, self.ranked_groups, share)
                    }
                    splits => splits,
                }
            }
            None => hold_out_by_rank(samples, self.ranked_groups, share),
        }
    }

    fn is_in_time(&self) -> bool {
        self.hints.declared.clock().is_some()
    }

    /// Versions up to 0.5.0 cached the keys of rows.
    fn is_cached(&self, sample: &Sample<'_>) -> bool {
        let cache = &self.hints.seen;
        cache.contains(&self.identities.by_row[sample.row].fingerprint)
            || cache.contains(&fingerprint(sample.key))
    }

    /// The cached samples of an initial model as a record, with which any machine makes the same split.
    fn cached_samples(&self, samples: &[Sample<'_>]) -> Option<SeenSamples> {
        let cache = &*self.hints.seen;
        if cache.is_empty() || self.reading.test_only {
            return None;
        }

        let scheme = self.identities.scheme;
        let mut missing = cache.clone();
        let mut found = Vec::new();
        for sample in samples.iter().filter(|sample| self.is_cached(sample)) {
            let identity = self.identities.by_row[sample.row];
            missing.remove(&identity.fingerprint);
            missing.remove(&fingerprint(sample.key));
            found.push(identity);
        }

        // A missing file is known if it comes back, but a missing row may be here in another spelling.
        if scheme.fingerprints == Scheme::FILES {
            let files = std::mem::take(&mut missing).into_iter();
            found.extend(files.map(|file| Identity::new(file, None)));
        }

        let threshold = threshold(self.reading.share());
        let seen =
            SeenSamples::of(found, scheme, &SeenSamples::default(), threshold, self.capacity);
        Some(seen.with_gaps(!missing.is_empty() || self.hints.split.seen.is_some()))
    }

    /// In an evaluation, the cache settles what the record leaves open. A training's split follows the record alone.
    fn status(&self, sample: &Sample<'_>, seen: &SeenSamples) -> Status {
        let status = seen.status(&self.identities.by_row[sample.row]);
        if status == Status::Seen || !self.reading.test_only || self.hints.seen.is_empty() {
            return status;
        }
        if self.is_cached(sample) { Status::Seen } else { Status::Unseen }
    }

    fn leave_out_seen(&self, samples: &mut Vec<Sample<'_>>, seen: &SeenSamples) -> Option<Remark> {
        let overlap = self.hints.split.overlap;
        if matches!(overlap, Overlap::Avoid | Overlap::Report) {
            return None;
        }

        let [known, doubtful] = [Status::Seen, Status::Unknown].map(|status| -> BTreeSet<usize> {
            let found = samples.iter().filter(|sample| self.status(sample, seen) == status);
            found.map(|sample| self.related[sample.row]).collect()
        });
        let before = samples.len();
        samples.retain(|sample| !known.contains(&self.related[sample.row]));
        let is_sure = |sample: &Sample<'_>| !doubtful.contains(&self.related[sample.row]);
        let mut verb = "has";
        if overlap == Overlap::LeaveOutDoubtful
            && !doubtful.is_empty()
            && samples.iter().any(is_sure)
        {
            samples.retain(is_sure);
            verb = "may have";
        }

        let count = counted(before - samples.len(), self.noun);
        (samples.len() < before).then(|| {
            Remark::Other(format!("{count} left out: the model {verb} seen them, or related ones"))
        })
    }

    /// Takes seen samples out of the test split, and says so.
    fn avoid_seen(&self, splits: &mut [Vec<Sample<'_>>; 2], seen: &SeenSamples) -> Option<Remark> {
        let is_unseen = |sample: &Sample<'_>| self.status(sample, seen) == Status::Unseen;
        let may_be_unseen = |sample: &Sample<'_>| self.status(sample, seen) != Status::Seen;
        let is_continuing = self.hints.split.overlap == Overlap::Avoid;
        let before = splits[1].len();
        if self.is_test.is_some() {
            splits[1].retain(may_be_unseen);
        } else if is_continuing && self.is_in_time() {
            let [train, test] = splits;
            let learnt = test.iter().filter(|sample| !may_be_unseen(sample));
            let last = learnt.map(|sample| self.related[sample.row]).max();
            train.extend(test.extract_if(.., |sample| Some(self.related[sample.row]) <= last));
        } else if is_continuing && !splits[1].iter().all(is_unseen) {
            let all = splits.concat();
            let share = self.reading.share();
            *splits = stable::hold_out(all.clone(), &self.identities.by_row, share, &is_unseen);
            if splits[1].is_empty() {
                *splits = stable::hold_out(all, &self.identities.by_row, share, &may_be_unseen);
            }
        }

        let noun = self.noun;
        let score = self.hints.score_name();
        let left = splits[1].len();
        let lost = counted(before.checked_sub(left).filter(|lost| *lost > 0)?, noun);
        Some(if !is_continuing {
            Remark::Other(format!("{lost} left out: the model has seen them"))
        } else if left == 0 {
            Remark::Other(format!(
                "the initial model was trained on all {noun}s that could be tested on, so any {score} would be too \
                 high (add new {noun}s, or train without --init)"
            ))
        } else if left * SHRUNK < before && left < FEW_SAMPLES {
            Remark::FewUnseen(left)
        } else {
            Remark::Other(format!("{lost} not tested on: the initial model may have seen them"))
        })
    }

    fn warning(&self, test: &[Sample<'_>], seen: &SeenSamples) -> Option<Remark> {
        let count =
            |status| test.iter().filter(|sample| self.status(sample, seen) == status).count();
        match count(Status::Seen) {
            0 => (count(Status::Unknown) > 0 || (seen.has_gaps() && !test.is_empty()))
                .then_some(Remark::PossiblySeen),
            count => Some(Remark::Seen(count)),
        }
    }
}

fn identities_of(samples: &[Sample<'_>], all: &Identities) -> impl Iterator<Item = Identity> {
    samples.iter().map(|sample| all.by_row[sample.row])
}

impl Division<'_> {
    /// A table's fingerprints and capacity depend on its inputs, which are fitted only after the split.
    pub(crate) fn record(
        &self,
        identities: &Identities,
        capacity: Capacity,
    ) -> Option<Box<SplitRecord>> {
        let mut record = self.record.clone()?;
        let [train, test] = self.splits.each_ref().map(|split| identities_of(split, identities));
        let earlier = record.inherited.clone().unwrap_or_default();
        let threshold = threshold(self.held_out_share);
        let list =
            |samples| SeenSamples::of(samples, identities.scheme, &earlier, threshold, capacity);
        record.trained = Some(if record.share() == Some(0.0) {
            list(train.chain(test).collect())
        } else if record.may_leak {
            list(train.collect())
        } else {
            list(train.collect()).with_unseen_test(test)
        });
        Some(Box::new(record))
    }
}

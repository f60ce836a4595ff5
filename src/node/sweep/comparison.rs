//! Sets runs side by side: the mean and the spread over seeds, the winner, and what is within its noise.
//!
//! Rule: only the validation half of the test samples ranks runs, so the other half gives the winner an honest score.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use ffp2p_proto::Hash;

use super::{
    outcome::{Curve, Outcome},
    plan::{SetFacts, Settings, seed_groups, without_seed},
};
use crate::{
    events::{ComparedGroup, ComparedRun, Comparison},
    model::{SplitScore, VALIDATION_PARTS, from_millionths, metric_of},
    spec::Spec,
};

/// Settings whose scores differ by fewer standard errors count as level.
const STANDARD_ERRORS: f64 = 2.0;

#[derive(Clone, Debug)]
pub(crate) enum RowState {
    Waiting,
    /// With its progress, in thousandths.
    Training(u16),
    Disputed,
    Ended(Outcome),
}

/// What is known of one run.
#[derive(Clone, Debug)]
pub(crate) struct Row {
    run: Hash,
    settings: Settings,
    /// The numbers of its validation and test samples.
    samples: [u32; 2],
    answers: Hash,
    pub(crate) state: RowState,
    pub(crate) machines: Vec<String>,
    pub(crate) curve: Curve,
}

impl Row {
    pub(crate) fn new(run: Hash, settings: Settings, set: &SetFacts) -> Self {
        Self {
            run,
            settings,
            samples: set.parts().halves(),
            answers: set.answers(),
            state: RowState::Waiting,
            machines: Vec::new(),
            curve: Curve::default(),
        }
    }

    pub(crate) fn with_settings(self, settings: Settings) -> Self {
        Self { settings, ..self }
    }

    fn score(&self) -> Option<&SplitScore> {
        let RowState::Ended(Outcome::Done { score, .. }) = &self.state else { return None };
        Some(score)
    }

    fn compared(&self) -> ComparedRun {
        let (state, percent, model, reason) = match &self.state {
            RowState::Waiting => ("waiting", 0, None, None),
            RowState::Training(permille) => ("training", (permille / 10).min(99), None, None),
            RowState::Disputed => ("disputed", 99, None, None),
            RowState::Ended(Outcome::Done { model, .. }) => ("done", 100, Some(model), None),
            RowState::Ended(Outcome::Diverged { reason }) => ("diverged", 100, None, Some(reason)),
        };
        ComparedRun {
            run: self.run.to_string(),
            settings: self.settings.clone(),
            state: state.to_owned(),
            percent,
            machines: self.machines.clone(),
            model: model.cloned(),
            validation: self.score().map(|score| from_millionths(score.validation)),
            test: self.score().map(|score| from_millionths(score.test)),
            reason: reason.cloned(),
            curve: self.curve.points().map(|(at, value)| (at, from_millionths(value))).collect(),
        }
    }
}

/// Runs that differ only in their seed, the best first.
struct Group<'a>(Vec<&'a Row>);

impl Group<'_> {
    fn values(&self, of: impl Fn(&SplitScore) -> i64) -> Vec<f64> {
        self.0
            .iter()
            .filter_map(|row| row.score())
            .map(|score| from_millionths(of(score)))
            .collect()
    }

    /// Its rank as the members of a sweep see it: whether no seed has diverged, and the mean in whole millionths.
    fn merit(&self) -> Option<(bool, i128)> {
        let has_diverged =
            |row: &&Row| matches!(row.state, RowState::Ended(Outcome::Diverged { .. }));
        let scores = Vec::from_iter(self.0.iter().filter_map(|row| row.score()));
        let sum: i128 = scores.iter().map(|score| i128::from(score.validation)).sum();
        Some((!self.0.iter().any(has_diverged), sum.checked_div(scores.len() as i128)?))
    }

    /// The variance of its mean over seeds; 0 for one seed.
    fn seed_variance(&self) -> f64 {
        let values = self.values(|score| score.validation);
        variance(&values).map_or(0.0, |variance| variance / values.len() as f64)
    }

    /// Whether chance explains its distance from the leader: by the choice of samples, and by the seeds.
    fn is_level_with(&self, leader: &Self) -> bool {
        let gap = |of: &dyn Fn(&SplitScore) -> i64| {
            Some(mean(&leader.values(of))? - mean(&self.values(of))?)
        };
        let Some(distance) = gap(&|score| score.validation) else { return false };

        // The jackknife, over the parts of the validation samples.
        let parts = (0..VALIDATION_PARTS).filter_map(|part| gap(&|score| score.without_part[part]));
        let count = VALIDATION_PARTS as f64;
        let by_samples =
            variance(&Vec::from_iter(parts)).unwrap_or(0.0) * (count - 1.0).powi(2) / count;
        distance.abs()
            <= STANDARD_ERRORS * (by_samples + self.seed_variance() + leader.seed_variance()).sqrt()
    }
}

fn mean(values: &[f64]) -> Option<f64> {
    (!values.is_empty()).then(|| values.iter().sum::<f64>() / values.len() as f64)
}

fn variance(values: &[f64]) -> Option<f64> {
    let mean = mean(values).filter(|_| values.len() > 1)?;
    Some(values.iter().map(|value| (value - mean).powi(2)).sum::<f64>() / (values.len() - 1) as f64)
}

/// Compares runs that have the task of `spec`. There must be at least one.
pub(crate) fn compare(rows: Vec<Row>, spec: &Spec) -> Comparison {
    let mut by_first = BTreeMap::<u16, Vec<&Row>>::new();
    for (row, first) in rows.iter().zip(seed_groups(rows.iter().map(|row| &row.settings))) {
        by_first.entry(first).or_default().push(row);
    }
    let mut groups = Vec::from_iter(by_first.into_values().map(Group));
    for Group(rows) in &mut groups {
        rows.sort_by_key(|row| Reverse(row.score().map(|score| score.validation)));
    }
    groups.sort_by_cached_key(|group| Reverse(group.merit()));

    let compared = groups.iter().enumerate().map(|(rank, group)| {
        let validation = group.values(|score| score.validation);
        ComparedGroup {
            settings: without_seed(&group.0[0].settings),
            runs: group.0.iter().map(|row| row.run.to_string()).collect(),
            scored: validation.len(),
            validation: mean(&validation),
            spread: variance(&validation).map(f64::sqrt),
            test: mean(&group.values(|score| score.test)),
            within_noise: rank > 0 && group.is_level_with(&groups[0]),
        }
    });

    let leader = groups[0].0[0];
    let [validation_samples, test_samples] = leader.samples;
    let varied = BTreeSet::from_iter(rows.iter().flat_map(|row| row.settings.keys().cloned()));
    Comparison {
        sweep: None,
        name: None,
        complete: rows.iter().all(|row| matches!(row.state, RowState::Ended(_))),
        metric: metric_of(spec).to_owned(),
        varied: varied.into_iter().collect(),
        validation_samples,
        test_samples,
        same_samples: rows.iter().all(|row| row.answers == leader.answers),
        best: leader.score().map(|_| leader.run.to_string()),
        groups: compared.collect(),
        runs: rows.iter().map(Row::compared).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::Data;

    /// `wobble` is how far the score moves when a part of the samples is left out.
    fn row(lr: &str, seed: u8, validation: i64, test: i64, wobble: i64) -> Row {
        let settings = [("lr".to_owned(), lr.to_owned()), ("seed".to_owned(), seed.to_string())];
        let without_part = std::array::from_fn(|at| validation + wobble * (at as i64 % 2 * 2 - 1));
        let score = SplitScore { validation, test, without_part };
        let run = Hash::of(format!("{lr} {seed}").as_bytes());
        let state = RowState::Ended(Outcome::Done { model: String::new(), score });
        Row { state, ..Row::new(run, settings.into(), &SetFacts::of(&data())) }
    }

    fn data() -> Data {
        Data::open("digits:200+40").unwrap()
    }

    fn compared(rows: Vec<Row>) -> Comparison {
        compare(rows, &Spec::builder().build(&data()).unwrap())
    }

    #[test]
    fn the_mean_over_seeds_chooses_and_the_test_half_does_not() {
        let diverged = RowState::Ended(Outcome::diverged("too fast"));
        let found = compared(vec![
            Row { state: diverged, ..row("9", 1, 0, 0, 0) },
            row("9", 2, 995_000, 0, 0),
            row("lucky", 1, 990_000, 990_000, 0),
            row("lucky", 2, 500_000, 990_000, 0),
            row("steady", 1, 800_000, 100_000, 0),
            row("steady", 2, 820_000, 300_000, 0),
        ]);
        let order = Vec::from_iter(found.groups.iter().map(|group| group.settings["lr"].as_str()));
        assert_eq!(order, ["steady", "lucky", "9"]);
        assert_eq!(found.best.as_ref(), Some(&found.runs[5].run));
        let ComparedGroup { validation, spread, test, .. } = found.groups[0];
        for (value, expected) in [(validation, 0.81), (spread, 0.02 / 2f64.sqrt()), (test, 0.2)] {
            assert!((value.unwrap() - expected).abs() < 1e-9);
        }
        assert!(found.complete && found.runs[0].reason.is_some() && !found.groups[2].within_noise);
    }

    #[test]
    fn a_gap_is_within_the_noise_of_the_samples_or_of_the_seeds() {
        let is_level = |second: Vec<Row>| {
            compared([vec![row("a", 1, 900_000, 0, 0)], second].concat()).groups[1].within_noise
        };
        assert!(!is_level(vec![row("b", 1, 890_000, 0, 1000)]));
        assert!(is_level(vec![row("b", 1, 890_000, 0, 2000)]));
        assert!(is_level(vec![row("b", 1, 898_000, 0, 0), row("b", 2, 882_000, 0, 0)]));
        assert!(!is_level(vec![row("b", 1, 891_000, 0, 0), row("b", 2, 889_000, 0, 0)]));
    }
}

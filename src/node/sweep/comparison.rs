//! Sets runs side by side: the mean and the spread over seeds, the winner, and what is within its noise.
//!
//! Rule: only the validation half of the test samples ranks runs, so the other half gives the winner an honest score.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use ffp2p_proto::Hash;

use super::{
    caveats,
    outcome::{Curve, Outcome},
    plan::{SetFacts, Settings, seed_groups, without_seed},
};
use crate::{
    data::Task,
    events::{ComparedGroup, ComparedRun, Comparison, RankMetric},
    model::{Findings, SplitScore, VALIDATION_PARTS, from_millionths, scale_of, unit_of},
    spec::Spec,
};

/// The standard deviation between seeds that is assumed until they show their own, as a share of a run's distance from a
/// perfect score. On MNIST it is 3 to 5 %, and in short runs on the generated digits 5 to 8 %.
const USUAL_SPREAD: f64 = 0.06;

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
    task: Task,
    /// The metric of its sweep, or the usual one of its data.
    metric: RankMetric,
    /// The size of the numbers that it predicts.
    scale: f64,
    /// The numbers of its validation and test samples.
    samples: [u32; 2],
    answers: Hash,
    pub(crate) settings: Settings,
    pub(crate) state: RowState,
    pub(crate) machines: Vec<String>,
    pub(crate) curve: Curve,
    /// The warnings of its preparation.
    pub(crate) warnings: Vec<String>,
}

impl Row {
    pub(crate) fn new(run: Hash, spec: &Spec, set: &SetFacts, metric: RankMetric) -> Self {
        Self {
            run,
            task: spec.task(),
            metric,
            scale: scale_of(spec),
            samples: set.parts().halves(),
            answers: set.answers(),
            settings: Settings::new(),
            state: RowState::Waiting,
            machines: Vec::new(),
            curve: Curve::default(),
            warnings: Vec::new(),
        }
    }

    fn outcome(&self) -> Option<&Outcome> {
        let RowState::Ended(outcome) = &self.state else { return None };
        Some(outcome)
    }

    pub(crate) fn model(&self) -> Option<&String> {
        let Outcome::Done { model, .. } = self.outcome()? else { return None };
        Some(model)
    }

    fn score(&self, metric: RankMetric) -> Option<&SplitScore> {
        self.outcome()?.score(metric)
    }

    /// Whether it has a model, but no score by this metric, because an earlier version has scored it.
    pub(crate) fn lacks(&self, metric: RankMetric) -> bool {
        self.model().is_some() && self.score(metric).is_none()
    }

    fn compared(&self, metric: RankMetric) -> ComparedRun {
        let (state, percent, reason) = match &self.state {
            RowState::Waiting => ("waiting", 0, None),
            RowState::Training(permille) => ("training", (permille / 10).min(99), None),
            RowState::Disputed => ("disputed", 99, None),
            RowState::Ended(Outcome::Done { .. }) => ("done", 100, None),
            RowState::Ended(Outcome::Diverged { reason }) => ("diverged", 100, Some(reason)),
        };
        let value = |metric, score| in_own_terms(from_millionths(score), metric, self.scale);
        let test = |metric| Some(value(metric, self.score(metric)?.test));
        let all = RankMetric::all_of(self.task).iter();
        let findings = self.outcome().and_then(Outcome::findings);
        ComparedRun {
            run: self.run.to_string(),
            settings: self.settings.clone(),
            state: state.to_owned(),
            percent,
            machines: self.machines.clone(),
            model: self.model().cloned(),
            validation: self.score(metric).map(|score| value(metric, score.validation)),
            test: test(metric),
            test_scores: all.filter_map(|metric| Some((*metric, test(*metric)?))).collect(),
            warnings: [&self.warnings[..], findings.map_or(&[][..], Findings::warnings)].concat(),
            notes: findings.map_or(&[][..], Findings::notes).to_vec(),
            reason: reason.cloned(),
            curve: self.curve.points().map(|(at, value)| (at, from_millionths(value))).collect(),
        }
    }
}

/// The value of a metric for a score in its unit. Adding 0 turns -0 into 0.
fn in_own_terms(score: f64, metric: RankMetric, scale: f64) -> f64 {
    score * unit_of(metric, scale) + 0.0
}

/// The metric that ranks these rows: the typed one, or else the first that one of them has chosen and all of them have.
///
/// # Errors
/// In words, if the typed one does not fit the rows.
pub(crate) fn choose_metric(rows: &[Row], typed: Option<RankMetric>) -> Result<RankMetric, String> {
    let is_known = |metric| !rows.iter().any(|row| row.lacks(metric));
    let Some(typed) = typed else {
        let chosen = rows.iter().map(|row| row.metric).find(|it| !it.is_main() && is_known(*it));
        return Ok(chosen.unwrap_or(RankMetric::main_of(rows[0].task)));
    };
    typed.check_for(rows[0].task)?;
    if !is_known(typed) {
        return Err(format!(
            "--metric {typed}: an earlier version has made this sweep, and kept no such score; repeat its command, which scores its models again"
        ));
    }
    // A score that is undefined is kept as 0.
    let scores = Vec::from_iter(rows.iter().filter_map(|row| row.score(typed)));
    if typed == RankMetric::Auc && !scores.is_empty() && scores.iter().all(|it| it.validation == 0)
    {
        return Err(
            "--metric auc: the validation samples are all of one class; choose log-loss".to_owned()
        );
    }
    Ok(typed)
}

/// Runs that differ only in their seed, the best first. Their scores have the unit of the comparison's first run.
struct Group<'a>(Vec<(&'a Row, Option<SplitScore>)>);

impl Group<'_> {
    fn rows(&self) -> impl Iterator<Item = &Row> {
        self.0.iter().map(|(row, _)| *row)
    }

    fn scores(&self) -> impl Iterator<Item = &SplitScore> {
        self.0.iter().filter_map(|(_, score)| score.as_ref())
    }

    fn values(&self, of: impl Fn(&SplitScore) -> i64) -> Vec<f64> {
        self.scores().map(|score| from_millionths(of(score))).collect()
    }

    /// Its rank as the members of a sweep see it: whether no seed has diverged, and the mean in whole millionths.
    fn merit(&self) -> Option<(bool, i128)> {
        let has_diverged = |row: &Row| matches!(row.outcome(), Some(Outcome::Diverged { .. }));
        let sum: i128 = self.scores().map(|score| i128::from(score.validation)).sum();
        Some((!self.rows().any(has_diverged), sum.checked_div(self.scores().count() as i128)?))
    }

    /// Its models, each with its score. One model has two scores if it can answer in two ways.
    fn results(&self) -> BTreeSet<(&String, i64)> {
        let results = self.0.iter();
        results
            .filter_map(|(row, score)| Some((row.model()?, score.as_ref()?.validation)))
            .collect()
    }

    /// The variance of its mean over seeds. The usual spread counts as one more seed, because one or two show little.
    fn seed_variance(&self, metric: RankMetric) -> f64 {
        let values = self.values(|score| score.validation);
        let Some(mean) = mean(&values) else { return 0.0 };
        let perfect = if metric.is_lower_better() { 0.0 } else { 1.0 };
        let count = values.len() as f64;
        let squares = variance(&values).unwrap_or(0.0) * (count - 1.0);
        ((USUAL_SPREAD * (perfect - mean)).powi(2) + squares) / count / count
    }

    /// Whether chance explains its distance from the leader, which was picked from among `rivals` other groups.
    fn is_level_with(&self, leader: &Self, rivals: usize, metric: RankMetric) -> bool {
        let gap = |of: &dyn Fn(&SplitScore) -> i64| {
            Some(mean(&leader.values(of))? - mean(&self.values(of))?)
        };
        let Some(distance) = gap(&|score| score.validation) else { return false };

        // The jackknife, over the parts of the validation samples.
        let parts = (0..VALIDATION_PARTS).filter_map(|part| gap(&|score| score.without_part[part]));
        let count = VALIDATION_PARTS as f64;
        let by_samples =
            variance(&Vec::from_iter(parts)).unwrap_or(0.0) * (count - 1.0).powi(2) / count;
        let by_seeds = self.seed_variance(metric) + leader.seed_variance(metric);
        distance.abs() <= standard_errors(rivals) * (by_samples + by_seeds).sqrt()
    }
}

/// The lead that the luckiest of equal groups rarely exceeds. This is Bonferroni's bound for 95 %, within 0.06.
fn standard_errors(rivals: usize) -> f64 {
    (4.0 + 1.75 * (rivals.max(1) as f64).ln()).sqrt()
}

fn mean(values: &[f64]) -> Option<f64> {
    (!values.is_empty()).then(|| values.iter().sum::<f64>() / values.len() as f64)
}

fn variance(values: &[f64]) -> Option<f64> {
    let mean = mean(values).filter(|_| values.len() > 1)?;
    Some(values.iter().map(|value| (value - mean).powi(2)).sum::<f64>() / (values.len() - 1) as f64)
}

/// The groups of these rows, the best first.
fn ranked(rows: &[Row], metric: RankMetric) -> Vec<Group<'_>> {
    let mut by_first = BTreeMap::<u16, Vec<_>>::new();
    for (row, first) in rows.iter().zip(seed_groups(rows.iter().map(|row| &row.settings))) {
        let score = row.score(metric).map(|it| it.rescaled(metric, row.scale, rows[0].scale));
        by_first.entry(first).or_default().push((row, score));
    }
    let mut groups = Vec::from_iter(by_first.into_values().map(Group));
    for Group(runs) in &mut groups {
        runs.sort_by_key(|(_, score)| Reverse(score.as_ref().map(|score| score.validation)));
    }
    groups.sort_by_cached_key(|group| Reverse(group.merit()));
    groups
}

/// Compares runs of one task by a metric of that task. There must be at least one.
pub(crate) fn compare(rows: &[Row], metric: RankMetric) -> Comparison {
    let groups = ranked(rows, metric);
    let rivals = groups.iter().skip(1).filter(|group| group.merit().is_some()).count();
    let value = |score| in_own_terms(score, metric, rows[0].scale);

    let mut firsts = BTreeMap::new();
    let mut compared = Vec::new();
    for (rank, group) in groups.iter().enumerate() {
        let validation = group.values(|score| score.validation);
        let best = group.0[0].0;
        let first = *firsts.entry(group.results()).or_insert(best.run);
        let is_copy = first != best.run && !validation.is_empty();
        compared.push(ComparedGroup {
            settings: without_seed(&best.settings),
            runs: group.rows().map(|row| row.run.to_string()).collect(),
            scored: validation.len(),
            validation: mean(&validation).map(value),
            spread: variance(&validation).map(|variance| value(variance.sqrt()).abs()),
            test: mean(&group.values(|score| score.test)).map(value),
            within_noise: rank > 0 && group.is_level_with(&groups[0], rivals, metric),
            same_model_as: is_copy.then(|| first.to_string()),
        });
    }

    let leader = groups[0].0[0].0;
    let [validation_samples, test_samples] = leader.samples;
    let varied = BTreeSet::from_iter(rows.iter().flat_map(|row| row.settings.keys().cloned()));
    let found = Comparison {
        sweep: None,
        name: None,
        complete: rows.iter().all(|row| matches!(row.state, RowState::Ended(_))),
        metric,
        curve_metric: Some(RankMetric::main_of(leader.task)),
        varied: varied.into_iter().collect(),
        validation_samples,
        test_samples,
        same_samples: rows.iter().all(|row| row.answers == leader.answers),
        best: leader.score(metric).map(|_| leader.run.to_string()),
        groups: compared,
        runs: rows.iter().map(|row| row.compared(metric)).collect(),
        warnings: Vec::new(),
        notes: Vec::new(),
    };
    Comparison { warnings: caveats::warnings(&found), notes: caveats::notes(&found), ..found }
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
        let outcome = Outcome::Done { model: run.to_string(), score, findings: None };
        Row { run, state: RowState::Ended(outcome), settings: settings.into(), ..BLANK.clone() }
    }

    static BLANK: std::sync::LazyLock<Row> = std::sync::LazyLock::new(|| {
        let data = Data::open("digits:200+40").unwrap();
        let spec = Spec::builder().build(&data).unwrap();
        Row::new(spec.run_id(), &spec, &SetFacts::of(&data), RankMetric::Accuracy)
    });

    fn compared(rows: Vec<Row>) -> Comparison {
        compare(&rows, RankMetric::Accuracy)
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
        assert!(is_level(vec![row("b", 1, 890_000, 0, 0)]));
        assert!(!is_level(vec![row("b", 1, 870_000, 0, 1000)]));
        assert!(is_level(vec![row("b", 1, 870_000, 0, 5000)]));
        assert!(is_level(vec![row("b", 1, 890_000, 0, 0), row("b", 2, 850_000, 0, 0)]));
        assert!(!is_level(vec![row("b", 1, 871_000, 0, 0), row("b", 2, 869_000, 0, 0)]));
    }

    #[test]
    fn equal_settings_are_level_however_many_there_are() {
        // About normal, with a standard deviation of 1.
        let noise = |key: String| {
            let sum: f64 = Hash::of(key.as_bytes()).0[..12].iter().map(|it| f64::from(*it)).sum();
            sum / 255.0 - 6.0
        };
        for (count, seeds) in [(4, 1), (24, 1), (64, 1), (24, 3)] {
            let (mut behind, mut all) = (0, 0);
            for trial in 0..20 {
                let runs = (0..count).flat_map(|lr| (0..seeds).map(move |seed| (lr, seed)));
                let rows = runs.map(|(lr, seed)| {
                    let score = 800_000.0 + 12_000.0 * noise(format!("{trial} {lr} {seed}"));
                    row(&lr.to_string(), seed, score as i64, 0, 0)
                });
                let found = compared(rows.chain([row("poor", 1, 600_000, 0, 0)]).collect());
                assert!(!found.groups[count].within_noise);
                behind += found.groups[1..count].iter().filter(|it| !it.within_noise).count();
                all += count - 1;
            }
            assert!(20 * behind <= all, "{behind} of {all} with {count} rows");
        }
    }

    #[test]
    fn an_error_ranks_upwards_in_the_unit_of_each_run() {
        let with_error = |lr: &str, scale: f64, error: i64| {
            let mut row = Row { task: Task::Regression, scale, ..row(lr, 1, 0, 0, 0) };
            let score = SplitScore { validation: -error, test: -error, without_part: [-error; _] };
            if let RowState::Ended(Outcome::Done { findings, .. }) = &mut row.state {
                *findings = Some(Findings::new([(RankMetric::Mae, score)].into(), [], []));
            }
            row
        };
        let rows = [with_error("a", 10.0, 300_000), with_error("b", 4.0, 500_000)];
        let found = compare(&rows, RankMetric::Mae);
        assert_eq!(found.best.as_ref(), Some(&found.runs[1].run));
        assert_eq!((found.groups[0].test, found.runs[0].test), (Some(2.0), Some(3.0)));
        assert!(choose_metric(&rows, Some(RankMetric::Rmse)).is_err());
        assert!(choose_metric(&rows, Some(RankMetric::Accuracy)).is_err());
    }

    #[test]
    fn warnings_name_their_runs_and_equal_models_are_named() {
        let warned = |row: Row, texts: &[&str]| Row {
            warnings: texts.iter().map(|text| (*text).to_owned()).collect(),
            ..row
        };
        let original = row("b", 1, 500_000, 0, 0);
        let copy = Row { state: original.state.clone(), ..row("c", 1, 0, 0, 0) };
        let found = compared(vec![
            warned(original, &["few rows"]),
            warned(copy, &["few rows"]),
            warned(row("a", 1, 990_000, 0, 0), &["leak", "few rows"]),
            warned(row("a", 2, 990_000, 0, 0), &["leak", "few rows"]),
        ]);
        assert_eq!(found.warnings, ["with lr=a, as in the best run: leak", "few rows"]);
        assert_eq!(found.notes[0], "lr=c gives the same model as lr=b, so --lr made no difference");
        assert_eq!(found.groups[2].same_model_as.as_ref(), Some(&found.runs[0].run));
    }
}

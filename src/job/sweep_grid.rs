//! Fits the combinations of a sweep to what `train` accepts.
//!
//! Rule: a value that suits only some runs is no error. One that suits no run is refused, as `train` refuses it.

use std::collections::{BTreeMap, BTreeSet};

use super::options::Job;
use crate::{
    data::counted,
    events::settings_in_words,
    ff,
    node::{JoinError, sweep::Settings},
    spec::{Problem, SpecError},
    train::config::SpecArgsError,
};

/// Every run has these. Without one, a run would get another value, which nobody has asked for.
const ESSENTIAL: [&str; 6] = ["layers", "objective", "optimizer", "task", "recipe", "batch_size"];

/// What becomes of a combination that `train` refuses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Remedy {
    /// The setting does not apply to this run.
    Drop,
    /// The batch is larger than the training set, and becomes all of it.
    WholeSet(u32),
    /// The values exclude each other.
    Skip,
}

/// Whether the problem may be that the other settings, or the data, leave a setting nothing to act on.
#[expect(clippy::wildcard_enum_match_arm, reason = "any other problem is the user's to mend")]
fn may_not_apply(problem: &Problem) -> bool {
    use ff::SpecError::{Alone, BranchesOfLabels, Temperature, Unused};
    match problem {
        Problem::Network(error) => {
            matches!(error, Alone(..) | Unused(_) | Temperature | BranchesOfLabels)
        }
        Problem::AdjustLogits
        | Problem::BranchPlacement
        | Problem::Crop
        | Problem::EpochStepsUnused
        | Problem::ForClasses { .. }
        | Problem::LagUnused
        | Problem::NeedsTune
        | Problem::NoGoodness
        | Problem::Pixels
        | Problem::ProbeInit
        | Problem::Resolution
        | Problem::Rows
        | Problem::TunedVariant => true,
        _ => false,
    }
}

struct Combination {
    job: Job,
    varied: Settings,
}

impl Combination {
    /// Changes the combination so that `error` is gone, if it can.
    fn mend(&mut self, error: &SpecError, flag: &str) -> Option<Remedy> {
        let settings = &mut self.job.config.settings;
        if let Problem::BatchSize { samples } = error.problem
            && settings.batch_size > Some(samples as usize)
        {
            settings.batch_size = Some(samples as usize);
            if let Some(value) = self.varied.get_mut(flag) {
                *value = samples.to_string();
            }
            return Some(Remedy::WholeSet(samples));
        }

        let is_optional = may_not_apply(&error.problem) && !ESSENTIAL.contains(&error.setting);
        if is_optional && settings.remove(error.setting) {
            self.varied.remove(flag);
            return Some(Remedy::Drop);
        }
        self.varied.contains_key(flag).then_some(Remedy::Skip)
    }
}

/// What was changed so far.
#[derive(Default)]
struct Changes {
    /// The flags and values that some run must have, each with the refusal if none does.
    owed: Vec<((String, String), String)>,
    /// For each flag and remedy, the first case in words, and the number of cases.
    cases: BTreeMap<(String, Remedy), (String, usize)>,
}

impl Changes {
    fn mend(&mut self, run: &mut Combination, error: SpecError) -> Result<Remedy, JoinError> {
        let flag = error.setting.replace('_', "-");
        let given = run.job.config.by_flag().remove_entry(&flag);
        let named = settings_in_words(&run.varied);
        let remedy = run.mend(&error, &flag);
        let error = SpecArgsError::Spec(error);
        if named.is_empty() && remedy.is_none() {
            return Err(error.into());
        }
        let refusal = format!("with {named}: {error}");
        let Some(remedy) = remedy else { return Err(JoinError::Input(refusal)) };

        let (owed, case) = match remedy {
            Remedy::Drop => (Vec::from_iter(given), settings_in_words(&run.varied)),
            Remedy::WholeSet(_) if run.varied.contains_key(&flag) => (Vec::new(), named),
            Remedy::WholeSet(_) => (Vec::from_iter(given), named),
            Remedy::Skip => (Vec::from_iter(run.varied.clone()), format!("{named}: {error}")),
        };
        self.owed.extend(owed.into_iter().map(|value| (value, refusal.clone())));
        self.cases.entry((flag, remedy)).or_insert((case, 0)).1 += 1;
        Ok(remedy)
    }

    fn notes(self) -> Vec<String> {
        let notes = self.cases.into_iter().map(|((flag, remedy), (case, count))| {
            let combinations = counted(count, "combination");
            match remedy {
                Remedy::Drop => {
                    format!("--{flag} is left out where it does not apply, as with {case}")
                }
                Remedy::WholeSet(samples) => format!(
                    "with {case}, a batch is larger than the training set, so it has all {samples} samples"
                ),
                Remedy::Skip => format!("the sweep leaves out {combinations}, such as {case}"),
            }
        });
        notes.collect()
    }
}

/// Calls `attempt` for each combination, until it accepts a form of it. Returns notes on what had to change.
pub(crate) fn fit_grid(
    jobs: Vec<(Job, Settings)>,
    attempt: &mut dyn FnMut(&Job, &Settings) -> Result<(), JoinError>,
) -> Result<Vec<String>, JoinError> {
    let mut changes = Changes::default();
    let mut accepted = Vec::new();
    for (job, varied) in jobs {
        let mut run = Combination { job, varied };
        // Each remedy removes a setting or lowers the batch size, so this ends.
        loop {
            let error = match attempt(&run.job, &run.varied) {
                Ok(()) => {
                    accepted.push(run.job.config.by_flag());
                    break;
                }
                Err(JoinError::Spec(SpecArgsError::Spec(error))) => error,
                Err(error) => return Err(error),
            };
            if changes.mend(&mut run, error)? == Remedy::Skip
                || accepted.contains(&run.job.config.by_flag())
            {
                break;
            }
        }
    }

    let used = BTreeSet::from_iter(accepted.into_iter().flatten());
    if let Some((_, refusal)) = changes.owed.iter().find(|(value, _)| !used.contains(value)) {
        return Err(JoinError::Input(refusal.clone()));
    }
    Ok(changes.notes())
}

#[cfg(test)]
#[cfg(feature = "cli")]
mod tests {
    use super::*;
    use crate::{
        data::Data,
        job::Sweep,
        train::config::vary::{parse_flags, read_sweep},
    };

    /// The runs of a grid on 200 digits.
    fn runs(fixed: &str, vary: &str) -> Result<Vec<String>, String> {
        let words = |text: &str| Vec::from_iter(text.split_whitespace().map(str::to_owned));
        let (_, axes) = read_sweep(Default::default(), &words(vary)).unwrap();
        let sweep = Sweep { axes, ..Sweep::new(Job::from(parse_flags(&words(fixed)).unwrap())) };
        let data = Data::open("digits:200+40").unwrap();
        let mut runs = Vec::new();
        let fitted = fit_grid(sweep.jobs().unwrap(), &mut |job, settings| {
            job.config.settings.build(&data).map_err(SpecArgsError::Spec)?;
            runs.push(settings_in_words(settings));
            Ok(())
        });
        fitted.map(|_| runs).map_err(|error| error.to_string())
    }

    #[test]
    fn a_setting_is_dropped_from_the_runs_to_which_it_does_not_apply() {
        for (fixed, vary, expected) in [
            (
                "",
                "loss=hinton,symba threshold=1,2",
                "loss=hinton threshold=1; loss=hinton threshold=2; loss=symba",
            ),
            ("--threshold=2", "loss=symba,hinton", "loss=symba; loss=hinton"),
            (
                "",
                "negative-data=hybrids,wrong-labels negatives=random,fixed",
                "negative-data=hybrids; negative-data=wrong-labels negatives=random; negative-data=wrong-labels negatives=fixed",
            ),
            (
                "--negatives=adaptive --negative-temperature=2 --extra-lag=1 --loss=symba",
                "objective=softmax,goodness",
                "objective=softmax; objective=goodness",
            ),
            ("", "batch-size=16,256,512", "batch-size=16; batch-size=200"),
            ("--batch-size=100", "limit=50,150", "limit=50; limit=150"),
            (
                "",
                "layers=784,9;784,8 shards=1,2",
                "layers=784,9 shards=1; layers=784,8 shards=1; layers=784,8 shards=2",
            ),
        ] {
            assert_eq!(runs(fixed, vary).unwrap().join("; "), expected);
        }
    }

    #[test]
    fn a_value_that_suits_no_run_is_refused() {
        for (fixed, vary, blamed) in [
            ("--loss=symba", "threshold=1,2", "--threshold 1"),
            ("", "loss=hinton,symba threshold=0,1", "--threshold 0"),
            ("--goodness-scale=2", "lr=0.1,0.2", "--goodness-scale 2"),
            ("--batch-size=500", "lr=0.1,0.2", "--batch-size 500"),
            ("", "batch-size=0,10", "--batch-size 0"),
            ("", "epochs=1,0", "--epochs 0"),
        ] {
            let refusal = runs(fixed, vary).unwrap_err();
            assert!(refusal.contains(blamed), "{refusal}");
        }
    }
}

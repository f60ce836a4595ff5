//! A comparison of runs as a table in text, and as CSV.

use super::layout::Table;
use crate::{
    data::{Spreadsheet, counted, listed_names},
    events::{ComparedGroup, ComparedRun, Comparison, RankMetric},
    spec::name_of,
    text::thousands,
};

const LEVEL_MARK: &str = "~";

/// The table of the groups, the runs that have no score or with `all_runs` every run, and the verdict.
pub(crate) fn table(comparison: &Comparison, all_runs: bool) -> String {
    let Comparison { varied, groups, runs, metric, .. } = comparison;
    let flags = Vec::from_iter(varied.iter().filter(|flag| *flag != "seed"));
    let score = |value: Option<f64>| value.map_or("-".to_owned(), |it| metric.in_words(it));
    let figures = ["runs", "validation", "spread", "test", "best run", "", ""];

    let mut table = Table::new(flags.iter().map(|flag| flag.as_str()).chain(figures), "runs");
    for group @ ComparedGroup { settings, scored, .. } in groups {
        let mut row = Vec::from_iter(
            flags.iter().map(|flag| settings.get(*flag).map_or("-", String::as_str).to_owned()),
        );
        let all = group.runs.len();
        row.push(if *scored == all { all.to_string() } else { format!("{scored} of {all}") });
        row.extend([group.validation, group.spread, group.test].map(score));
        row.push(
            group
                .runs
                .first()
                .filter(|_| *scored > 0)
                .map_or("-".to_owned(), |id| id.chars().take(8).collect()),
        );
        row.push(if group.within_noise { LEVEL_MARK } else { "" }.to_owned());
        let original = group.same_model_as.as_ref();
        row.push(original.map(|id| format!("same model as {id:.8}")).unwrap_or_default());
        table.push(row);
    }

    let mut lines = vec![comparison.progress_in_words()];
    lines.extend(table.plain_lines());
    let listed =
        runs.iter().filter(|run| all_runs || (run.validation.is_none() && run.state != "waiting"));
    for run in listed {
        lines.push(run_line(run, Some(*metric)));
        if all_runs {
            lines.extend(labelled(&run.warnings, &run.notes).map(|text| format!("  {text}")));
        }
    }
    lines.extend(verdict(comparison));
    lines.join("\n")
}

/// The lines that follow the table. A sweep gives them as notes instead.
pub(crate) fn caveats(comparison: &Comparison) -> impl Iterator<Item = String> {
    labelled(&comparison.warnings, &comparison.notes)
}

fn labelled(warnings: &[String], notes: &[String]) -> impl Iterator<Item = String> {
    let warnings = warnings.iter().map(|text| format!("warning: {text}"));
    warnings.chain(notes.iter().map(|text| format!("note: {text}")))
}

/// A run's state or scores, and its machines. Without a `metric`, the scores are plain numbers.
pub(super) fn run_line(run: &ComparedRun, metric: Option<RankMetric>) -> String {
    let in_words = |score| metric.map_or_else(|| format!("{score:.4}"), |it| it.in_words(score));
    let mut state = match (&run.reason, run.validation.zip(run.test)) {
        (Some(reason), _) => return format!("{}: {reason}", run.label()),
        (None, Some((validation, test))) => {
            format!("validation {}, test {}", in_words(validation), in_words(test))
        }
        _ if (1..100).contains(&run.percent) => format!("{}, {} %", run.state, run.percent),
        _ => run.state.clone(),
    };
    if !run.machines.is_empty() {
        state += &format!(", on {}", listed_names(&run.machines));
    }
    format!("{}: {state}", run.label())
}

fn verdict(comparison: &Comparison) -> Vec<String> {
    let Comparison { runs, groups, metric, best, .. } = comparison;
    let Some((best, test)) = runs
        .iter()
        .find(|run| Some(&run.run) == best.as_ref())
        .and_then(|run| Some((run, run.test?)))
    else {
        return Vec::new();
    };

    let mut score = format!("{} {}", metric.title(), metric.in_words(test));
    if let Some(main) = comparison.curve_metric.filter(|main| main != metric)
        && let Some(value) = best.test_scores.get(&main)
    {
        score += &format!(" ({} {})", main.title(), main.in_words(*value));
    }
    let mut lines = vec![format!(
        "the best{} is {}: {score} on {} test samples; {} others chose it",
        if comparison.complete { "" } else { " so far" },
        best.label(),
        thousands(comparison.test_samples.into()),
        thousands(comparison.validation_samples.into()),
    )];
    let level = groups.iter().filter(|group| group.within_noise).count();
    if level > 0 {
        lines.push(format!(
            "its lead over {} ({LEVEL_MARK}) is less than the noise of samples and seeds",
            counted(level, "row")
        ));
    }
    lines
}

/// A row for each run, the best first. The means, the spread and the marks are those of its group of seeds.
pub(crate) fn as_csv(comparison: &Comparison) -> String {
    let number = |value: Option<f64>| value.map(|value| value.to_string()).unwrap_or_default();
    // Peers choose these texts, and none may run as a formula.
    let text = |text: &str| Spreadsheet::text(text).into_owned();
    let columns = "state metric validation test mean_validation spread mean_test within_noise model machines reason same_model_as warnings";
    let mut header = vec!["run".to_owned()];
    header.extend(comparison.varied.iter().map(|flag| text(flag)));
    header.extend(columns.split(' ').map(str::to_owned));

    // Without a byte order mark, because it goes to standard output.
    let mut table = Spreadsheet::continued(b',');
    table.row(header);
    for group in &comparison.groups {
        for id in &group.runs {
            let Some(run) = comparison.runs.iter().find(|run| run.run == *id) else { continue };
            let value = |flag| text(run.settings.get(flag).map_or("", String::as_str));
            let mut row = vec![id.clone()];
            row.extend(comparison.varied.iter().map(value));
            row.extend([run.state.clone(), name_of(&comparison.metric)]);
            row.extend(
                [run.validation, run.test, group.validation, group.spread, group.test].map(number),
            );
            row.extend([group.within_noise.to_string(), run.model.clone().unwrap_or_default()]);
            row.extend([&run.machines.join(" "), run.reason.as_deref().unwrap_or("")].map(text));
            row.push(group.same_model_as.clone().unwrap_or_default());
            row.push(text(&run.warnings.join("; ")));
            table.row(row);
        }
    }
    String::from_utf8_lossy_owned(table.finish())
}

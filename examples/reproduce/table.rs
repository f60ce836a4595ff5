//! The page: accuracies next to the paper's and comparable published figures.

use std::collections::BTreeSet;
use std::fmt::Write;

use super::{
    Experiment,
    results::{Line, Results},
};

/// The text before this line is written by hand.
const MARKER: &str = "<!-- examples/reproduce writes the rest of this page. -->\n";

/// The `earlier` page with new tables.
pub(crate) fn page(earlier: &str, runs: &[Experiment], results: &Results) -> String {
    let mut page = earlier.split(MARKER).next().unwrap_or_default().to_owned() + MARKER;
    let groups: BTreeSet<&str> = runs.iter().map(|run| run.group.as_str()).collect();
    for group in groups.into_iter().rev() {
        let head = "| run | softmax | other classifier | the paper | comparable published |";
        // Writing to a string cannot fail.
        let _ = writeln!(page, "\n### {group}\n\n{head}\n|---|---|---|---|---|");
        let mut specs = String::new();
        for run in runs.iter().filter(|run| run.group == group) {
            let Some(row) = row(run, results) else { continue };
            page.push_str(&row);
            let flags = run.spec.to_flags().join(" ");
            let split = run
                .federation
                .map(|federation| format!(" {}", federation.words()))
                .unwrap_or_default();
            let _ = writeln!(specs, "- {}: `{flags}`{split}", run.name);
        }
        let _ = write!(page, "\nFlags:\n\n{specs}");
    }
    page
}

fn row(run: &Experiment, results: &Results) -> Option<String> {
    let flags = run.flags();
    let find = |seed| results.find(&run.group, &run.name, seed, &flags);
    let lines: Vec<&Line> = (1..=run.seeds).filter_map(find).collect();
    let paper = &run.paper;
    let best = &run.best;
    if lines.is_empty() {
        return None;
    }
    let mean = |value: fn(&Line) -> f64| {
        let each: Vec<String> = lines.iter().map(|line| format!("{:.2}", value(line))).collect();
        let mean = lines.iter().map(|line| value(line)).sum::<f64>() / lines.len() as f64;
        if each.len() == 1 { each.concat() } else { format!("{mean:.2} ({})", each.join(", ")) }
    };
    let softmax = mean(|line| line.softmax);
    let other = mean(|line| line.other);
    Some(format!("| {} | {softmax} | {other} | {paper} | {best} |\n", run.name))
}

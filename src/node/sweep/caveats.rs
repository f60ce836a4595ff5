//! What a reader must know besides the table of a comparison, in sentences.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    data::counted,
    events::{ComparedRun, Comparison, settings_in_words},
};

/// The most sentences of one kind. Each run still has all of its own.
const MAX_SENTENCES: usize = 6;

/// The most runs that a sentence names.
const MAX_NAMED: usize = 3;

/// The warnings of all runs, each once. Those of the best run come first.
pub(super) fn warnings(comparison: &Comparison) -> Vec<String> {
    let by_id = BTreeMap::from_iter(comparison.runs.iter().map(|run| (&run.run, run)));
    let ranked = comparison.groups.iter().flat_map(|group| &group.runs).map(|id| by_id[id]);
    let mut texts = Vec::new();
    let mut runs_with = BTreeMap::<&String, Vec<&ComparedRun>>::new();
    for run in ranked {
        for text in &run.warnings {
            if !runs_with.contains_key(text) {
                texts.push(text);
            }
            runs_with.entry(text).or_default().push(run);
        }
    }

    let mut sentences = Vec::new();
    for text in texts.iter().take(MAX_SENTENCES) {
        let runs = &runs_with[text];
        if runs.len() == comparison.runs.len() {
            sentences.push((*text).clone());
            continue;
        }
        let has_best = comparison.best.as_ref() == Some(&runs[0].run);
        let best = if has_best { ", as in the best run" } else { "" };
        sentences.push(format!("with {}{best}: {text}", describe(runs, &comparison.runs)));
    }
    if texts.len() > MAX_SENTENCES {
        let more = counted(texts.len() - MAX_SENTENCES, "more warning");
        sentences.push(format!("{more}; `ffp2p compare -v` lists those of each run"));
    }
    if !comparison.same_samples {
        let text = "these runs have different test samples, so their scores compare only roughly";
        sentences.push(text.to_owned());
    }
    sentences
}

/// Names some runs by the values that only they have, or else one by one.
fn describe(some: &[&ComparedRun], all: &[ComparedRun]) -> String {
    let mut common = some[0].settings.clone();
    common.retain(|flag, value| some.iter().all(|run| run.settings.get(flag) == Some(value)));
    let has_common =
        |run: &&ComparedRun| common.iter().all(|(flag, it)| run.settings.get(flag) == Some(it));
    if all.iter().filter(has_common).count() == some.len() {
        return settings_in_words(&common);
    }

    let named = Vec::from_iter(some.iter().take(MAX_NAMED).map(|run| run.label())).join(", ");
    match some.len().saturating_sub(MAX_NAMED) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

/// The notes of the best run, the rows that are the same model, and what is not known of the noise.
pub(super) fn notes(comparison: &Comparison) -> Vec<String> {
    let Comparison { runs, groups, best, .. } = comparison;
    let best = runs.iter().find(|run| Some(&run.run) == best.as_ref());
    let of_best = best.into_iter().flat_map(|run| &run.notes);
    let mut sentences = Vec::from_iter(of_best.map(|text| format!("the best run: {text}")));

    let copies = Vec::from_iter(groups.iter().filter_map(|group| {
        let original = group.same_model_as.as_ref()?;
        Some((group, groups.iter().find(|other| other.runs.contains(original))?))
    }));
    for (copy, original) in copies.iter().take(MAX_SENTENCES) {
        let flags = BTreeSet::from_iter(copy.settings.keys().chain(original.settings.keys()));
        let differing =
            flags.into_iter().filter(|it| copy.settings.get(*it) != original.settings.get(*it));
        sentences.push(format!(
            "{} gives the same model as {}, so {} made no difference",
            settings_in_words(&copy.settings),
            settings_in_words(&original.settings),
            Vec::from_iter(differing.map(|flag| format!("--{flag}"))).join(" and "),
        ));
    }
    if copies.len() > MAX_SENTENCES {
        let more = copies.len() - MAX_SENTENCES;
        sentences.push(format!("{more} more rows have the same model as one above them"));
    }

    let scored = groups.iter().filter(|group| group.scored > 0);
    if scored.clone().count() > 1 && scored.clone().any(|group| group.runs.len() == 1) {
        let text = "a single seed leaves the noise of seeds unknown, so a usual one is assumed; --vary seed=1..3 measures it";
        sentences.push(text.to_owned());
    }
    sentences
}

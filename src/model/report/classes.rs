//! What an accuracy alone would hide: missed and untested classes, and how easy the test was.

use crate::{
    data::listed_names,
    events::{Event, Note, Topic},
    model::results::Results,
    spec::Spec,
    text::{shown, thousands},
};

/// Classes that a sentence names.
const MAX_NAMED: usize = 5;

/// The largest class is mentioned if it exceeds an equal share by this factor, or comes this near the accuracy.
const UNEQUAL: f64 = 1.2;
const NEAR: f64 = 0.1;

/// A terminal names the balanced accuracy if the plain one exceeds it by this much.
const FLATTERING: f64 = 0.03;

/// With fewer test samples, the score of a class is mostly chance, and a terminal leaves it out.
const MIN_TELLING: u64 = 5;

/// A missed class is rare if the largest has this many times its samples.
const RARE: u64 = 2;

/// Fewer test samples cannot show that a model has learnt nothing.
const MIN_FOR_CHANCE: f64 = 100.0;

/// How a model did on the test samples of one class.
struct ClassResult<'a> {
    name: &'a str,
    found: u64,
    size: u64,
}

impl ClassResult<'_> {
    fn recall(&self) -> f64 {
        self.found as f64 / self.size as f64
    }

    fn in_words(&self) -> String {
        format!(
            "{} ({} of {} found)",
            shown(self.name),
            thousands(self.found),
            thousands(self.size)
        )
    }
}

/// Test samples and right answers, by label.
pub(crate) struct ClassCounts {
    tested: Vec<u32>,
    correct: Vec<u32>,
}

impl ClassCounts {
    fn of_matrix(confusion: &[Vec<u32>]) -> Self {
        Self {
            tested: confusion
                .iter()
                .map(|row| row.iter().copied().fold(0, u32::saturating_add))
                .collect(),
            correct: confusion
                .iter()
                .enumerate()
                .map(|(label, row)| row.get(label).copied().unwrap_or(0))
                .collect(),
        }
    }

    pub(crate) fn of_results(results: &Results, classes: usize) -> Self {
        Self {
            tested: (0..classes).map(|class| results.tested(class)).collect(),
            correct: (0..classes).map(|class| results.cell(class, class)).collect(),
        }
    }

    /// Whether enough samples show that the model tells the classes apart no better than a constant answer does.
    pub(crate) fn is_at_chance(&self) -> bool {
        let samples: f64 = self.tested.iter().copied().map(f64::from).sum();
        let tested = self.correct.iter().zip(&self.tested).filter(|(_, size)| **size > 0);
        let recalls =
            Vec::from_iter(tested.map(|(found, size)| f64::from(*found) / f64::from(*size)));
        let classes = recalls.len() as f64;
        // The recalls of any answer that ignores the samples add up to 1, give or take two standard errors.
        let margin = 2.0 * ((classes - 1.0) / samples).sqrt();
        samples >= MIN_FOR_CHANCE && classes > 1.0 && recalls.iter().sum::<f64>() <= 1.0 + margin
    }

    /// The epoch and the counts that an event reports.
    pub(crate) fn of_event(event: &Event) -> Option<(u64, Self)> {
        if let Event::Confusion { epoch, counts } = event {
            return Some((*epoch, Self::of_matrix(counts)));
        }
        let Event::Classes(summary) = event else { return None };
        Some((
            summary.epoch,
            Self { tested: summary.tested.clone(), correct: summary.correct.clone() },
        ))
    }
}

/// Sentences about the classes of a run.
pub(crate) fn class_notes(spec: &Spec, counts: &ClassCounts) -> Vec<Note> {
    let has_photos = spec.form.frame().is_some() && !spec.run_plan().is_private();
    let remedy = if has_photos { "--adjust-logits" } else { "--balance" };
    let names = spec.form.names(spec.network.classes);
    class_report(&names, counts, (!spec.is_balanced()).then_some(remedy))
}

/// Sentences about the classes. `remedy` is the flag that would favour rare ones.
fn class_report(names: &[String], counts: &ClassCounts, remedy: Option<&str>) -> Vec<Note> {
    let mut classes = Vec::new();
    let mut untested = Vec::new();
    for (name, (&found, &size)) in names.iter().zip(counts.correct.iter().zip(&counts.tested)) {
        if size == 0 {
            untested.push(name.clone());
        } else {
            classes.push(ClassResult { name, found: found.into(), size: size.into() });
        }
    }

    // Reversed, so that the first of equal classes is the largest.
    let Some(largest) = classes.iter().rev().max_by_key(|class| class.size) else {
        return Vec::new();
    };

    let correct: u64 = classes.iter().map(|class| class.found).sum();
    let total: u64 = classes.iter().map(|class| class.size).sum();
    let accuracy = correct as f64 / total as f64;
    let baseline = largest.size as f64 / total as f64;
    let mut notes = Vec::new();
    if baseline * classes.len() as f64 > UNEQUAL || accuracy < baseline + NEAR {
        let mean_recall =
            classes.iter().map(ClassResult::recall).sum::<f64>() / classes.len() as f64;
        let message = format!(
            "always answering {} would score {:.1} %; with all classes weighed equally, this model scores {:.1} % (balanced accuracy)",
            shown(largest.name),
            100.0 * baseline,
            100.0 * mean_recall
        );
        let flatters = accuracy < baseline + NEAR
            || (accuracy > mean_recall + FLATTERING && total >= MIN_TELLING * classes.len() as u64);
        let headline = format!(
            "balanced accuracy {:.1} %; a constant answer scores {:.1} %",
            100.0 * mean_recall,
            100.0 * baseline
        );
        notes.push(if flatters {
            Note::new(message).headline(Topic::Remark, headline)
        } else {
            Note::detail(message)
        });
    }

    let mut missed: Vec<_> = classes.iter().filter(|class| 2 * class.found < class.size).collect();
    // By recall, compared exactly.
    missed.sort_by(|a, b| (a.found * b.size).cmp(&(b.found * a.size)));
    if !missed.is_empty() {
        let named: Vec<_> = missed.iter().take(MAX_NAMED).map(|class| class.in_words()).collect();
        let more = missed.len().saturating_sub(MAX_NAMED);
        let more = if more > 0 { format!(" and {more} more") } else { String::new() };
        let helps = missed.iter().any(|class| RARE * class.size <= largest.size);
        let advice = match remedy {
            Some(flag) if helps => {
                format!("; {flag} finds more of them, and raises more false alarms")
            }
            _ => String::new(),
        };
        let message = format!("mostly missed: {}{more}{advice}", named.join(", "));
        let is_telling = missed.iter().any(|class| class.size >= MIN_TELLING);
        notes.push(if is_telling { Note::new(message) } else { Note::detail(message) });
    }

    if !untested.is_empty() {
        notes.push(format!(
            "never tested, so the accuracy says nothing about it: {} (add examples, or raise --test-share)",
            listed_names(&untested)).into());
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn class_report(names: &[String], confusion: &[Vec<u32>], remedy: Option<&str>) -> Vec<String> {
        super::class_report(names, &ClassCounts::of_matrix(confusion), remedy)
            .into_iter()
            .map(|note| note.message)
            .collect()
    }

    fn report(confusion: &[&[u32]], is_balanced: bool) -> Vec<String> {
        let confusion: Vec<_> = confusion.iter().map(|row| row.to_vec()).collect();
        class_report(
            &["well", "ill", "other"].map(str::to_owned)[..confusion.len()],
            &confusion,
            (!is_balanced).then_some("--balance"),
        )
    }

    #[test]
    fn a_high_accuracy_on_unequal_classes_is_explained() {
        let confusion: [&[u32]; 3] = [&[1200, 10, 0], &[60, 2, 0], &[0, 0, 0]];
        assert_eq!(
            report(&confusion, false),
            [
                "always answering well would score 95.1 %; with all classes weighed equally, this model scores 51.2 % (balanced accuracy)",
                "mostly missed: ill (2 of 62 found); --balance finds more of them, and raises more false alarms",
                "never tested, so the accuracy says nothing about it: other (add examples, or raise --test-share)",
            ]
        );
        assert_eq!(report(&confusion, true)[1], "mostly missed: ill (2 of 62 found)");
    }

    #[test]
    fn a_good_model_of_equal_classes_needs_no_remark() {
        assert!(report(&[&[48, 2], &[3, 47]], false).is_empty());
        assert!(report(&[&[0, 0], &[0, 0]], false).is_empty());
        assert_eq!(report(&[&[28, 22], &[24, 26]], false).len(), 1);
    }
}

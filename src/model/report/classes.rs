//! What an accuracy alone would hide: missed and untested classes, and how easy the test was.

use crate::{
    data::listed_names,
    text::{shown, thousands},
};

/// Classes that a sentence names.
const MAX_NAMED: usize = 5;

/// The largest class is mentioned if it exceeds an equal share by this factor, or comes this near the accuracy.
const UNEQUAL: f64 = 1.2;
const NEAR: f64 = 0.1;

/// A missed class is worth `--balance` if the largest has this many times its samples.
const RARE: u64 = 2;

/// Sentences about a confusion matrix, whose rows are the true classes.
pub(crate) fn class_report(
    names: &[String],
    confusion: &[Vec<u32>],
    is_balanced: bool,
) -> Vec<String> {
    let class = |(at, (name, row)): (usize, (_, &Vec<u32>))| {
        let size: u64 = row.iter().copied().map(u64::from).sum();
        (name, u64::from(row.get(at).copied().unwrap_or(0)), size)
    };
    let mut classes: Vec<(&String, u64, u64)> =
        names.iter().zip(confusion).enumerate().map(class).collect();
    let (right, all) = classes.iter().fold((0, 0), |sum, it| (sum.0 + it.1, sum.1 + it.2));
    let Some(&(largest, _, most)) = classes.iter().rev().max_by_key(|it| it.2).filter(|_| all > 0)
    else {
        return Vec::new();
    };
    let untested: Vec<String> =
        classes.extract_if(.., |it| it.2 == 0).map(|it| it.0.clone()).collect();
    let accuracy = right as f64 / all as f64;
    let baseline = most as f64 / all as f64;
    let mut notes = Vec::new();
    if baseline * classes.len() as f64 > UNEQUAL || accuracy < baseline + NEAR {
        let mean =
            classes.iter().map(|it| it.1 as f64 / it.2 as f64).sum::<f64>() / classes.len() as f64;
        notes.push(format!(
            "always answering {} would score {:.1} %; with all classes weighed equally, this model scores {:.1} %",
            shown(largest),
            100.0 * baseline,
            100.0 * mean
        ));
    }
    classes.retain(|(_, found, size)| 2 * found < *size);
    classes.sort_by(|a, b| (a.1 * b.2).cmp(&(b.1 * a.2)));
    if !classes.is_empty() {
        let named = classes.iter().take(MAX_NAMED).map(|(name, found, size)| {
            format!("{} ({} of {} found)", shown(name), thousands(*found), thousands(*size))
        });
        let more = classes.len().saturating_sub(MAX_NAMED);
        let more = if more > 0 { format!(" and {more} more") } else { String::new() };
        let helps = !is_balanced && classes.iter().any(|it| RARE * it.2 <= most);
        let advice =
            if helps { "; --balance finds more of them, and raises more false alarms" } else { "" };
        notes
            .push(format!("mostly missed: {}{more}{advice}", named.collect::<Vec<_>>().join(", ")));
    }
    if !untested.is_empty() {
        notes.push(format!(
            "never tested, so the accuracy says nothing about it: {} (add examples, or raise --test-share)",
            listed_names(&untested)
        ));
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(confusion: &[&[u32]], is_balanced: bool) -> Vec<String> {
        let confusion: Vec<_> = confusion.iter().map(|row| row.to_vec()).collect();
        class_report(
            &["well", "ill", "other"].map(str::to_owned)[..confusion.len()],
            &confusion,
            is_balanced,
        )
    }

    #[test]
    fn a_high_accuracy_on_unequal_classes_is_explained() {
        let confusion: [&[u32]; 3] = [&[1200, 10, 0], &[60, 2, 0], &[0, 0, 0]];
        assert_eq!(
            report(&confusion, false),
            [
                "always answering well would score 95.1 %; with all classes weighed equally, this model scores 51.2 %",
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

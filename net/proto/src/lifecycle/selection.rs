//! Which run a command means, among those that it can act on.
//!
//! Rule: this machine's latest request comes first. An earlier run never passes for a later one, and where the order is
//! in doubt, the user chooses.

use std::ops::RangeInclusive;
use std::sync::Arc;

use super::requests::Requests;

/// Whether machines are in a run now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Liveness {
    /// It is being prepared or trained.
    Working,
    Complete,
    /// It is only on a disk.
    Stored,
}

#[derive(Clone, Debug)]
pub struct Facts {
    /// The stamp of this machine's request for it.
    pub asked: Option<u64>,
    /// The stamp at which this machine's user typed a plain `join`, and found it.
    pub joined: Option<u64>,
    pub requests: Arc<Requests>,
    pub liveness: Liveness,
    /// Whether a machine that has asked for it is in it.
    pub is_attended: bool,
    pub is_demonstration: bool,
    /// How long ago it began. Its members' timers and its starter's clock may disagree.
    pub age_ms: RangeInclusive<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Selection {
    Nothing,
    /// The run with this index.
    One(usize),
    Ambiguous,
}

pub fn select(runs: &[&Facts]) -> Selection {
    let mut left: Vec<(usize, &Facts)> = runs.iter().copied().enumerate().collect();
    let own = left.iter().filter_map(|(at, run)| Some((run.asked?, *at))).max();
    if let Some((stamp, at)) = own {
        let has_joined_since =
            left.iter().any(|(other, run)| *other != at && run.joined > Some(stamp));
        return if has_joined_since { Selection::Ambiguous } else { Selection::One(at) };
    }

    if runs.iter().any(|run| !run.is_demonstration && run.liveness != Liveness::Stored) {
        left.retain(|(_, run)| !run.is_demonstration);
    }
    left.retain(|(_, run)| !is_replaced(run, runs));
    if left.iter().any(|(_, run)| run.liveness == Liveness::Working) {
        left.retain(|(_, run)| run.liveness != Liveness::Stored);
    }

    left.sort_by_key(|(_, run)| run.age_ms.start());
    let Some(((at, newest), older)) = left.split_first() else {
        return if runs.is_empty() { Selection::Nothing } else { Selection::Ambiguous };
    };
    let has_rival = older.iter().any(|(_, run)| {
        run.liveness == Liveness::Working || run.age_ms.start() <= newest.age_ms.end()
    });
    if has_rival { Selection::Ambiguous } else { Selection::One(*at) }
}

/// As [`select`], for a command that must not guess among other people's runs. Each run comes with its name.
///
/// A run that its machine has started again under the same name was corrected, and is no rival of the new one.
pub fn select_without_guessing(runs: &[(Option<&str>, &Facts)]) -> Selection {
    if runs.iter().any(|(_, run)| run.asked.is_some()) {
        return select(&Vec::from_iter(runs.iter().map(|(_, run)| *run)));
    }

    let mut left = runs.iter().enumerate().filter(|(_, (name, run))| {
        let namesakes = runs.iter().filter(|(other, _)| other == name).map(|(_, run)| *run);
        !is_replaced(run, &Vec::from_iter(namesakes))
    });
    match (left.next(), left.next()) {
        (Some((at, _)), None) => Selection::One(at),
        _ if runs.is_empty() => Selection::Nothing,
        _ => Selection::Ambiguous,
    }
}

/// Whether the machines of `run` have gone on to one of the `others`.
fn is_replaced(run: &Facts, others: &[&Facts]) -> bool {
    !(run.liveness == Liveness::Working && run.is_attended)
        && others
            .iter()
            .any(|other| !other.is_demonstration && run.requests.is_superseded_by(&other.requests))
}

#[cfg(test)]
mod tests {
    use super::Liveness::{Complete, Stored, Working};
    use super::Selection::{Ambiguous, One};
    use super::*;
    use crate::requests::Request;

    fn run(age_ms: RangeInclusive<u64>, liveness: Liveness) -> Facts {
        Facts {
            asked: None,
            joined: None,
            requests: Arc::default(),
            liveness,
            is_attended: true,
            is_demonstration: false,
            age_ms,
        }
    }

    #[test]
    fn the_newest_run_is_taken_unless_that_is_in_doubt() {
        let old = run(90..=91, Complete);
        assert_eq!(select(&[&old, &run(10..=11, Complete)]), One(1));
        assert_eq!(select(&[&run(10..=11, Working), &old]), One(0));
        assert_eq!(select(&[&run(90..=91, Working), &run(10..=11, Complete)]), Ambiguous);
        assert_eq!(select(&[&old, &run(10..=3600, Complete)]), Ambiguous, "a clock is wrong");
    }

    #[test]
    fn among_the_runs_of_others_only_a_correction_is_taken_without_asking() {
        let started = |machine, stamp, liveness| {
            let mut requests = Requests::default();
            requests.insert([machine; 32], Request { stamp, ..Request::default() });
            Facts { requests: requests.into(), ..run(100 - stamp..=100 - stamp, liveness) }
        };
        let staff = (Some("staff"), &started(0, 10, Stored));
        let later = |name, machine| {
            select_without_guessing(&[staff, (Some(name), &started(machine, 50, Working))])
        };
        assert_eq!(select_without_guessing(&[staff]), One(0));
        assert_eq!(later("staff", 0), One(1));
        assert_eq!([later("air", 0), later("air", 1), later("staff", 1)], [Ambiguous; 3]);

        let own = Facts { asked: Some(5), ..run(90..=90, Stored) };
        assert_eq!(select_without_guessing(&[staff, (None, &own)]), One(1));
    }

    #[test]
    fn the_own_request_comes_first_unless_the_user_has_joined_another_run_since() {
        let own = Facts { asked: Some(5), ..run(90..=90, Stored) };
        for (joined, expected) in [(None, One(1)), (Some(4), One(1)), (Some(6), Ambiguous)] {
            assert_eq!(select(&[&Facts { joined, ..run(1..=1, Working) }, &own]), expected);
        }
    }
}

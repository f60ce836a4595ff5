//! The order of a room's jobs, and what each of them waits for.
//!
//! Helpers take one machine's jobs in the order of their start, but a job whose command has ended yields to that
//! machine's later ones. Jobs of different machines share the helpers, so their clocks decide only ties.
//!
//! Rule: the order depends only on the requests and on who attends, so all machines compute the same one.

use super::requests::Requests;

/// An unfinished job's claim on the helpers.
#[derive(Clone, Copy, Debug)]
pub struct Claim<'a> {
    pub requests: &'a Requests,
    /// Whether a command that has asked for it is still running.
    pub is_attended: bool,
}

impl Claim<'_> {
    /// Whether its command has ended, and its machine has since started the `other`.
    pub fn yields_to(self, other: Claim<'_>) -> bool {
        !self.is_attended && self.requests.is_superseded_by(other.requests)
    }

    /// Whether it gets only the helpers that the `other` cannot use.
    pub fn is_behind(self, other: Claim<'_>) -> bool {
        self.yields_to(other)
            || (other.is_attended && self.requests.were_made_after(other.requests))
    }

    /// When it was started. A job that nobody has asked for comes last.
    pub fn start(self) -> u64 {
        self.requests.first().map_or(u64::MAX, |request| request.stamp)
    }
}

#[derive(Clone, Copy, Debug)]
pub struct Job<'a> {
    pub claim: Claim<'a>,
    /// Whether a machine works on it that has not asked for it.
    pub has_helpers: bool,
}

/// Why a job has no helpers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// Its machine started the other job first.
    StartedLater,
    /// Its command has ended, and its machine has started the other job since.
    CommandEnded,
    /// The helpers are busy with the other job.
    HelpersBusy,
}

/// A job's place in the order. Jobs are named by their index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place {
    pub job: usize,
    pub waits_for: Option<(usize, Reason)>,
}

/// The jobs in their order. Those with the same start keep the order in which they are given.
pub fn order(jobs: &[Job<'_>]) -> Vec<Place> {
    let mut left = Vec::from_iter(0..jobs.len());
    left.sort_by_key(|job| jobs[*job].claim.start());

    let mut sorted = Vec::new();
    while !left.is_empty() {
        let is_free =
            |job: &usize| left.iter().all(|other| !jobs[*job].claim.is_behind(jobs[*other].claim));
        sorted.push(left.remove(left.iter().position(is_free).unwrap_or(0)));
    }
    sorted.iter().map(|&job| Place { job, waits_for: awaited(job, jobs, &sorted) }).collect()
}

fn awaited(job: usize, jobs: &[Job<'_>], sorted: &[usize]) -> Option<(usize, Reason)> {
    let Job { claim, has_helpers } = jobs[job];
    let busy = sorted.iter().copied().find(|other| jobs[*other].has_helpers);
    // In a room without helpers, each command trains its own job.
    if has_helpers || (claim.is_attended && busy.is_none()) {
        return None;
    }

    if let Some(&ahead) = sorted.iter().rfind(|other| claim.is_behind(jobs[**other].claim)) {
        let has_ended = claim.yields_to(jobs[ahead].claim);
        return Some((ahead, if has_ended { Reason::CommandEnded } else { Reason::StartedLater }));
    }
    // The helpers of a job that is behind this one are on their way.
    busy.filter(|other| !jobs[*other].claim.is_behind(claim))
        .map(|other| (other, Reason::HelpersBusy))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::requests::Request;
    use crate::sim::Rng;

    /// A job's machine, its start, whether its command runs, and whether it has helpers.
    type Started = (u8, u64, bool, bool);

    fn order_of(started: &[Started]) -> Vec<Place> {
        let mut requests = vec![Requests::default(); started.len()];
        for (requests, &(machine, stamp, ..)) in requests.iter_mut().zip(started) {
            requests.insert([machine; 32], Request { stamp, ..Request::default() });
        }
        let jobs =
            requests.iter().zip(started).map(|(requests, &(.., is_attended, has_helpers))| Job {
                claim: Claim { requests, is_attended },
                has_helpers,
            });
        order(&Vec::from_iter(jobs))
    }

    fn waits(started: &[Started]) -> Vec<(usize, Option<(usize, Reason)>)> {
        order_of(started).into_iter().map(|place| (place.job, place.waits_for)).collect()
    }

    #[test]
    fn a_job_without_helpers_names_the_one_that_it_waits_for() {
        use Reason::{CommandEnded, HelpersBusy, StartedLater};
        assert_eq!(
            waits(&[(0, 30, true, false), (0, 10, true, true), (0, 20, true, false)]),
            [(1, None), (2, Some((1, StartedLater))), (0, Some((2, StartedLater)))]
        );
        assert_eq!(
            waits(&[(0, 10, false, false), (0, 20, true, true), (1, 30, true, false)]),
            [(1, None), (0, Some((1, CommandEnded))), (2, Some((1, HelpersBusy)))]
        );
        assert_eq!(waits(&[(0, 10, true, false), (0, 20, true, false)]), [(0, None), (1, None)]);
    }

    #[test]
    fn every_machine_computes_one_order_that_follows_the_starts() {
        for seed in 0..500 {
            let mut rng = Rng::new(seed, "a queue");
            let mut started = Vec::new();
            for number in 0..=rng.below(8) {
                let stamp = rng.below(1000) * 8 + number;
                started.push((rng.below(3) as u8, stamp, rng.hit(600), rng.hit(300)));
            }
            let sorted = |started: &[Started]| {
                Vec::from_iter(order_of(started).iter().map(|place| started[place.job]))
            };
            let jobs = sorted(&started);
            assert_eq!(jobs.len(), started.len());
            started.reverse();
            assert_eq!(sorted(&started), jobs, "seed {seed}");

            for (at, &(machine, stamp, is_attended, _)) in jobs.iter().enumerate() {
                for &(other_machine, other_stamp, is_other_attended, _) in &jobs[at + 1..] {
                    if is_attended && is_other_attended {
                        assert!(stamp < other_stamp, "seed {seed}");
                    } else if machine == other_machine && !is_attended {
                        assert!(!is_other_attended && stamp > other_stamp, "seed {seed}");
                    }
                }
            }
        }
    }
}

//! A machine before, between and after runs. `proto::phases` decides, and `follower` carries that out.

pub(crate) mod archive;
pub(crate) mod bookkeeper;
pub(super) mod content;
pub(crate) mod export_query;
pub(crate) mod exporting;
pub(crate) mod follower;
pub(crate) mod jobs;
mod leftovers;
pub(crate) mod lookout;
pub(crate) mod offers;
pub(crate) mod overview;
pub(crate) mod reach;
mod sightings;
pub(crate) mod stopping;
mod sweep_export;
pub(crate) mod waiting;

use ffp2p_net::Config;
use ffp2p_proto::phases::Phase;

pub(crate) use leftovers::MAX_RESUMED_AGE_MS;

use super::{description::preparation::Preparation, joining::discovery::Discovery};
use crate::env::Env;

pub(crate) const MISSING: &str =
    "that machine has stopped before its run began, or is asleep; waiting for it to return";

/// What a machine waits for, in words.
/// `None` if the machine does not wait in this phase. `latest` is what it sees, and `expected` the run that was last
/// about to begin.
fn wait_in_words(
    env: &Env,
    phase: Phase,
    latest: &Discovery,
    expected: Option<&Preparation>,
    visitor: &Config,
) -> Option<String> {
    let is_stopped = expected.is_some_and(|expected| env.requests().is_stopped(expected.id));
    let is_prediction_over = expected.is_some_and(|job| {
        job.is_prediction() && (is_stopped || latest.preparing.iter().all(|live| live.id != job.id))
    });
    Some(match phase {
        Phase::Searching | Phase::Waiting => match visitor.peers.first() {
            Some(peer) => format!("waiting until somebody trains here, or at {peer}"),
            None => "waiting until somebody trains here".to_owned(),
        },
        Phase::Expecting(_) | Phase::Missing if is_prediction_over => {
            format!("{} has ended; waiting for the next job", expected?.label())
        }
        Phase::Expecting(_) | Phase::Missing if is_stopped => {
            format!(
                "{} was stopped before its training began; waiting for the next run",
                expected?.label()
            )
        }
        Phase::Expecting(_) | Phase::ComputingFeatures(_) => {
            format!("{}; waiting for it", expected?)
        }
        Phase::Paused(_) => {
            format!("{}; this machine is paused until `ffp2p resume`", expected?)
        }
        Phase::Standby(id) => {
            let run = latest.runs.iter().find(|run| run.id == id)?;
            let why = if run.announced_seats.is_some_and(|seats| seats.is_limited_by_link) {
                "its network is too slow for more machines"
            } else {
                "it has all the machines that it can use"
            };
            format!(
                "not joining run {} yet, because {why}; waiting to step in when one leaves",
                run.label()
            )
        }
        Phase::Missing => MISSING.to_owned(),
        Phase::Fetching(_)
        | Phase::FetchingModel(_)
        | Phase::Training(_)
        | Phase::Serving(_)
        | Phase::Ended => {
            return None;
        }
    })
}

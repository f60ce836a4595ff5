//! What the placement makes of each worker, for display.

use super::branch_pace::max_open_branches;
use super::candidates::Candidates;
use super::team::Team;
use crate::NodeId;
use crate::known::Known;

/// Why a worker gets no branches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Idle {
    /// Its transfers would take longer than its help saves.
    SlowLink,
    /// The faster machines fill the pipeline, or will have finished before it.
    NotNeeded,
    /// It has held the run up, so its leases are ignored for now.
    Late,
}

/// The speeds of a worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Pace {
    /// Its key.
    pub peer: NodeId,
    /// Millions of multiply-accumulates a second; 0 when unknown.
    pub speed: u64,
    /// The bytes per millisecond of its fetches, once that is known.
    pub link: Option<u64>,
    /// Whether it is on Wi-Fi.
    pub is_wireless: bool,
    /// Why it gets no branches; `None` if it gets some.
    pub idle: Option<Idle>,
}

pub(crate) fn paces(known: &Known) -> Vec<Pace> {
    let candidates = Candidates::of(known).list;
    let team = Team::new(known, &candidates);
    let is_chosen = known.plan().is_by_chapter()
        && !known.plan().is_private()
        && !known.open_chapters().is_empty();
    // In a full team, a faster link would not get a peer any work either.
    let has_room = (team.members().len() as u64) < max_open_branches(known.plan());

    let mut speeds = Vec::from_iter(known.workers().map(|(id, worker)| (id, worker.speed)));
    if known.takes_work() {
        speeds.insert(0, (known.me(), known.own().speed));
    }
    speeds
        .into_iter()
        .map(|(peer, speed)| {
            let trains = team.has(peer) || team.is_stand_in(peer, known);
            let idle = if !is_chosen || trains || known.is_fitting(peer) {
                None
            } else if team.candidate(peer).is_none() {
                Some(Idle::Late)
            } else if has_room && team.is_out_for_its_link(peer) {
                Some(Idle::SlowLink)
            } else {
                Some(Idle::NotNeeded)
            };
            Pace {
                peer,
                speed,
                link: known.link_of(peer),
                is_wireless: known.is_wireless(peer),
                idle,
            }
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{A, SPEED, Scene, heartbeat, merged};
    use crate::{Heartbeat, RunPlan};

    #[test]
    fn a_link_is_blamed_only_if_the_run_has_room_for_another_machine() {
        for (branches, reason) in [(1, Idle::NotNeeded), (4, Idle::SlowLink)] {
            let mut scene = Scene::new(merged(RunPlan::example(&[1], 120, 12), branches));
            scene.known.expect_branch_bytes(1 << 30);
            scene.meet(A, Heartbeat { speed: SPEED / 2, link: Some(20), ..heartbeat() });
            assert_eq!(paces(&scene.known)[1].idle, Some(reason));
        }
    }
}

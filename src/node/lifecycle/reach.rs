//! Counts the machines that a command has told, and those that it has missed.

use std::{collections::BTreeSet, fmt};

use ffp2p_net::Config;

use super::lookout::Lookout;
use crate::{data::counted, events::reports::Report, store::kept::catalogue::Entry};

#[derive(Clone, Debug, Default)]
pub(crate) struct Reach {
    /// The ids of the other machines that have answered.
    reached: BTreeSet<String>,
    /// The ids of those that were seen in the runs.
    members: BTreeSet<String>,
    /// The machines that were heard, but have another code or version.
    refused: usize,
}

impl Reach {
    /// Expects the machines that took part in these runs.
    pub(super) fn of<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> Self {
        let members = entries.into_iter().flat_map(|entry| entry.members.iter().cloned());
        Self { members: members.collect(), ..Self::default() }
    }

    /// Adds the machines that the lookout is connected to now.
    pub(super) async fn update(&mut self, lookout: &Lookout, network: &Config) {
        let machines =
            lookout.net().endpoints().await.into_iter().flatten().map(|peer| peer.machine);
        let others = machines.filter(|machine| *machine != network.machine.id());
        self.reached.extend(others.map(|machine| machine.to_string()));

        let locked = lookout.net().report().await.map_or(0, |report| report.locked().len());
        let has_other_version = lookout.discovery().mismatch.is_some();
        // Beyond the members that are missing, they are strangers.
        self.refused = self.refused.max(locked + usize::from(has_other_version)).min(self.absent());
    }

    pub(super) fn has_reached(&self, machine: &String) -> bool {
        self.reached.contains(machine)
    }

    fn absent(&self) -> usize {
        self.members.difference(&self.reached).count()
    }

    /// A machine that refuses does not say who it is, so it may be one of the absent members.
    pub(crate) fn missed(&self) -> usize {
        self.absent().max(self.refused)
    }

    /// Whether machines may go on with the runs, and have nobody to learn the news from. If all runs `are_finished`,
    /// machines that are merely off have nothing to go on with.
    pub(crate) fn has_failed(&self, are_finished: bool) -> bool {
        if self.refused > 0 {
            self.reached.is_empty() || self.absent() > 0
        } else {
            self.reached.is_empty() && self.absent() > 0 && !are_finished
        }
    }

    pub(crate) fn as_json(&self) -> String {
        Report::Reached { reached: self.reached.len(), missed: self.missed() }.to_json()
    }
}

impl fmt::Display for Reach {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reached = self.reached.len();
        write!(f, "{reached} of {} reached", counted(reached + self.missed(), "machine"))?;
        let off = self.missed() - self.refused;
        let mut reasons = Vec::new();
        if self.refused > 0 {
            reasons.push(format!("{} with another code or version", self.refused));
        }
        if off > 0 {
            reasons.push(format!("{off} off or out of reach"));
        }
        if reasons.is_empty() { Ok(()) } else { write!(f, " ({})", reasons.join(", ")) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reach(reached: &str, members: &str, refused: usize) -> Reach {
        let [reached, members] =
            [reached, members].map(|ids| ids.chars().map(String::from).collect());
        Reach { reached, members, refused }
    }

    #[test]
    fn machines_with_another_code_count_as_missed_but_only_once() {
        let locked = reach("", "abc", 3);
        assert_eq!(locked.to_string(), "0 of 3 machines reached (3 with another code or version)");
        assert!(locked.has_failed(true));

        let one_off = reach("abx", "abc", 0);
        assert_eq!(one_off.to_string(), "3 of 4 machines reached (1 off or out of reach)");
        assert!(!one_off.has_failed(false));
        assert!(reach("", "a", 0).has_failed(false) && !reach("", "a", 0).has_failed(true));
        assert!(!reach("a", "a", 2).has_failed(false), "another room is next door");
    }
}

//! The machines on the board, each with its share of the work and its current task.
//!
//! Rule: both tables are bounded. Departed machines make room for new ones.

use std::collections::BTreeMap;

use console::{Alignment, measure_text_width, pad_str, style, truncate_str};

use super::{output::escaped, sentences::layers};
use crate::{events::Event, text::shard_label};

const MAX_MACHINES: usize = 256;
const MAX_BRANCHES: usize = 1024;

/// The maximum width of a name, in columns.
const MAX_NAME: usize = 16;

/// Below this many columns, shares have no label.
const NARROW: usize = 50;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    /// Known only by its key, from work done before this node started.
    #[default]
    Earlier,
    Here,
    Paused,
    Silent,
    Left,
}

impl State {
    fn is_gone(self) -> bool {
        matches!(self, Self::Earlier | Self::Silent | Self::Left)
    }
}

#[derive(Clone, Debug, Default)]
struct Machine {
    /// First digits of its key.
    peer: String,
    name: String,
    state: State,
    /// Cells trained; a branch counts as a fraction.
    trained: f64,
}

impl Machine {
    /// The name without the key digits that distinguish duplicates.
    fn plain_name(&self) -> &str {
        if self.state == State::Earlier {
            return "earlier";
        }
        self.name.split_once(" (").map_or(&self.name, |(name, _)| name)
    }
}

#[derive(Debug, Default)]
pub(super) struct Machines {
    all: Vec<Machine>,
    /// The owner of each chapter and branch, in placements where machines own chapters.
    branch_owners: BTreeMap<(u64, u16), String>,
    shard_names: Vec<String>,
    shard_owners: Vec<String>,
    chapter_steps: u64,
    short_chapter_ends: Vec<u64>,
    /// The first unfinished chapter.
    open: u64,
    /// The key of the reporting node; empty for the merged events of `up`.
    reporter: String,
}

impl Machines {
    #[expect(clippy::wildcard_enum_match_arm, reason = "a view ignores other events")]
    pub(super) fn apply(&mut self, event: &Event) {
        match event {
            Event::Ready { peer, name, shards, chapter_steps, .. } => {
                let is_sharded = shards.iter().any(|(_, index)| *index > 0);
                self.shard_names = shards
                    .iter()
                    .map(|&(layer, index)| shard_label(layer, index, is_sharded))
                    .collect();
                self.chapter_steps = *chapter_steps;
                if let Some(machine) = self.entry(peer, name) {
                    machine.state = State::Here;
                }
            }
            Event::ShortChapters { ends } => self.short_chapter_ends.clone_from(ends),
            Event::Owner { peer, name, .. } | Event::Takeover { peer, name, .. } => {
                _ = self.entry(peer, name)
            }
            Event::Peer { peer, name, state } => {
                if let Some(machine) = self.entry(peer, name) {
                    machine.state = match state.as_str() {
                        "paused" => State::Paused,
                        "silent" => State::Silent,
                        "left" => State::Left,
                        _ => State::Here,
                    };
                }
            }
            Event::Progress { shards, peer, owners, names, .. } => {
                let slowest = shards.iter().min().unwrap_or(&0);
                let short = self.short_chapter_ends.partition_point(|end| end <= slowest) as u64;
                self.open =
                    slowest.checked_div(self.chapter_steps).unwrap_or(0).saturating_add(short);
                self.reporter.clone_from(peer);
                self.shard_owners.clone_from(owners);
                for (peer, name) in owners.iter().zip(names) {
                    self.entry(peer, name);
                }
            }
            Event::ChapterOwner { chapter, branch, peer, name, .. } => {
                self.entry(peer, name);
                self.branch_owners.insert((*chapter, branch.unwrap_or(0)), peer.clone());
                if self.branch_owners.len() > MAX_BRANCHES {
                    self.branch_owners.pop_first();
                }
            }
            Event::Chapter { chapter, peer, .. } => self.credit(*chapter, peer),
            _ => {}
        }
    }

    /// Finds or adds a machine; `None` if the key is empty or the table is full.
    fn entry(&mut self, peer: &str, name: &str) -> Option<&mut Machine> {
        if peer.is_empty() {
            return None;
        }
        let at = self.all.iter().position(|machine| machine.peer == peer);
        let at = at.or_else(|| {
            if self.all.len() >= MAX_MACHINES {
                let gone = self.all.iter().position(|machine| machine.state.is_gone())?;
                self.all.remove(gone);
            }
            self.all.push(Machine {
                peer: peer.to_owned(),
                name: peer.to_owned(),
                ..Machine::default()
            });
            Some(self.all.len() - 1)
        })?;

        let machine = &mut self.all[at];
        if !name.is_empty() && name != peer {
            name.clone_into(&mut machine.name);
            if machine.state == State::Earlier {
                machine.state = State::Here;
            }
        }
        Some(machine)
    }

    /// Credits a finished cell to the owners of its branches, or else to `peer`.
    fn credit(&mut self, chapter: u64, peer: &str) {
        let branches = self.branch_owners.range((chapter, 0)..=(chapter, u16::MAX));
        let mut by: Vec<String> = branches.map(|(_, owner)| owner.clone()).collect();
        if by.len() < 2 {
            by = vec![peer.to_owned()];
        }
        let part = 1.0 / by.len() as f64;
        for peer in by {
            if let Some(machine) = self.entry(&peer, "") {
                machine.trained += part;
            }
        }
    }

    /// One line for each machine, departed ones last; none for a single machine.
    pub(super) fn lines(&self, columns: usize) -> Vec<String> {
        if self.all.len() < 2 {
            return Vec::new();
        }
        let machines = self.by_name();
        let total: f64 = machines.iter().map(|machine| machine.trained).sum();
        let width =
            machines.iter().map(|machine| measure_text_width(&machine.name)).max().unwrap_or(0);
        let label = if columns < NARROW { "" } else { " of the work" };

        let lines = machines.iter().map(|machine| {
            let name = pad_str(&machine.name, width, Alignment::Left, None);
            let share = if total > 0.0 { 100.0 * machine.trained / total } else { 0.0 };
            let task = match machine.state {
                State::Here => style(self.task(machine)),
                State::Paused => style("paused".to_owned()).yellow(),
                State::Silent => style("fell silent".to_owned()).dim(),
                State::Left => style("left".to_owned()).dim(),
                State::Earlier => style("before this node started".to_owned()).dim(),
            };
            format!("{name}  {share:3.0} %{label}  {task}")
        });
        lines.collect()
    }

    /// The machines with their display names. A restart changes the key, so departed processes are merged by name.
    fn by_name(&self) -> Vec<Machine> {
        let mut all = self.all.clone();
        // The owner of an open chapter is here, even if its name has not arrived yet.
        for machine in all.iter_mut().filter(|machine| machine.state == State::Earlier) {
            if self.open_chapter(machine).is_some() {
                machine.state = State::Here;
            }
        }

        let (gone, mut all): (Vec<_>, Vec<_>) =
            all.into_iter().partition(|machine| machine.state.is_gone());
        for old in gone {
            match all.iter_mut().rfind(|machine| machine.plain_name() == old.plain_name()) {
                Some(machine) => machine.trained += old.trained,
                None => all.push(old),
            }
        }

        let named = all.iter().map(|machine| {
            let plain = machine.plain_name();
            let is_unique = all.iter().filter(|other| other.plain_name() == plain).count() == 1;
            let name = if is_unique { plain } else { &machine.name };
            let name = if machine.peer == self.reporter { "this node" } else { name };
            Machine { name: shortened(&escaped(name)), ..machine.clone() }
        });
        named.collect()
    }

    /// The first unfinished chapter of which the machine owns a branch.
    fn open_chapter(&self, machine: &Machine) -> Option<u64> {
        let mut owners = self.branch_owners.range((self.open, 0)..);
        owners.find(|(_, owner)| **owner == machine.peer).map(|((chapter, _), _)| *chapter)
    }

    fn task(&self, machine: &Machine) -> String {
        if let Some(chapter) = self.open_chapter(machine) {
            return format!("chapter {chapter}");
        }
        let shards = (0..=u16::MAX).zip(self.shard_names.iter().cloned()).zip(&self.shard_owners);
        let owned = shards.filter(|(_, owner)| **owner == machine.peer);
        let (numbers, names): (Vec<_>, Vec<_>) = owned.map(|(shard, _)| shard).unzip();
        if numbers.is_empty() { "waits for work".to_owned() } else { layers(&numbers, &names) }
    }
}

/// Cuts the middle out of a long name, because names tend to differ at their ends.
fn shortened(name: &str) -> String {
    if measure_text_width(name) <= MAX_NAME {
        return name.to_owned();
    }
    let letters: Vec<char> = name.chars().collect();
    let ahead = MAX_NAME / 2;
    let behind = MAX_NAME - MAX_NAME / 2 - 1;
    let tail: String = letters[letters.len().saturating_sub(behind)..].iter().collect();
    let head: String = letters.iter().take(ahead).collect();
    truncate_str(&format!("{head}~{tail}"), MAX_NAME, "").into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(peer: &str, state: &str) -> Event {
        Event::Peer { peer: peer.into(), name: format!("{peer}-name"), state: state.into() }
    }

    fn chapter(chapter: u64, peer: &str) -> Event {
        Event::Chapter { shard: 0, chapter, loss: 1.0, peer: peer.into() }
    }

    fn took(chapter: u64, branch: u16, peer: &str) -> Event {
        let peer = peer.to_owned();
        let name = String::new();
        let branch = Some(branch);
        Event::ChapterOwner { chapter, branch, peer, name, own: false, term: 1, from: None }
    }

    /// The lines without colours or padding.
    fn lines(machines: &Machines) -> Vec<String> {
        let plain = |line: &String| {
            console::strip_ansi_codes(line).split_whitespace().collect::<Vec<_>>().join(" ")
        };
        machines.lines(0).iter().map(plain).collect()
    }

    fn line(name: &str, share: u64, task: &str) -> String {
        format!("{name} {share} % {task}")
    }

    #[test]
    fn work_is_credited_to_its_trainers() {
        let mut machines = Machines::default();
        let events = [peer("a", "joined"), peer("b", "joined"), chapter(0, "a"), chapter(1, "a")];
        events.iter().for_each(|event| machines.apply(event));
        let waits = "waits for work";
        assert_eq!(lines(&machines), [line("a-name", 100, waits), line("b-name", 0, waits)]);
        let events = [took(2, 0, "b"), took(2, 1, "c"), chapter(2, "a"), chapter(2, "a")];
        events.iter().for_each(|event| machines.apply(event));
        let others = [line("b-name", 25, "chapter 2"), line("c", 25, "chapter 2")];
        assert_eq!(lines(&machines), [&[line("a-name", 50, waits)], &others[..]].concat());
        machines.apply(&peer("a", "silent"));
        assert_eq!(lines(&machines), [&others[..], &[line("a-name", 50, "fell silent")]].concat());
        machines.apply(&peer("a", "joined"));
        assert_eq!(lines(&machines)[0], line("a-name", 50, waits));
    }

    #[test]
    fn departed_machines_make_room() {
        let mut machines = Machines::default();
        (0..300).for_each(|at| machines.apply(&peer(&at.to_string(), "joined")));
        assert_eq!(machines.all.len(), MAX_MACHINES);
        machines.apply(&peer("7", "left"));
        machines.apply(&peer("x\x1b", "paused"));
        assert_eq!(lines(&machines).pop(), Some(line("x\\u001b-name", 0, "paused")));
        assert_eq!(machines.all.len(), MAX_MACHINES);
        (0..2000).for_each(|at| machines.apply(&took(at, 0, "8")));
        assert_eq!(machines.branch_owners.len(), MAX_BRANCHES);
        machines.apply(&chapter(0, ""));
        assert_eq!(machines.all.iter().map(|machine| machine.trained).sum::<f64>(), 0.0);
    }

    #[test]
    fn a_machine_that_came_back_has_one_line() {
        let mut machines = Machines::default();
        for (peer, name, state) in
            [("a", "attic", "joined"), ("b", "attic (b)", "joined"), ("a", "attic (a)", "silent")]
        {
            machines.apply(&Event::Peer {
                peer: peer.into(),
                name: name.into(),
                state: state.into(),
            });
        }
        ["a", "b", "b", "x", "y"].iter().for_each(|peer| machines.credit(0, peer));
        let expected = ["attic 60 % waits for work", "earlier 40 % before this node started"];
        assert_eq!(lines(&machines), expected);
    }
}

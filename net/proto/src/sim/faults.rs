//! Faults: what can happen to a machine or to the network, and when.
//!
//! A fault waits for a time or for a part of the work to be done, so that one "in mid-run" is in
//! mid-run for every plan.

use std::collections::VecDeque;

use crate::sim::events::{Event, Events, Moment};
use crate::sim::network::cables::Weather;

/// The moment of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    /// This many milliseconds after the start of the run.
    At(u64),
    /// This many milliseconds after the previous fault of the schedule.
    After(u64),
    /// As soon as this part of all cells' steps was done by any node, per mille, or all nodes are paused.
    Done(u64),
}

/// One thing that happens to a machine or to the network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// A node starts, with a fresh key; nothing when one is running.
    Start {
        /// The machine it starts on.
        machine: usize,
        /// Whether it finds what an earlier node of the machine kept on disk.
        disk: bool,
    },
    /// The user wants the node of this machine to leave.
    Leave(usize),
    /// The user wants the node of this machine to pause.
    Pause(usize),
    /// The user wants the node of this machine to resume.
    Resume(usize),
    /// The node of this machine ends without a goodbye.
    Crash(usize),
    /// The node of this machine does nothing for this long (a closed laptop), ms.
    Stall(usize, u64),
    /// Nothing passes from the first machines to the second.
    Cut(Vec<usize>, Vec<usize>),
    /// All cuts end.
    Heal,
    /// The network gets better or worse.
    Weather(Weather),
}

/// The faults that are yet to come. An entry is due when its moment has come and the entry before it has happened.
#[derive(Debug)]
pub(crate) struct Schedule {
    entries: VecDeque<(When, Fault)>,
    /// Whether the next entry is among the planned events.
    is_armed: bool,
}

impl Schedule {
    pub(crate) fn new(entries: &[(When, Fault)]) -> Self {
        Self { entries: entries.iter().cloned().collect(), is_armed: false }
    }

    pub(crate) fn is_over(&self) -> bool {
        self.entries.is_empty()
    }

    /// Plans the next entry, unless it waits for work; `done` says whether this part of all work
    /// was done, per mille.
    pub(crate) fn arm(&mut self, events: &mut Events, done: impl Fn(u64) -> bool) {
        if self.is_armed {
            return;
        }
        let at = match self.entries.front() {
            Some((When::At(ms), _)) => Moment::from_ms(*ms),
            Some((When::After(ms), _)) => events.now().after(*ms),
            Some((When::Done(share), _)) if done(*share) => events.now(),
            Some((When::Done(_), _)) | None => return,
        };
        self.is_armed = true;
        events.push(at, Event::Fault);
    }

    /// Takes the entry that is due.
    pub(crate) fn pop(&mut self) -> Option<Fault> {
        self.is_armed = false;
        self.entries.pop_front().map(|(_, fault)| fault)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_waits_for_the_one_before_it_and_for_its_work() {
        let faults = [(When::After(5), Fault::Crash(0)), (When::Done(500), Fault::Crash(1))];
        let mut schedule = Schedule::new(&faults);
        let mut events = Events::default();
        schedule.arm(&mut events, |_| true);
        schedule.arm(&mut events, |_| true);
        assert!(matches!(events.pop(Moment::from_ms(5)), Some(Event::Fault)));
        assert_eq!((schedule.pop(), events.planned()), (Some(Fault::Crash(0)), 1));
        schedule.arm(&mut events, |share| share < 500);
        assert_eq!(events.planned(), 1);
        schedule.arm(&mut events, |share| share <= 500);
        assert_eq!((events.planned(), schedule.is_over()), (2, false));
        assert_eq!((schedule.pop(), schedule.is_over()), (Some(Fault::Crash(1)), true));
    }
}

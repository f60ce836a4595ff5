//! Display names of nodes. Names are self-chosen, so duplicates get a key prefix appended.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use ffp2p_proto::NodeId;

const MAX_NAMES: usize = 1024;

/// Calls to [`Names::overdue`] before a newcomer is reported without its name.
const MAX_POLLS: u32 = 4;

#[derive(Debug)]
pub(crate) struct Names {
    me: NodeId,
    known: BTreeMap<NodeId, String>,
    /// The order in which names were learnt, for eviction.
    order: VecDeque<NodeId>,
    /// The live workers.
    present: BTreeSet<NodeId>,
    /// Nodes that joined before their names arrived, with their poll counts.
    nameless: BTreeMap<NodeId, u32>,
}

impl Names {
    pub(crate) fn new(me: NodeId, name: String) -> Self {
        Self {
            me,
            known: BTreeMap::from([(me, name)]),
            order: VecDeque::new(),
            present: BTreeSet::new(),
            nameless: BTreeMap::new(),
        }
    }

    /// Records a peer's name. Returns whether its join is still to be reported.
    pub(crate) fn learn(&mut self, peer: NodeId, name: String) -> bool {
        if peer == self.me {
            return false;
        }
        if self.known.insert(peer, name).is_none() {
            self.order.push_back(peer);
        }
        if self.order.len() > MAX_NAMES
            && let Some(oldest) = self.order.pop_front()
        {
            self.known.remove(&oldest);
        }
        self.nameless.remove(&peer).is_some()
    }

    /// Records that a worker joined. Returns whether its name is known: relayed messages may arrive first.
    pub(crate) fn came(&mut self, peer: NodeId) -> bool {
        self.present.insert(peer);
        let named = self.known.contains_key(&peer);
        if !named {
            self.nameless.insert(peer, 0);
        }
        named
    }

    /// Records that a worker left. Returns whether its join was reported.
    pub(crate) fn left(&mut self, peer: NodeId) -> bool {
        self.present.remove(&peer) && self.nameless.remove(&peer).is_none()
    }

    /// Returns the newcomers whose names did not arrive in time.
    pub(crate) fn overdue(&mut self) -> Vec<NodeId> {
        let mut due = Vec::new();
        self.nameless.retain(|peer, polls| {
            *polls += 1;
            if *polls >= MAX_POLLS {
                due.push(*peer);
            }
            *polls < MAX_POLLS
        });
        due
    }

    pub(crate) fn is_own(&self, node: NodeId) -> bool {
        node == self.me
    }

    /// The name of a node's machine. It fetches with other keys than it trains with, so a key would mislead.
    pub(crate) fn of_machine(&self, node: NodeId) -> String {
        self.known.get(&node).cloned().unwrap_or_else(|| node.to_string())
    }

    /// A node's name, plus its key prefix if the name is ambiguous. The prefix alone if the name is
    /// unknown.
    pub(crate) fn of(&self, node: NodeId) -> String {
        let Some(name) = self.known.get(&node) else { return node.to_string() };
        let mut others = self.present.iter().filter(|other| **other != node);
        if others.any(|other| self.known.get(other) == Some(name)) {
            return format!("{name} ({node})");
        }
        name.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(number: u16) -> NodeId {
        let mut bytes = [0; 32];
        bytes[..2].copy_from_slice(&number.to_be_bytes());
        NodeId(bytes)
    }

    #[test]
    fn a_key_is_shown_only_for_an_ambiguous_name() {
        let mut names = Names::new(id(1), "attic".to_owned());
        assert_eq!([names.of(id(1)), names.of(id(2))], ["attic", "00020000"]);
        names.learn(id(2), "attic".to_owned());
        names.learn(id(3), "kitchen".to_owned());
        // The second node is an observer.
        names.came(id(1));
        assert_eq!(names.of(id(1)), "attic");
        assert_eq!((names.is_own(id(1)), names.is_own(id(2))), (true, false));
        names.came(id(2));
        names.came(id(3));
        let all = [1, 2, 3].map(|number| names.of(id(number)));
        assert_eq!(all, ["attic (00010000)", "attic (00020000)", "kitchen"]);
        assert_eq!(names.of_machine(id(2)), "attic");
        // A departed node stays distinguishable.
        assert!(names.left(id(2)) && !names.left(id(2)));
        assert_eq!([names.of(id(1)), names.of(id(2))], ["attic", "attic (00020000)"]);
    }

    #[test]
    fn a_newcomer_is_reported_when_its_name_is_known_or_after_a_while() {
        let mut names = Names::new(id(1), "attic".to_owned());
        assert!(names.came(id(1)));
        for number in 2..=4 {
            assert!(!names.came(id(number)));
        }
        assert!(names.overdue().is_empty());
        assert!(names.learn(id(2), "kitchen".to_owned()));
        assert!(!names.learn(id(2), "kitchen".to_owned()) && names.left(id(2)));
        // Its join was never reported.
        assert!(!names.left(id(3)));
        let polls: Vec<_> = (1..MAX_POLLS).map(|_| names.overdue()).collect();
        assert_eq!(polls.concat(), [id(4)]);
        assert!(names.overdue().is_empty() && names.left(id(4)));
        assert!(names.came(id(2)));
    }

    #[test]
    fn names_are_bounded_and_ours_is_never_evicted() {
        let mut names = Names::new(id(0), "attic".to_owned());
        for number in 1..=MAX_NAMES as u16 + 9 {
            names.learn(id(number), format!("node-{number}"));
        }
        assert_eq!((names.known.len(), names.order.len()), (MAX_NAMES + 1, MAX_NAMES));
        assert_eq!([names.of(id(0)), names.of(id(1))], ["attic", "00010000"]);
        assert_eq!(names.of(id(1033)), "node-1033");
        names.learn(id(0), "thief".to_owned());
        assert_eq!(names.of(id(0)), "attic");
    }
}

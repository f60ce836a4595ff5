//! When a node leaves its run for another one.
//!
//! Rule: it leaves only if little is lost: a run that has just begun, or a demonstration that nobody asked for.

use std::time::Duration;

use ffp2p_proto::Hash;

use crate::spec::Spec;

/// How long a node counts as new: enough to find its peers, and too short to lose much work.
pub(crate) const JOIN_WINDOW: Duration = Duration::from_secs(30);

/// After this long a node stays with its peers: in another group it would have to trust strangers' work.
const SETTLED: Duration = Duration::from_secs(5);

/// Another run that matches the node's flags, and in which it should restart.
#[derive(Debug)]
pub(crate) struct Move {
    pub(crate) spec: Spec,
    /// Its id on the network.
    pub(crate) id: Hash,
    pub(crate) name: Option<String>,
}

#[derive(Debug)]
pub(crate) enum Departure {
    Move(Box<Move>),
    /// The demonstration ends, because somebody has started a real run.
    GiveWay {
        /// The other run, in words.
        to: String,
        /// Whether the demonstration's model is complete.
        is_complete: bool,
    },
}

/// Tests whether a spec matches the node's flags.
pub(crate) struct Fits(pub(crate) Box<dyn Fn(&Spec) -> bool + Send + Sync>);

impl Fits {
    pub(crate) fn accepts(&self, spec: &Spec) -> bool {
        self.0(spec)
    }
}

/// The departures that a node is allowed; by default none.
#[derive(Default)]
pub(crate) struct SwitchPolicy {
    /// The runs that it may move to.
    pub(crate) fits: Option<Fits>,
    pub(crate) gives_way: bool,
}

/// The facts that decide what a node would lose by leaving.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NodeStatus {
    pub(crate) age: Duration,
    pub(crate) is_alone: bool,
    pub(crate) is_durable: bool,
    pub(crate) has_private_data: bool,
    pub(crate) is_training: bool,
    /// Whether it writes the model to a file, which the next run would replace.
    pub(crate) has_out: bool,
}

impl NodeStatus {
    pub(crate) fn is_new(self) -> bool {
        self.age < JOIN_WINDOW
    }

    pub(crate) fn allows_move(self) -> bool {
        self.is_training
            && match self.is_alone {
                true => self.is_new() || self.is_durable,
                false if self.has_private_data => self.is_new(),
                false => self.age < SETTLED,
            }
    }

    pub(crate) fn allows_giving_way(self) -> bool {
        self.is_training || self.is_durable && !self.has_out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_demonstration_gives_way_unless_its_finished_model_would_be_lost() {
        let status = |is_training, is_durable, has_out| NodeStatus {
            age: 100 * JOIN_WINDOW,
            is_alone: false,
            is_durable,
            has_private_data: false,
            is_training,
            has_out,
        };
        assert!(status(true, false, true).allows_giving_way());
        assert!(!status(true, false, true).allows_move());
        assert!(status(false, true, false).allows_giving_way());
        assert!(!status(false, false, false).allows_giving_way(), "it is in memory only");
        assert!(!status(false, true, true).allows_giving_way(), "its file would be replaced");
    }
}

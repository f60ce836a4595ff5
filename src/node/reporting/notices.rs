//! Turns the notices of the state machine into events.

use ffp2p_proto::{Checkpoint, Lease, NodeId, Notice, Role, Task};

use super::Reporter;
use crate::{events::Event, ff::Objective, model::eval_event};

impl Reporter {
    /// Reports a notice from the state machine. The shell handles completion.
    pub(in crate::node) fn on_notice(&mut self, notice: Notice) {
        let event = match notice {
            // An observer that comes or goes makes no difference to the run.
            Notice::PeerJoined { role: Role::Observer | Role::Onlooker, .. }
            | Notice::PeerLeft { role: Role::Observer | Role::Onlooker, .. }
            | Notice::Complete(_) => return,
            Notice::PeerJoined { peer, .. } => {
                self.network.on_arrival();
                self.had_peers = true;
                self.effort.is_shared = true;
                self.takeovers.joined(peer);
                if !self.names.came(peer) {
                    return;
                }
                self.peer_event(peer, "joined")
            }
            Notice::PeerLeft { peer, goodbye, .. } => {
                self.network.on_departure(goodbye);
                self.takeovers.left(peer, goodbye);
                if !self.names.left(peer) {
                    return;
                }
                self.peer_event(peer, if goodbye { "left" } else { "silent" })
            }
            Notice::Owner(lease) => self.owner_event(lease),
            Notice::Chapter(checkpoint) => self.chapter_event(checkpoint),
            Notice::Score(score) => eval_event(&self.spec, &score),
            Notice::Corrected { chapter, against } => return self.corrected(chapter, against),
            Notice::Uncorrected { chapter } => {
                return self.note(format!(
                    "chapter {chapter} failed an audit, and the run cannot be repaired: start it \
                     again with --secret, and give the secret only to people you trust"
                ));
            }
            Notice::Accused { by, chapter } => {
                return self.note_about(
                    by,
                    &format!(
                        "has computed chapter {chapter}, which this machine trained, with another result, and ignores \
                         this one from now on. Perhaps this machine's memory or processor makes mistakes (overclocked?), or \
                         this is another version of the program"
                    ),
                );
            }
            Notice::Blame { peer, reason } => {
                return self.note_about(peer, &format!("sent {reason}; ignored"));
            }
        };
        self.sink.on_event(&event);
    }

    /// Reports a chapter that failed its audit.
    fn corrected(&mut self, chapter: u64, against: Option<NodeId>) {
        self.is_complete = false;
        let whose = against.map_or("its origin is unknown".to_owned(), |peer| {
            format!("it is the work of {}", self.names.of(peer))
        });
        self.note(format!(
            "chapter {chapter} failed an audit ({whose}); the run continues from the correct result"
        ));
    }

    fn owner_event(&mut self, lease: Lease) -> Event {
        let peer = lease.owner.to_string();
        let term = lease.term.0;
        let name = self.names.of(lease.owner);
        let own = self.names.is_own(lease.owner);
        match lease.task {
            Task::Shard(shard) => {
                self.takeovers.assign(shard, lease);
                Event::Owner { shard: shard.0, peer, name, own, term }
            }
            Task::Branch { chapter, branch } => {
                let from = self.takeovers.assign_branch(lease.task, lease.owner);
                let from = from.map(|(peer, reason)| self.former(peer, reason));
                // Scripts expect the field in softmax runs, whose number of branches depends on their length.
                let network = &self.spec.network;
                let branch = (network.branches > 1 || network.objective == Objective::Softmax)
                    .then_some(branch);
                Event::ChapterOwner { chapter, branch, peer, name, own, term, from }
            }
        }
    }

    fn chapter_event(&self, checkpoint: Checkpoint) -> Event {
        Event::Chapter {
            shard: checkpoint.shard.0,
            chapter: self.plan.chapter_ending(checkpoint.step),
            loss: checkpoint.loss_micro as f64 / 1e6,
            peer: checkpoint.by.to_string(),
        }
    }
}

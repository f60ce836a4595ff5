//! The machine that each peer has proved, passed from the handshake to the event loop.

use std::collections::VecDeque;
use std::sync::Arc;

use libp2p::PeerId;
use parking_lot::Mutex;

use super::machine::MachineId;

/// More than can be between their handshake and their connection event. A forgotten peer is disconnected.
const MAX_PEERS: usize = 256;

#[derive(Clone, Debug, Default)]
pub(crate) struct Certified(Arc<Mutex<VecDeque<(PeerId, MachineId)>>>);

impl Certified {
    pub(super) fn note(&self, peer: PeerId, machine: MachineId) {
        let mut latest = self.0.lock();
        latest.push_front((peer, machine));
        latest.truncate(MAX_PEERS);
    }

    pub(crate) fn machine_of(&self, peer: &PeerId) -> Option<MachineId> {
        self.0.lock().iter().find(|(other, _)| other == peer).map(|(_, machine)| *machine)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_peers_are_known() {
        let certified = Certified::default();
        let machine = MachineId([1; 32]);
        let peers = [(); MAX_PEERS + 1].map(|()| PeerId::random());
        peers.iter().for_each(|peer| certified.note(*peer, machine));
        assert_eq!([0, 1].map(|at| certified.machine_of(&peers[at])), [None, Some(machine)]);
    }
}

//! Decides whether a machine keeps all photos of a tuning for the others, or fetches only those that it reads.
//!
//! Keepers have the whole set, not a part each: it is then lost only if all of them leave at once. With parts, the same
//! traffic would lose some part whenever a few machines of a large room leave together.
//!
//! Rule: machines take turns by rendezvous hash, and the turn passes over those that make no progress.

use std::collections::BTreeMap;

use crate::{Hash, Time, requests::MachineKey};

/// The machines that have the whole set, including the first. In a room of this size, all do.
pub const COPIES: usize = 4;

/// A keeper that gets no piece for this long is passed over.
const PATIENCE_MS: u64 = 60_000;

/// The order in which machines become keepers of a set, the lowest first.
pub fn rank(set: Hash, machine: MachineKey) -> Hash {
    Hash::of(&[set.0, machine].concat())
}

#[derive(Clone, Copy, Debug)]
struct Keeper {
    fewest_missing: usize,
    /// When its turn began, or it last got a piece.
    since: Time,
}

/// One machine's view of who keeps a set.
#[derive(Debug)]
pub struct Keepers {
    set: Hash,
    me: MachineKey,
    pieces: usize,
    /// The machines that have had the turn. The limit on connections bounds them.
    others: BTreeMap<MachineKey, Keeper>,
    is_keeper: bool,
}

impl Keepers {
    pub fn new(set: Hash, me: MachineKey, pieces: usize) -> Self {
        Self { set, me, pieces, others: BTreeMap::new(), is_keeper: false }
    }

    /// Whether this machine is to fetch the whole set now. `room` has the other machines of the run, each with the number of
    /// pieces that it lacks, and `missing` is the number that this one lacks.
    pub fn decide(
        &mut self,
        room: &BTreeMap<MachineKey, usize>,
        missing: usize,
        now: Time,
    ) -> bool {
        self.others.retain(|machine, _| room.get(machine).is_some_and(|missing| *missing > 0));
        let mut copies = room.values().filter(|missing| **missing == 0).count();
        let mine = rank(self.set, self.me);
        let lacking = room.iter().filter(|(_, missing)| **missing > 0);
        let mut before = Vec::from_iter(lacking.map(|peer| (rank(self.set, *peer.0), peer)));
        before.retain(|(rank, _)| *rank < mine);
        before.sort_unstable();

        for (_, (machine, &missing)) in before {
            if copies >= COPIES {
                break;
            }
            let fresh = Keeper { fewest_missing: missing, since: now };
            let keeper = self.others.entry(*machine).or_insert(fresh);
            if missing < keeper.fewest_missing {
                *keeper = fresh;
            }
            copies += usize::from(now.since(keeper.since) < PATIENCE_MS);
        }
        // A newcomer does not displace a keeper that is nearer to a whole copy than to none.
        self.is_keeper = copies < COPIES || (self.is_keeper && 2 * missing < self.pieces);
        self.is_keeper
    }

    /// Whether the decision depends on this machine's progress.
    pub fn watches(&self, machine: &MachineKey) -> bool {
        self.others.contains_key(machine)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::Rng;

    const PIECES: usize = 100;

    struct Machine {
        keepers: Keepers,
        missing: usize,
        /// It never fetches, as an onlooker or a key that only takes up a place.
        is_idle: bool,
    }

    struct Room {
        machines: Vec<Machine>,
        rng: Rng,
        now: Time,
    }

    impl Room {
        /// The first machine has the set.
        fn new(seed: u64, size: usize, idle: usize) -> Self {
            let set = Hash::of(&seed.to_le_bytes());
            let machine = |number: usize| Machine {
                keepers: Keepers::new(set, [number as u8; 32], PIECES),
                missing: if number == 0 { 0 } else { PIECES },
                is_idle: number >= size,
            };
            let machines = (0..size + idle).map(machine).collect();
            Self { machines, rng: Rng::new(seed, "keepers"), now: Time(0) }
        }

        /// Returns the number of whole copies, and checks that no other machine has fetched anything.
        fn run(&mut self, seconds: u64) -> usize {
            for _ in 0..seconds / 10 {
                self.now.0 += 10_000;
                let all = self.machines.iter().map(|it| (it.keepers.me, it.missing));
                let all = BTreeMap::from_iter(all);
                for machine in self.machines.iter_mut().filter(|it| it.missing > 0 && !it.is_idle) {
                    let mut room = all.clone();
                    room.remove(&machine.keepers.me);
                    if machine.keepers.decide(&room, machine.missing, self.now) {
                        let fetched = self.rng.between(5, 20) as usize;
                        machine.missing = machine.missing.saturating_sub(fetched);
                    }
                }
            }
            assert!(self.machines.iter().all(|machine| [0, PIECES].contains(&machine.missing)));
            self.machines.iter().filter(|machine| machine.missing == 0).count()
        }
    }

    #[test]
    fn a_room_makes_few_copies_and_replaces_each_that_is_lost() {
        for (seed, size) in (0..).zip([2, 3, 4, 5, 8, 16, 32, 64]) {
            let mut room = Room::new(seed, size, 0);
            assert_eq!(room.run(300), size.min(COPIES), "{size}");
            for _ in 0..(size - 1).min(3) {
                let holder = room.machines.iter().position(|machine| machine.missing == 0);
                room.machines.remove(holder.unwrap());
                assert_eq!(room.run(200), room.machines.len().min(COPIES), "{size}");
            }
        }
    }

    #[test]
    fn the_turn_passes_over_machines_that_fetch_nothing() {
        for seed in 0..10 {
            assert_eq!(Room::new(seed, 6, 10).run(1000), COPIES, "seed {seed}");
        }
    }

    #[test]
    fn only_a_keeper_that_is_nearly_done_goes_on_when_others_are_done() {
        let whole = BTreeMap::from_iter((1..=COPIES as u8).map(|number| ([number; 32], 0)));
        for (missing, goes_on) in [(10, true), (90, false)] {
            let mut keepers = Keepers::new(Hash([0; 32]), [0; 32], PIECES);
            assert!(!keepers.decide(&whole, missing, Time(0)));
            assert!(keepers.decide(&BTreeMap::new(), missing, Time(0)));
            assert_eq!(keepers.decide(&whole, missing, Time(0)), goes_on);
        }
    }
}

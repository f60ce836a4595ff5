//! Whole runs in the simulator. Each must end with the sequential run's model, despite all faults.
//!
//! A tenth of the seeds run by default, all with `FFP2P_LONG_TESTS=1`, and n with `SEEDS=n`. `SEED=n`
//! replays one and shows its last events (`LINES=n` of them, `WIDTH=n` characters each). `FRESH=n` derives
//! other seeds from n.

mod byzantine;
mod chapters;
mod faults;
mod faulty;
mod federated;
mod large_rooms;
mod pauses;
mod promises;
mod room;
mod support;
mod sweeps;
mod unequal;
mod waste;
mod weak_links;

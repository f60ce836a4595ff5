//! Stand-ins for a node's shell and peers, shared by unit tests, the fuzzer and the simulator.

#[cfg(any(test, fuzzing))]
pub mod fuzz;
pub(crate) mod messages;
pub(crate) mod shell;

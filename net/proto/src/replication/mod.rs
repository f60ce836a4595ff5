//! Copies of checkpoints: who holds them, what is fetched when, what is forgotten.
//!
//! Rule: what must not be lost is held by enough peers; what nobody can need any more is forgotten;
//! what nobody waits for holds nothing up.

pub(crate) mod checkpoint_eviction;
pub(crate) mod fetch_pace;
pub(crate) mod fetches;
pub(crate) mod replicas;

//! Replicas of checkpoints: their holders, fetches and eviction.

pub(crate) mod checkpoint_eviction;
pub(crate) mod fetch_pace;
pub(crate) mod fetches;
pub(crate) mod replicas;
pub(crate) mod speed_tests;

//! Numbers that peers cannot predict.

use std::hash::{BuildHasher as _, RandomState};

/// `RandomState` has random keys, which peers cannot learn.
pub(crate) fn private_seed() -> u64 {
    RandomState::new().hash_one(())
}

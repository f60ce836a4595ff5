//! What the library asks of the operating system: threads, time, entropy, the user's folders, valid file names and the machine's name.

pub(crate) mod activity;
pub(crate) mod control;
pub(crate) mod file_names;
pub(crate) mod folders;
#[cfg(feature = "net")]
pub(crate) mod naming;
pub mod pool;
#[cfg(feature = "cli")]
pub(crate) mod writable;

#[cfg(feature = "net")]
use std::{
    hash::{BuildHasher as _, RandomState},
    time::SystemTime,
};

/// A time of the wall clock, as the number that stamps are made from.
#[cfg(feature = "net")]
pub(crate) fn unix_ms(time: SystemTime) -> u64 {
    time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}

#[cfg(feature = "net")]
pub(crate) fn now_ms() -> u64 {
    unix_ms(SystemTime::now())
}

/// A number that peers cannot predict, because `RandomState` has random keys.
#[cfg(feature = "net")]
pub(crate) fn private_seed() -> u64 {
    RandomState::new().hash_one(())
}

//! The wall clock, as the number that stamps are made from.

use std::time::SystemTime;

pub(crate) fn unix_ms(time: SystemTime) -> u64 {
    time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}

pub(crate) fn now_ms() -> u64 {
    unix_ms(SystemTime::now())
}

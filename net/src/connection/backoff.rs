//! Exponential backoff. Jitter keeps two nodes whose dials collided from colliding again.

use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::time::Duration;

use libp2p::PeerId;

use crate::io::transport::DIAL_TIMEOUT;

/// The longest backoff, before jitter.
pub(crate) const MAX_BACKOFF: Duration = Duration::from_secs(3);

// At the longest backoff, attempts must not overlap.
const _: () = assert!(DIAL_TIMEOUT.as_millis() < MAX_BACKOFF.as_millis());

const MAX_DOUBLINGS: u32 = 4;

/// `first`, doubled per attempt up to [`MAX_BACKOFF`], plus up to 50 % jitter seeded by both endpoints.
pub(crate) fn backoff(first: Duration, attempts: u32, own: PeerId, other: impl Hash) -> Duration {
    let doublings = attempts.saturating_sub(1).min(MAX_DOUBLINGS);
    let even = first.saturating_mul(1 << doublings).min(MAX_BACKOFF);
    let mut hasher = DefaultHasher::new();
    (own, other, attempts).hash(&mut hasher);
    even + (even / 2).mul_f64((hasher.finish() >> 11) as f64 / (1u64 << 53) as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jitter_differs_between_two_peers() {
        let one = PeerId::random();
        let other = PeerId::random();
        let first = Duration::from_secs(1);
        for attempts in 1..10 {
            let ours = backoff(first, attempts, one, other);
            let theirs = backoff(first, attempts, other, one);
            assert_ne!(ours, theirs);
            assert_eq!(ours, backoff(first, attempts, one, other));
            assert!(ours >= first && ours.max(theirs) <= MAX_BACKOFF + MAX_BACKOFF / 2);
        }
    }
}

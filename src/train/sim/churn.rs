//! Random crashes and restarts. Each machine has its own random stream, so adding one does not affect the others.

use ffp2p_proto::sim::{Fault, Rng, When};

/// The rate at which machines crash.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Churn {
    /// Mean crashes per machine and hour of uptime.
    pub per_hour: f64,
}

/// Shortest absence of a machine that crashed, ms: a restart.
const SHORTEST_MS: u64 = 5_000;

/// Longest absence of a machine that crashed, ms: its user has to notice.
const LONGEST_MS: u64 = 60_000;

/// Crashes of one machine per hour, at most.
pub const MAX_PER_HOUR: f64 = 600.0;

impl Churn {
    /// The crashes and starts of `machines` machines in the first `seconds`, in order. A machine that
    /// comes back has kept nothing, as without a store.
    #[must_use]
    pub(super) fn schedule(self, seed: u64, machines: usize, seconds: f64) -> Vec<(When, Fault)> {
        if self.per_hour <= 0.0 {
            return Vec::new();
        }

        let mut faults = Vec::new();
        for machine in 0..machines {
            let rng = &mut Rng::new(seed, &format!("crashes {machine}"));
            let mut now = 0;
            loop {
                // Uniform in (0, 1], so the logarithm is finite.
                let draw = (1 + rng.below(1_000_000_000)) as f64 / 1e9;
                now += (-libm::log(draw) * 3.6e6 / self.per_hour) as u64;
                if now as f64 >= seconds * 1e3 {
                    break;
                }
                faults.push((now, machine, Fault::Crash(machine)));
                now += rng.between(SHORTEST_MS, LONGEST_MS);
                faults.push((now, machine, Fault::Start { machine, disk: false }));
            }
        }
        faults.sort_by_key(|&(at, machine, _)| (at, machine));
        faults.into_iter().map(|(at, _, fault)| (When::At(at), fault)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn machines_crash_as_often_as_asked() {
        assert!(Churn::default().schedule(1, 9, 1e6).is_empty());
        let faults = Churn { per_hour: 6.0 }.schedule(1, 10, 36_000.0);
        let crashes = faults.iter().filter(|(_, fault)| matches!(fault, Fault::Crash(_))).count();
        assert!((450..650).contains(&crashes), "{crashes}");
        assert_eq!(faults, Churn { per_hour: 6.0 }.schedule(1, 10, 36_000.0));
        let fewer = Churn { per_hour: 6.0 }.schedule(1, 1, 36_000.0);
        assert!(
            fewer.iter().all(|fault| faults.contains(fault)),
            "a machine's crashes are its own"
        );
    }
}

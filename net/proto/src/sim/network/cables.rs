//! The cables between machines, and their weather: delay, loss, duplication, reordering and cuts.
//!
//! A cut takes effect at once and loses the messages in flight, but the ends notice it late.

use std::collections::{BTreeMap, BTreeSet};

use crate::sim::events::Moment;
use crate::sim::rng::Rng;

/// The time in which a machine notices that another one came, ms.
const DISCOVERY_MS: (u64, u64) = (30, 1_200);

/// The time in which a machine notices that a connection was reset, ms.
const RESET_MS: (u64, u64) = (1, 60);

/// The time in which a machine notices that nothing answers any more, ms.
const TIMEOUT_MS: (u64, u64) = (500, 8_000);

/// The most by which a stray copy of a message is late, ms, in bad weather.
pub(crate) const STRAY_MS: u64 = 8_000;

/// Why a link changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// It can be used (again).
    Found,
    /// One end closed it.
    Closed,
    /// It went dead.
    Dead,
}

/// The moments until which a machine's cable is busy with blobs.
#[derive(Debug, Default)]
struct BusyUntil {
    outward: Moment,
    inward: Moment,
}

#[derive(Debug)]
pub(crate) struct Cables {
    weather: Weather,
    rng: Rng,
    /// Latency in microseconds by (lower machine, higher machine).
    latency: BTreeMap<(usize, usize), u64>,
    /// Directions in which nothing passes.
    cuts: BTreeSet<(usize, usize)>,
    /// How long each machine's cable is busy.
    busy: BTreeMap<usize, BusyUntil>,
    /// Bytes per ms of the machines whose cable differs from the weather's.
    rates: BTreeMap<usize, u64>,
    /// Until when the medium is busy, if all machines share one.
    medium: Option<Moment>,
}

impl Cables {
    pub(crate) fn new(seed: u64, weather: Weather) -> Self {
        Self {
            weather,
            rng: Rng::new(seed, "network"),
            latency: BTreeMap::new(),
            cuts: BTreeSet::new(),
            busy: BTreeMap::new(),
            rates: BTreeMap::new(),
            medium: None,
        }
    }

    /// Changes the weather; latencies of links already in use stay.
    pub(crate) fn set_weather(&mut self, weather: Weather) {
        self.weather = weather;
    }

    pub(crate) fn set_rate(&mut self, machine: usize, bytes_per_ms: u64) {
        self.rates.insert(machine, bytes_per_ms.max(1));
    }

    pub(crate) fn share_medium(&mut self) {
        self.medium.get_or_insert_default();
    }

    pub(crate) fn is_one_medium(&self) -> bool {
        self.medium.is_some()
    }

    /// Lets nothing pass from any of `from` to any of `to` any more.
    pub(crate) fn cut(&mut self, from: &[usize], to: &[usize]) {
        self.cuts.extend(
            from.iter().flat_map(|&sender| to.iter().map(move |&receiver| (sender, receiver))),
        );
    }

    pub(crate) fn heal(&mut self) {
        self.cuts.clear();
    }

    /// Whether something passes in this direction.
    pub(crate) fn is_open(&self, from: usize, to: usize) -> bool {
        !self.cuts.contains(&(from, to))
    }

    /// A connection needs both directions.
    pub(crate) fn can_connect(&self, a: usize, b: usize) -> bool {
        self.is_open(a, b) && self.is_open(b, a)
    }

    /// The time that one copy takes in this direction, microseconds.
    pub(crate) fn delay(&mut self, from: usize, to: usize) -> u64 {
        let (low, high) = self.weather.latency;
        let rng = &mut self.rng;
        let jitter = self.weather.jitter;
        let link = (from.min(to), from.max(to));
        let base = *self.latency.entry(link).or_insert_with(|| rng.between(low, high));
        base + self.rng.between(0, jitter)
    }

    /// Whether this copy is lost.
    pub(crate) fn loses(&mut self) -> bool {
        self.rng.hit(self.weather.loss)
    }

    /// Whether a failure shows at once (a reset) and not by a timeout only.
    pub(crate) fn resets(&mut self) -> bool {
        self.rng.hit(500)
    }

    /// The delays, in microseconds, of the copies of one message along `path`: empty when it is lost,
    /// two when it is repeated.
    pub(crate) fn copies(&mut self, path: &[usize]) -> Vec<u64> {
        let mut delays = Vec::new();
        let count = if self.rng.hit(self.weather.repeats) { 2 } else { 1 };
        for _ in 0..count {
            let stray = self.rng.hit(self.weather.stray);
            let late = if stray { self.rng.below(self.weather.stray_ms) } else { 0 };
            let mut delay = late * 1_000;
            let arrives = path.windows(2).all(|hop| {
                delay += self.delay(hop[0], hop[1]);
                !self.loses()
            });
            if arrives {
                delays.push(delay);
            }
        }
        delays
    }

    /// The moment at which a blob of `size` bytes that is sent now has arrived.
    pub(crate) fn transfer(&mut self, from: usize, to: usize, size: u64, now: Moment) -> Moment {
        let delay = self.delay(from, to);
        self.occupy(from, to, size, now).after_us(delay)
    }

    /// Occupies both cables with `size` bytes. Returns the end of the transfer, without latency.
    pub(crate) fn occupy(&mut self, from: usize, to: usize, size: u64, now: Moment) -> Moment {
        if self.weather.bytes_per_ms == 0 {
            return now;
        }
        let [sending, receiving] = [from, to].map(|machine| {
            size * 1_000 / self.rates.get(&machine).unwrap_or(&self.weather.bytes_per_ms)
        });
        if let Some(medium) = &mut self.medium {
            *medium = (*medium).max(now).after_us(sending.max(receiving));
            return *medium;
        }
        let out = &mut self.busy.entry(from).or_default().outward;
        let begin = (*out).max(now);
        *out = begin.after_us(sending);
        // The first byte comes in as soon as it went out. A slower sender leaves room for others meanwhile.
        let inward = &mut self.busy.entry(to).or_default().inward;
        *inward = (*inward).max(if sending > receiving { now } else { begin }).after_us(receiving);
        (*inward).max(begin.after_us(sending))
    }

    /// The time in which an end of a link notices what happened to it, ms.
    pub(crate) fn notice_ms(&mut self, cause: Cause) -> u64 {
        let (low, high) = match cause {
            Cause::Found => DISCOVERY_MS,
            Cause::Closed => RESET_MS,
            Cause::Dead => TIMEOUT_MS,
        };
        self.rng.between(low, high)
    }
}

/// The quality of a network: latency, loss, repeats, strays and bandwidth.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Weather {
    /// Copies lost, per mille.
    pub loss: u64,
    /// Messages that arrive twice, per mille.
    pub repeats: u64,
    /// Bounds of the latencies of links, microseconds; each link has one of its own.
    pub latency: (u64, u64),
    /// Every copy is later by up to this much, microseconds: so copies overtake each other.
    pub jitter: u64,
    /// Copies that come very late, per mille.
    pub stray: u64,
    /// The most by which a stray copy is late, ms.
    pub stray_ms: u64,
    /// Bytes that a machine's cable carries in a millisecond each way, one blob after the other; 0
    /// for no limit.
    pub bytes_per_ms: u64,
}

impl Weather {
    /// A good LAN.
    pub const CALM: Self = Self {
        loss: 0,
        repeats: 0,
        latency: (1_000, 3_000),
        jitter: 2_000,
        stray: 0,
        stray_ms: STRAY_MS,
        bytes_per_ms: 0,
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cut_may_have_one_direction_and_heals() {
        let mut cables = Cables::new(1, Weather::CALM);
        cables.cut(&[0], &[1, 2]);
        assert!(!cables.is_open(0, 1) && cables.is_open(1, 0) && !cables.can_connect(1, 0));
        assert!(cables.can_connect(1, 2));
        cables.heal();
        assert!(cables.is_open(0, 1));
    }

    #[test]
    fn copies_are_lost_and_repeated_about_as_often_as_asked() {
        let weather = Weather { loss: 300, repeats: 100, ..Weather::CALM };
        let mut cables = Cables::new(2, weather);
        let fates: Vec<usize> = (0..1000).map(|_| cables.copies(&[0, 1]).len()).collect();
        let lost = fates.iter().filter(|&&copies| copies == 0).count();
        let twice = fates.iter().filter(|&&copies| copies == 2).count();
        assert!((200..400).contains(&lost) && (20..100).contains(&twice), "{lost} {twice}");
    }

    #[test]
    fn a_narrow_link_carries_one_blob_after_the_other() {
        let weather = Weather { bytes_per_ms: 10, jitter: 0, ..Weather::CALM };
        let mut cables = Cables::new(3, weather);
        let mut arrives = |from, to| cables.occupy(from, to, 100, Moment(0)).ms();
        assert_eq!((arrives(0, 1), arrives(0, 1)), (10, 20));
        assert_eq!(arrives(0, 2), 30, "a machine has one cable for all");
        assert_eq!(arrives(3, 1), 30, "and one way in");
        assert_eq!(arrives(1, 0), 10, "both ways at once");
    }
}

//! A machine's link: bandwidth, delay and loss. Connections are TCP, so loss causes delay and lowers throughput.

use std::str::FromStr;

use ffp2p_proto::sim::Weather;

/// A machine's link to all others, both directions alike.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Link {
    /// Megabits per second.
    pub mbit: f64,
    /// Milliseconds from one machine to another, one way.
    pub ms: f64,
    /// Lost packets, percent.
    pub loss: f64,
}

/// Whether machines can send at the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Medium {
    Switched,
    /// All take turns on one link, as on Wi-Fi.
    Shared,
}

/// Fraction of the bytes on a cable that are payload.
const PAYLOAD: f64 = 0.94;

/// Payload of a packet, bytes.
const PACKET: f64 = 1448.0;

/// The timeout after which the lost tail of a message is resent.
const RETRANSMIT_MS: u64 = 200;

/// Two kernels and a switch.
const MIN_DELAY_MS: f64 = 0.1;

impl Link {
    const LAN: Self = Self { mbit: 1000.0, ms: MIN_DELAY_MS, loss: 0.0 };
    const WIFI: Self = Self { mbit: 100.0, ms: 3.0, loss: 0.1 };

    /// The throughput of one connection: the line rate or TCP's limit under loss (Mathis et al. 1997), whichever is
    /// less.
    pub(super) fn bytes_per_ms(self) -> f64 {
        let cable = self.mbit * 125.0 * PAYLOAD;
        let round_trip = 2.0 * self.ms.max(MIN_DELAY_MS);
        let lossy = PACKET / round_trip * 1.22 / libm::sqrt(self.loss / 100.0);
        cable.min(lossy).max(1.0)
    }

    /// The simulator's link.
    pub(super) fn weather(self) -> Weather {
        let us = (self.ms.max(MIN_DELAY_MS) * 1e3) as u64;
        Weather {
            latency: (us, us),
            jitter: us / 10,
            stray: (self.loss * 10.0) as u64,
            stray_ms: RETRANSMIT_MS,
            bytes_per_ms: self.bytes_per_ms() as u64,
            ..Weather::CALM
        }
    }
}

/// Text that does not describe a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "write lan, wifi or MBIT/MS[/LOSS]: megabits a second (0.1 to 400000), milliseconds one way (0 to 1000), packets lost in percent (0 to 20), as in 100/3/0.1"
)]
pub struct LinkError;

impl FromStr for Link {
    type Err = LinkError;

    fn from_str(text: &str) -> Result<Self, LinkError> {
        if text == "lan" {
            return Ok(Self::LAN);
        }
        if text == "wifi" {
            return Ok(Self::WIFI);
        }

        let parts: Result<Vec<f64>, _> = text.split('/').map(f64::from_str).collect();
        let link = match parts.as_deref() {
            Ok(&[mbit, ms]) => Self { mbit, ms, loss: 0.0 },
            Ok(&[mbit, ms, loss]) => Self { mbit, ms, loss },
            _ => return Err(LinkError),
        };
        let fits = (0.1..=400_000.0).contains(&link.mbit)
            && (0.0..=1_000.0).contains(&link.ms)
            && (0.0..=20.0).contains(&link.loss);
        if fits { Ok(link) } else { Err(LinkError) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_is_a_name_or_numbers() {
        assert_eq!("lan".parse(), Ok(Link::LAN));
        assert_eq!("100/3/0.1".parse(), Ok(Link::WIFI));
        assert_eq!("50/2".parse(), Ok(Link { mbit: 50.0, ms: 2.0, loss: 0.0 }));
        for wrong in ["", "LAN", "5", "1/2/3/4", "0/1", "1/-1", "9/9/50", "nan/1", "inf/1", "a/b"] {
            assert_eq!(wrong.parse::<Link>(), Err(LinkError), "{wrong}");
        }
    }

    #[test]
    fn loss_lowers_throughput_and_delays_messages() {
        let clean = Link { loss: 0.0, ..Link::WIFI };
        assert!(Link::WIFI.bytes_per_ms() < clean.bytes_per_ms());
        assert_eq!((clean.weather().stray, Link::WIFI.weather().stray), (0, 1));
        assert_eq!(Link::LAN.weather().latency, (100, 100));
    }
}

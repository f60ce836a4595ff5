//! Compares the speed of two paths to a peer, and finds paths that drop large packets.
//!
//! A probe needs no protocol of its own: it proposes long, unknown protocol names in libp2p's
//! multistream-select negotiation and times the refusals. It does not authenticate the peer.
//!
//! A probe needs no code and no run. It tests one direction; `doctor` on the other machine tests the other.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures::{AsyncReadExt as _, AsyncWriteExt as _};
use libp2p::tcp::tokio::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use super::interfaces::Interfaces;
use crate::io::transport::{DIAL_TIMEOUT, connect};

/// The first frame of both sides.
const HELLO: &[u8] = b"\x13/multistream/1.0.0\n";

/// The answer to an unknown protocol.
const REFUSAL: &[u8] = b"\x03na\n";

/// Bytes of a proposal: just below the negotiation's limit.
const PROPOSAL: usize = 125 << 7;

/// Proposals in each burst of a measurement: 240 kB in all.
const BURSTS: [u32; 4] = [1, 2, 4, 8];

/// No burst begins after this time, so that a slow link stays free for heartbeats.
const TIME_BUDGET: Duration = Duration::from_millis(100);

/// Measurements of each path. The best counts, because load only ever adds time.
const ROUNDS: usize = 6;

/// Pause between rounds, so that one transfer of the run does not spoil them all.
const PAUSE: Duration = Duration::from_millis(150);

/// Proposals that fit the usual packet sizes, up to jumbo frames, beside the headers of IPv6 and TCP.
const PACKET_STEPS: [usize; 8] = [128, 500, 900, 1200, 1320, 1420, 4000, 8900];

/// A refusal takes milliseconds. The peer ends a handshake after [`DIAL_TIMEOUT`].
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Unreachable,
    /// Both addresses use the same link.
    SameLink,
    /// The time for all bursts on each path.
    Times {
        current: Duration,
        other: Duration,
    },
}

/// Compares two addresses of a peer. Those behind one interface of ours are measured only if `is_second_adapter`.
pub(super) async fn compare(
    current: SocketAddr,
    other: SocketAddr,
    interfaces: &Interfaces,
    is_second_adapter: bool,
) -> io::Result<Outcome> {
    let source = async |to| timeout(DIAL_TIMEOUT, connect(to)).await??.0.local_addr();
    if interfaces.share_interface(source(other).await?.ip(), source(current).await?.ip())
        && !is_second_adapter
    {
        return Ok(Outcome::SameLink);
    }

    let mut best = [Duration::MAX; 2];
    for _ in 0..ROUNDS {
        for (best, to) in best.iter_mut().zip([current, other]) {
            *best = timeout(DIAL_TIMEOUT, measure(to)).await??.min(*best);
        }
        sleep(PAUSE).await;
    }
    Ok(Outcome::Times { current: best[0], other: best[1] })
}

/// If full packets do not reach a peer although small ones do, the size of the largest proposal that did.
pub(crate) async fn packet_limit(to: SocketAddr) -> Option<usize> {
    // Once may be a lossy link or a busy peer.
    for _ in 0..2 {
        if arrives(to, PROPOSAL).await? {
            return None;
        }
    }

    let mut largest = None;
    for size in PACKET_STEPS {
        if !arrives(to, size).await? {
            break;
        }
        largest = Some(size);
    }
    largest
}

/// Whether a proposal of this size is answered; `None` if not even the first small frame is, or if the peer hangs up.
async fn arrives(to: SocketAddr, size: usize) -> Option<bool> {
    let mut stream = timeout(DIAL_TIMEOUT, greet(to)).await.ok()?.ok()?;
    let answer = timeout(REFUSAL_TIMEOUT, exchange(&mut stream, &proposal(size), REFUSAL)).await;
    match answer {
        Ok(answered) => answered.ok().map(|()| true),
        Err(_timeout) => Some(false),
    }
}

async fn greet(to: SocketAddr) -> io::Result<TcpStream> {
    let mut stream = connect(to).await?;
    exchange(&mut stream, HELLO, HELLO).await?;
    Ok(stream)
}

/// A frame with an unknown protocol name of 128 bytes or more, whose length takes two bytes as a varint.
fn proposal(size: usize) -> Vec<u8> {
    let name = format!("{:-<1$}\n", "/ffp2p/probe/", size - 1);
    [&[size as u8 | 0x80, (size >> 7) as u8], name.as_bytes()].concat()
}

/// The time for all bursts; extrapolated on a slow link.
async fn measure(to: SocketAddr) -> io::Result<Duration> {
    let mut stream = greet(to).await?;
    let proposal = proposal(PROPOSAL);

    let began = Instant::now();
    let mut sent = 0;
    for burst in BURSTS {
        exchange(&mut stream, &proposal.repeat(burst as usize), &REFUSAL.repeat(burst as usize))
            .await?;
        sent += burst;
        if began.elapsed() > TIME_BUDGET {
            break;
        }
    }
    Ok(began.elapsed() * BURSTS.iter().sum::<u32>() / sent)
}

async fn exchange(stream: &mut TcpStream, sent: &[u8], expected: &[u8]) -> io::Result<()> {
    stream.write_all(sent).await?;
    let mut answer = vec![0; expected.len()];
    stream.read_exact(&mut answer).await?;
    if answer == expected { Ok(()) } else { Err(io::ErrorKind::InvalidData.into()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_node_answers_a_probe() {
        let listen = crate::Listen::At(vec!["127.0.0.1:0".parse().unwrap()]);
        let config = crate::Config { listen, mdns: false, ..Default::default() };
        let (node, mut events) =
            crate::spawn(config, std::sync::Arc::new(crate::NoBlobs)).await.unwrap();
        let Some(crate::Event::Listening(at)) = events.recv().await else { panic!("not up") };
        measure(at[0]).await.unwrap();
        for size in PACKET_STEPS {
            assert_eq!(arrives(at[0], size).await, Some(true), "{size}");
        }
        assert_eq!(packet_limit(at[0]).await, None);
        node.shutdown().await;
    }
}

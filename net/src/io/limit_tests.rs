//! Tests of the bandwidth limit, in virtual time.

use bytes::Bytes;
use futures::io::AsyncWriteExt as _;
use libp2p::request_response::Codec as _;

use super::*;
use crate::wire::frames::PROTOCOL;

const MBIT: u32 = 8;

/// Bytes per second at that limit.
const SECOND: usize = 1_000_000;

/// An in-memory pipe, so that only the limit causes delay.
#[derive(Clone, Debug, Default)]
struct Pipe(Arc<Mutex<std::collections::VecDeque<u8>>>);

impl AsyncRead for Pipe {
    fn poll_read(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        Poll::Ready(io::Read::read(&mut *self.0.lock(), buffer))
    }
}

impl AsyncWrite for Pipe {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, b: &[u8]) -> Poll<io::Result<usize>> {
        Poll::Ready(io::Write::write(&mut *self.0.lock(), b))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

fn blob(len: usize) -> Answer {
    Answer::Parts(vec![Some(Bytes::from(vec![7; len]))])
}

/// Writes an answer into the pipe; returns the seconds that it took.
async fn write(limit: &Limit, pipe: &Pipe, answer: Answer) -> f64 {
    let begun = Instant::now();
    let mut stream = Metered::new(pipe.clone(), limit.clone());
    PacedCodec(limit.clone()).write_response(&PROTOCOL, &mut stream, answer).await.unwrap();
    begun.elapsed().as_secs_f64()
}

async fn read(limit: &Limit, pipe: &Pipe) -> (f64, Answer) {
    let begun = Instant::now();
    let mut stream = Metered::new(pipe.clone(), limit.clone());
    let answer = PacedCodec(limit.clone()).read_response(&PROTOCOL, &mut stream).await.unwrap();
    (begun.elapsed().as_secs_f64(), answer)
}

/// Asserts the transfer time, with a tolerance because the last piece is not delayed.
#[track_caller]
fn takes(seconds: f64, bytes: usize) {
    let least = (bytes - 2 * PIECE) as f64;
    let most = (bytes + 2 * PIECE) as f64;
    let range = least / SECOND as f64..=most / SECOND as f64;
    assert!(range.contains(&seconds), "{bytes} bytes in {seconds} s");
}

#[tokio::test(start_paused = true)]
async fn blobs_take_as_long_as_the_limit_says_in_each_direction() {
    let limit = Limit::new(Some(MBIT));
    let pipe = Pipe::default();
    takes(write(&limit, &pipe, blob(SECOND)).await, SECOND);
    let (seconds, answer) = read(&limit, &pipe).await;
    takes(seconds, SECOND);
    assert_eq!(answer, blob(SECOND));
    let free = Limit::new(None);
    assert_eq!(write(&free, &pipe, blob(SECOND)).await, 0.0);
    assert_eq!(read(&free, &pipe).await.0, 0.0);
}

#[tokio::test(start_paused = true)]
async fn concurrent_blobs_share_the_limit() {
    let limit = Limit::new(Some(MBIT));
    let pipes = [Pipe::default(), Pipe::default()];
    let [one, other] = &pipes;
    let (first, second) =
        tokio::join!(write(&limit, one, blob(SECOND)), write(&limit, other, blob(SECOND)));
    takes(first.max(second), 2 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn messages_are_charged_but_never_delayed() {
    let limit = Limit::new(Some(MBIT));
    let pipe = Pipe::default();
    let mut stream = Metered::new(Pipe::default(), limit.clone());
    let begun = Instant::now();
    stream.write_all(&vec![0; SECOND]).await.unwrap();
    assert_eq!(write(&limit, &pipe, Answer::Ack).await, 0.0);
    assert_eq!(begun.elapsed(), Duration::ZERO);
    takes(write(&limit, &pipe, blob(SECOND / 2)).await, SECOND * 3 / 2);
}

#[tokio::test(start_paused = true)]
async fn a_request_that_would_time_out_is_answered_with_busy() {
    let limit = Limit::new(Some(1));
    let pipes: Vec<Pipe> = (0..6).map(|_| Pipe::default()).collect();
    let all = pipes.iter().map(|pipe| write(&limit, pipe, blob(MAX_CHUNK)));
    let took = futures::future::join_all(all).await;
    let late: Vec<_> = took.iter().filter(|seconds| **seconds == 0.0).collect();
    assert_eq!(late.len(), 2, "{took:?}");
    assert!(took.iter().all(|seconds| *seconds < MAX_BACKLOG.as_secs_f64()), "{took:?}");
    assert_eq!(read(&Limit::default(), &pipes[5]).await.1, Answer::Busy);
    assert!(write(&limit, &pipes[0], blob(MAX_CHUNK)).await > 0.0, "there is room again");
}

//! The limit of what goes over the network, in each direction.
//!
//! Rule: every byte counts, where it enters or leaves the machine, but only the content of blobs waits
//! for the limit, each blob in a stream of its own. So no message ever stands behind a blob, and what
//! messages take is taken off what blobs may.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::{AsyncRead, AsyncWrite};
use libp2p::StreamProtocol;
use libp2p::request_response;
use tokio::time::{Instant, Sleep, sleep_until};

use crate::wire::frames::{
    Answer, Request, read_answer, read_request, write_answer, write_request,
};
use crate::wire::limits::MAX_CHUNK;

/// Bytes of a blob that go at once.
const PIECE: usize = 16 * 1024;

/// The first bytes of an answer that do not wait, enough for one without content.
const HEAD: usize = 64;

/// Time that all answers with blobs under way may take together. Beyond it peers are told to ask later,
/// because their requests would fail for being late.
const PATIENCE: Duration = Duration::from_secs(40);

/// Unused time that still counts: who sleeps wakes up late, by a millisecond at least.
const CREDIT: Duration = Duration::from_millis(20);

/// One direction.
#[derive(Debug)]
struct Lane {
    bytes_per_second: u64,
    /// The moment at which all bytes so far have had their time.
    free_at: Mutex<Instant>,
    /// Bytes of the answers that are being written.
    due: Mutex<u64>,
}

impl Lane {
    fn new(bytes_per_second: u64) -> Self {
        Self { bytes_per_second, free_at: Mutex::new(Instant::now()), due: Mutex::new(0) }
    }

    fn time_of(&self, bytes: u64) -> Duration {
        Duration::from_secs_f64(bytes as f64 / self.bytes_per_second as f64)
    }

    /// Notes that these bytes went.
    fn count(&self, bytes: usize) {
        let mut free_at = self.free_at.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        let least = now.checked_sub(CREDIT).unwrap_or(now);
        *free_at = (*free_at).max(least) + self.time_of(bytes as u64);
    }

    fn free_at(&self) -> Instant {
        *self.free_at.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes on an answer of `bytes`, unless it would come too late.
    fn begin(&self, bytes: usize) -> Option<Begun<'_>> {
        let mut due = self.due.lock().unwrap_or_else(PoisonError::into_inner);
        let with_it = *due + bytes as u64;
        if *due > 0 && self.time_of(with_it) > PATIENCE {
            return None;
        }
        *due = with_it;
        Some(Begun { lane: self, bytes: bytes as u64 })
    }
}

/// An answer that is being written.
struct Begun<'a> {
    lane: &'a Lane,
    bytes: u64,
}

impl Drop for Begun<'_> {
    fn drop(&mut self) {
        *self.lane.due.lock().unwrap_or_else(PoisonError::into_inner) -= self.bytes;
    }
}

/// The limit of a node; the default is none.
#[derive(Clone, Debug, Default)]
pub(crate) struct Limit(Option<Arc<(Lane, Lane)>>);

impl Limit {
    /// At most so many Mbit/s in, and as many out.
    pub(crate) fn new(mbit: Option<u32>) -> Self {
        let lane = |mbit: u32| Lane::new(u64::from(mbit.max(1)) * 125_000);
        Self(mbit.map(|mbit| Arc::new((lane(mbit), lane(mbit)))))
    }

    fn inward(&self) -> Option<&Lane> {
        self.0.as_deref().map(|(inward, _)| inward)
    }

    fn outward(&self) -> Option<&Lane> {
        self.0.as_deref().map(|(_, outward)| outward)
    }

    /// Bytes of a blob to request at once: a quarter of a second's, so that many requests together are
    /// answered in time.
    pub(crate) fn part(&self) -> u64 {
        let quarter = self.inward().map_or(u64::MAX, |lane| lane.bytes_per_second / 4);
        quarter.min(MAX_CHUNK as u64)
    }
}

/// A connection whose bytes count.
#[derive(Debug)]
pub(crate) struct Counted<S> {
    stream: S,
    limit: Limit,
}

impl<S> Counted<S> {
    pub(crate) fn new(stream: S, limit: Limit) -> Self {
        Self { stream, limit }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Counted<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let read = ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        self.limit.inward().into_iter().for_each(|lane| lane.count(read));
        Poll::Ready(Ok(read))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Counted<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.stream).poll_write_vectored(context, slices))?;
        self.limit.outward().into_iter().for_each(|lane| lane.count(written));
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_close(context)
    }
}

/// The stream of an answer, which waits for its turn before each piece.
struct Paced<'a, T> {
    stream: &'a mut T,
    lane: &'a Lane,
    passed: usize,
    sleep: Option<Pin<Box<Sleep>>>,
}

impl<'a, T> Paced<'a, T> {
    fn new(stream: &'a mut T, lane: &'a Lane) -> Self {
        Self { stream, lane, passed: 0, sleep: None }
    }

    /// Waits for the turn of the next piece; returns how long it may be.
    fn poll_turn(&mut self, context: &mut Context<'_>) -> Poll<usize> {
        while self.passed >= HEAD {
            let free_at = self.lane.free_at();
            if free_at <= Instant::now() {
                return Poll::Ready(PIECE);
            }
            let sleep = self.sleep.get_or_insert_with(|| Box::pin(sleep_until(free_at)));
            ready!(sleep.as_mut().poll(context));
            self.sleep = None;
        }
        Poll::Ready(HEAD)
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for Paced<'_, T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let most = ready!(self.poll_turn(context)).min(buffer.len());
        let read = ready!(Pin::new(&mut *self.stream).poll_read(context, &mut buffer[..most]))?;
        self.passed += read;
        Poll::Ready(Ok(read))
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for Paced<'_, T> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let most = ready!(self.poll_turn(context)).min(bytes.len());
        let written = ready!(Pin::new(&mut *self.stream).poll_write(context, &bytes[..most]))?;
        self.passed += written;
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream).poll_flush(context)
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream).poll_close(context)
    }
}

/// The codec of requests, with answers that wait for the limit.
#[derive(Clone, Debug, Default)]
pub(crate) struct PacedCodec(pub(crate) Limit);

impl request_response::Codec for PacedCodec {
    type Protocol = StreamProtocol;
    type Request = Request;
    type Response = Answer;

    async fn read_request<T>(&mut self, _: &StreamProtocol, io: &mut T) -> io::Result<Request>
    where
        T: AsyncRead + Unpin + Send,
    {
        read_request(io).await
    }

    async fn read_response<T>(&mut self, _: &StreamProtocol, io: &mut T) -> io::Result<Answer>
    where
        T: AsyncRead + Unpin + Send,
    {
        match self.0.inward() {
            Some(lane) => read_answer(&mut Paced::new(io, lane)).await,
            None => read_answer(io).await,
        }
    }

    async fn write_request<T>(
        &mut self,
        _: &StreamProtocol,
        io: &mut T,
        request: Request,
    ) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        write_request(io, request).await
    }

    async fn write_response<T>(
        &mut self,
        _: &StreamProtocol,
        io: &mut T,
        answer: Answer,
    ) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        let Some(lane) = self.0.outward() else {
            return write_answer(io, answer).await;
        };
        match lane.begin(answer.payload()) {
            Some(_begun) => write_answer(&mut Paced::new(io, lane), answer).await,
            None => write_answer(io, Answer::Busy).await,
        }
    }
}

#[cfg(test)]
#[path = "limit_tests.rs"]
mod tests;

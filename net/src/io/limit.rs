//! The bandwidth limit, per direction.
//!
//! The limiter has to go into debt for bytes that are not delayed, which the limiter of `governor` cannot.
//!
//! Rule: every byte counts against the limit, but only blobs are delayed, each on its own stream.
//! So messages never queue behind a blob.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::{AsyncRead, AsyncWrite};
use libp2p::StreamProtocol;
use libp2p::request_response;
use parking_lot::Mutex;
use tokio::time::{Instant, Sleep, sleep_until};

use crate::wire::frames::{
    Answer, Envelope, read_answer, read_envelope, write_answer, write_envelope,
};
use crate::wire::limits::MAX_CHUNK;

/// Bytes transferred per turn.
const PIECE: usize = 16 * 1024;

/// The first bytes of an answer are never delayed; this covers answers without a payload.
const HEAD: usize = 64;

/// Beyond this backlog peers are told to retry later, because their requests would time out.
const MAX_BACKLOG: Duration = Duration::from_secs(40);

/// Burst allowance, which compensates for timers that fire late.
const CREDIT: Duration = Duration::from_millis(20);

/// A token bucket for one direction. It can go into debt.
#[derive(Debug)]
struct Bucket {
    bytes_per_second: u64,
    /// When the debt is paid off.
    free_at: Mutex<Instant>,
    /// Bytes of the answers that are being written.
    backlog: Mutex<u64>,
}

impl Bucket {
    fn new(bytes_per_second: u64) -> Self {
        Self { bytes_per_second, free_at: Mutex::new(Instant::now()), backlog: Mutex::new(0) }
    }

    fn time_of(&self, bytes: u64) -> Duration {
        Duration::from_secs_f64(bytes as f64 / self.bytes_per_second as f64)
    }

    /// Charges transferred bytes.
    fn count(&self, bytes: usize) {
        let mut free_at = self.free_at.lock();
        let now = Instant::now();
        let least = now.checked_sub(CREDIT).unwrap_or(now);
        *free_at = (*free_at).max(least) + self.time_of(bytes as u64);
    }

    fn free_at(&self) -> Instant {
        *self.free_at.lock()
    }

    /// Adds an answer to the backlog, unless it would time out.
    fn reserve(&self, bytes: usize) -> Option<Reservation<'_>> {
        let mut backlog = self.backlog.lock();
        let with_answer = *backlog + bytes as u64;
        if *backlog > 0 && self.time_of(with_answer) > MAX_BACKLOG {
            return None;
        }
        *backlog = with_answer;
        Some(Reservation { bucket: self, bytes: bytes as u64 })
    }
}

/// An answer's share of the backlog, released on drop.
struct Reservation<'a> {
    bucket: &'a Bucket,
    bytes: u64,
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        *self.bucket.backlog.lock() -= self.bytes;
    }
}

/// A node's bandwidth limit; unlimited by default.
#[derive(Clone, Debug, Default)]
pub(crate) struct Limit(Option<Arc<Buckets>>);

#[derive(Debug)]
struct Buckets {
    inbound: Bucket,
    outbound: Bucket,
}

impl Limit {
    /// `mbit` is in Mbit/s, per direction.
    pub(crate) fn new(mbit: Option<u32>) -> Self {
        Self(mbit.map(|mbit| {
            let rate = u64::from(mbit.max(1)) * 125_000;
            Arc::new(Buckets { inbound: Bucket::new(rate), outbound: Bucket::new(rate) })
        }))
    }

    fn inbound(&self) -> Option<&Bucket> {
        self.0.as_deref().map(|buckets| &buckets.inbound)
    }

    fn outbound(&self) -> Option<&Bucket> {
        self.0.as_deref().map(|buckets| &buckets.outbound)
    }

    /// Blob bytes per request: a quarter second's worth, so that concurrent requests do not time out.
    pub(crate) fn part(&self) -> u64 {
        let quarter = self.inbound().map_or(u64::MAX, |bucket| bucket.bytes_per_second / 4);
        quarter.min(MAX_CHUNK as u64)
    }
}

/// A connection whose traffic is charged to the limit.
#[derive(Debug)]
pub(crate) struct Metered<S> {
    stream: S,
    limit: Limit,
}

impl<S> Metered<S> {
    pub(crate) fn new(stream: S, limit: Limit) -> Self {
        Self { stream, limit }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Metered<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let read = ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        if let Some(bucket) = self.limit.inbound() {
            bucket.count(read);
        }
        Poll::Ready(Ok(read))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Metered<S> {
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
        if let Some(bucket) = self.limit.outbound() {
            bucket.count(written);
        }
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
    bucket: &'a Bucket,
    passed: usize,
    sleep: Option<Pin<Box<Sleep>>>,
}

impl<'a, T> Paced<'a, T> {
    fn new(stream: &'a mut T, bucket: &'a Bucket) -> Self {
        Self { stream, bucket, passed: 0, sleep: None }
    }

    /// Waits for the next turn. Returns the number of bytes allowed.
    fn poll_turn(&mut self, context: &mut Context<'_>) -> Poll<usize> {
        while self.passed >= HEAD {
            let free_at = self.bucket.free_at();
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

/// The request-response codec, with rate-limited answers.
#[derive(Clone, Debug, Default)]
pub(crate) struct PacedCodec(pub(crate) Limit);

impl request_response::Codec for PacedCodec {
    type Protocol = StreamProtocol;
    type Request = Envelope;
    type Response = Answer;

    async fn read_request<T>(&mut self, _: &StreamProtocol, io: &mut T) -> io::Result<Envelope>
    where
        T: AsyncRead + Unpin + Send,
    {
        read_envelope(io).await
    }

    async fn read_response<T>(&mut self, _: &StreamProtocol, io: &mut T) -> io::Result<Answer>
    where
        T: AsyncRead + Unpin + Send,
    {
        match self.0.inbound() {
            Some(bucket) => read_answer(&mut Paced::new(io, bucket)).await,
            None => read_answer(io).await,
        }
    }

    async fn write_request<T>(
        &mut self,
        _: &StreamProtocol,
        io: &mut T,
        request: Envelope,
    ) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        write_envelope(io, request).await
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
        let Some(bucket) = self.0.outbound() else {
            return write_answer(io, answer).await;
        };
        match bucket.reserve(answer.payload()) {
            Some(_reservation) => write_answer(&mut Paced::new(io, bucket), answer).await,
            None => write_answer(io, Answer::Busy).await,
        }
    }
}

#[cfg(test)]
#[path = "limit_tests.rs"]
mod tests;

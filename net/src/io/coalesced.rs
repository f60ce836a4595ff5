//! Joins the frames that are ready at the same time into one write.
//!
//! Yamux flushes after every frame, and makes a frame of every write to a stream. A request would otherwise take seven
//! packets, and each of them would wake the peer.
//!
//! Rule: nothing waits for a timer or for further data. A flush is only put off until the next poll.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures::{AsyncRead, AsyncWrite};

/// A stream that buffers its writes, and is flushed only once they pause. Its own buffer bounds what is put off.
#[derive(Debug)]
pub(crate) struct Coalesced<S> {
    stream: S,
    /// Whether anything was written since the last call to flush.
    has_written: bool,
}

impl<S> Coalesced<S> {
    pub(crate) fn new(stream: S) -> Self {
        Self { stream, has_written: false }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Coalesced<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Coalesced<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.stream).poll_write(context, bytes))?;
        self.has_written = true;
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if std::mem::take(&mut self.has_written) {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_close(context)
    }
}

#[cfg(test)]
mod tests {
    use futures::io::BufWriter;
    use futures::{AsyncWriteExt as _, FutureExt as _};

    use super::*;

    #[tokio::test]
    async fn frames_in_a_row_are_sent_together_and_without_more_data() {
        let mut stream = Coalesced::new(BufWriter::new(Vec::new()));
        for frame in [b"one", b"two"] {
            stream.write_all(frame).await.unwrap();
            assert!(stream.flush().now_or_never().is_none());
        }
        stream.write_all(b"three").await.unwrap();
        assert_eq!(stream.stream.get_ref(), b"");
        stream.flush().await.unwrap();
        assert_eq!(stream.stream.get_ref(), b"onetwothree");
    }

    #[tokio::test]
    async fn closing_sends_the_rest() {
        let mut stream = Coalesced::new(BufWriter::new(Vec::new()));
        stream.write_all(b"goodbye").await.unwrap();
        stream.close().await.unwrap();
        assert_eq!(stream.stream.get_ref(), b"goodbye");
    }
}

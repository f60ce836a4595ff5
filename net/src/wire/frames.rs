//! The framing of requests and answers. Every request carries its run id.
//!
//! Rule: lengths are checked before allocating, and buffers grow only as bytes arrive. A truncated
//! or unknown frame ends the stream.

pub(crate) mod direct;

use std::io;
use std::num::NonZeroU16;

use bytes::Bytes;
use ffp2p_proto::transfer::pixel_compression::decompress_blocks;
use ffp2p_proto::{BlobRef, Hash};
use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use libp2p::StreamProtocol;

use crate::wire::about::Contribution;
use crate::wire::limits::{
    MAX_ABOUT, MAX_BULLETIN, MAX_CHUNK, MAX_MESSAGE, MAX_PARTS, MAX_PRESENCE, MAX_SPEC,
};
use crate::wire::node_id::Slot;

/// The protocol all requests use.
pub(crate) const PROTOCOL: StreamProtocol = StreamProtocol::new("/ffp2p/14/ask");

/// The run id sent by a node without a run.
pub(crate) const NO_RUN: Hash = Hash([0; 32]);

/// Written in place of the length of a part that the peer does not have.
const MISSING: u32 = u32::MAX;

/// A frame's buffer grows in steps of this size.
const GROWTH: usize = 128 * 1024;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Request {
    /// The run it is about; all zero from a peer that has none.
    pub(crate) run: Hash,
    pub(crate) kind: RequestKind,
}

/// A request from a node of one endpoint to a node of another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Envelope {
    pub(crate) from: Slot,
    pub(crate) to: Slot,
    pub(crate) request: Request,
}

/// `len` bytes of a blob from `offset` on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Part {
    pub(crate) hash: Hash,
    pub(crate) offset: u64,
    pub(crate) len: u32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RequestKind {
    /// At most [`MAX_PARTS`] parts, of [`MAX_CHUNK`] bytes in total.
    Blobs(Vec<Part>),
    /// The run's spec and description.
    Spec,
    /// Peer exchange.
    Peers,
    /// A barrier: its answer shows that everything before it has been sent.
    Flush,
    Contribution,
    Bulletin,
    /// The index that verifies the pieces of a file. The answer has one part.
    Index(BlobRef),
    /// Which pieces of a file the peer lacks. The answer has one part.
    Missing(Hash),
    /// An encoded [`Presence`](super::messages::Presence), for the whole endpoint.
    Presence(Bytes),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    Ack,
    /// The parts, in the order of the request; `None` for those the peer does not have.
    Parts(Vec<Option<Bytes>>),
    /// The parts as in [`Answer::Parts`], each compressed as rows of pixels.
    CompressedParts {
        image_width: NonZeroU16,
        parts: Vec<Option<Bytes>>,
    },
    /// The spec and a description of the run, encoded.
    Spec {
        /// Canonical bytes.
        spec: Bytes,
        /// An [`About`](crate::wire::about::About).
        about: Bytes,
    },
    /// The peers that the peer knows, encoded.
    Peers(Bytes),
    /// The peer does not have the spec.
    NotFound,
    /// The peer is overloaded; retry later.
    Busy,
    /// The peer is in another run.
    OtherRun,
    Contribution(Contribution),
    /// What the peer's application has posted.
    Bulletin(Bytes),
}

impl Answer {
    /// Compresses parts of images, unless that saves nothing. `compress` gets the number of each.
    pub(crate) fn from_parts(
        parts: Vec<Option<Bytes>>,
        image_width: Option<NonZeroU16>,
        compress: impl Fn(usize, &[u8], NonZeroU16) -> Bytes,
    ) -> Self {
        let Some(image_width) = image_width else { return Self::Parts(parts) };
        let each = parts
            .iter()
            .enumerate()
            .map(|(at, part)| Some(compress(at, part.as_ref()?, image_width)));
        let compressed = Self::CompressedParts { image_width, parts: each.collect() };
        let plain = Self::Parts(parts);
        if compressed.payload() < plain.payload() { compressed } else { plain }
    }

    /// Its parts, of [`MAX_CHUNK`] bytes at most; `None` if it has none, or they cannot be decompressed.
    pub(crate) fn parts(&self) -> Option<Vec<Option<Bytes>>> {
        if let Self::Parts(parts) = self {
            return Some(parts.clone());
        }
        let Self::CompressedParts { image_width, parts } = self else { return None };

        let mut parts = parts.clone();
        let mut room = MAX_CHUNK;
        for part in parts.iter_mut().flatten() {
            *part = decompress_blocks(part, *image_width, room)?.into();
            room -= part.len();
        }
        Some(parts)
    }

    /// Bytes of the payload.
    pub(crate) fn payload(&self) -> usize {
        match self {
            Self::Parts(parts) | Self::CompressedParts { parts, .. } => {
                parts.iter().flatten().map(Bytes::len).sum()
            }
            Self::Spec { spec, about } => spec.len() + about.len(),
            Self::Peers(_)
            | Self::Bulletin(_)
            | Self::Ack
            | Self::NotFound
            | Self::Busy
            | Self::OtherRun
            | Self::Contribution(_) => 0,
        }
    }
}

fn invalid(what: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what.into())
}

async fn read_array<const N: usize, T: AsyncRead + Unpin>(io: &mut T) -> io::Result<[u8; N]> {
    let mut array = [0; N];
    io.read_exact(&mut array).await?;
    Ok(array)
}

/// Reads a length and that many bytes, at most `max`.
async fn read_bytes<T: AsyncRead + Unpin>(io: &mut T, max: usize) -> io::Result<Bytes> {
    let claimed = u32::from_be_bytes(read_array(io).await?);
    read_claimed(io, claimed, max).await
}

/// Reads the `claimed` bytes, at most `max`.
async fn read_claimed<T>(io: &mut T, claimed: u32, max: usize) -> io::Result<Bytes>
where
    T: AsyncRead + Unpin,
{
    let len = usize::try_from(claimed).unwrap_or(usize::MAX);
    if len > max {
        return Err(invalid(format!("{len} bytes are announced, at most {max} are taken")));
    }

    let mut bytes = Vec::new();
    while bytes.len() < len {
        let got = bytes.len();
        bytes.resize(len.min(got + GROWTH), 0);
        io.read_exact(&mut bytes[got..]).await?;
    }
    Ok(bytes.into())
}

/// Reads the number of parts that follow.
async fn read_count<T: AsyncRead + Unpin>(io: &mut T) -> io::Result<usize> {
    let [count] = read_array(io).await?;
    match usize::from(count) {
        count if count <= MAX_PARTS => Ok(count),
        count => Err(invalid(format!("{count} parts at once, at most {MAX_PARTS} are taken"))),
    }
}

fn count_of<T>(parts: &[T]) -> io::Result<u8> {
    match u8::try_from(parts.len()) {
        Ok(count) if parts.len() <= MAX_PARTS => Ok(count),
        _ => Err(invalid(format!("{} parts do not fit a frame", parts.len()))),
    }
}

async fn read_wanted<T: AsyncRead + Unpin>(io: &mut T) -> io::Result<Vec<Part>> {
    let mut parts = Vec::new();
    let mut total = 0u64;
    for _ in 0..read_count(io).await? {
        let hash = Hash(read_array(io).await?);
        let offset = u64::from_be_bytes(read_array(io).await?);
        let len = u32::from_be_bytes(read_array(io).await?);
        total += u64::from(len);
        parts.push(Part { hash, offset, len });
    }

    if total > MAX_CHUNK as u64 {
        return Err(invalid(format!("{total} bytes are requested, at most {MAX_CHUNK} are given")));
    }
    Ok(parts)
}

async fn read_parts<T: AsyncRead + Unpin>(io: &mut T) -> io::Result<Vec<Option<Bytes>>> {
    let mut parts = Vec::new();
    let mut room = MAX_CHUNK;
    for _ in 0..read_count(io).await? {
        parts.push(match u32::from_be_bytes(read_array(io).await?) {
            MISSING => None,
            claimed => {
                let bytes = read_claimed(io, claimed, room).await?;
                room -= bytes.len();
                Some(bytes)
            }
        });
    }
    Ok(parts)
}

async fn write_parts<T>(io: &mut T, parts: &[Option<Bytes>]) -> io::Result<()>
where
    T: AsyncWrite + Unpin,
{
    io.write_all(&[count_of(parts)?]).await?;
    let mut room = MAX_CHUNK;
    for part in parts {
        match part {
            None => io.write_all(&MISSING.to_be_bytes()).await?,
            Some(bytes) => {
                write_bytes(io, bytes, room).await?;
                room -= bytes.len();
            }
        }
    }
    Ok(())
}

async fn write_bytes<T: AsyncWrite + Unpin>(
    io: &mut T,
    bytes: &Bytes,
    max: usize,
) -> io::Result<()> {
    let len = match u32::try_from(bytes.len()) {
        Ok(len) if bytes.len() <= max => len,
        _ => return Err(invalid(format!("{} bytes do not fit a frame", bytes.len()))),
    };
    io.write_all(&len.to_be_bytes()).await?;
    io.write_all(bytes).await
}

pub(crate) async fn read_envelope<T: AsyncRead + Unpin>(io: &mut T) -> io::Result<Envelope> {
    let from = Slot(u32::from_be_bytes(read_array(io).await?));
    let to = Slot(u32::from_be_bytes(read_array(io).await?));
    Ok(Envelope { from, to, request: read_request(io).await? })
}

pub(crate) async fn write_envelope<T: AsyncWrite + Unpin>(
    io: &mut T,
    Envelope { from, to, request }: Envelope,
) -> io::Result<()> {
    // Each write would be a frame of its own on the connection.
    let mut bytes = [from.0.to_be_bytes(), to.0.to_be_bytes()].concat();
    write_request(&mut bytes, request).await?;
    io.write_all(&bytes).await
}

pub(crate) async fn read_request<T: AsyncRead + Unpin>(io: &mut T) -> io::Result<Request> {
    let [tag] = read_array(io).await?;
    let run = Hash(read_array(io).await?);
    let kind = match tag {
        1 => RequestKind::Blobs(read_wanted(io).await?),
        2 => RequestKind::Spec,
        3 => RequestKind::Peers,
        4 => RequestKind::Flush,
        5 => RequestKind::Contribution,
        6 => RequestKind::Bulletin,
        7 => RequestKind::Index(BlobRef {
            hash: Hash(read_array(io).await?),
            size: u64::from_be_bytes(read_array(io).await?),
        }),
        8 => RequestKind::Missing(Hash(read_array(io).await?)),
        9 => RequestKind::Presence(read_bytes(io, MAX_PRESENCE).await?),
        other => return Err(invalid(format!("unknown request {other}"))),
    };
    Ok(Request { run, kind })
}

pub(crate) async fn read_answer<T: AsyncRead + Unpin>(io: &mut T) -> io::Result<Answer> {
    let [tag] = read_array(io).await?;
    Ok(match tag {
        0 => Answer::Ack,
        1 => Answer::Parts(read_parts(io).await?),
        2 => Answer::Spec {
            spec: read_bytes(io, MAX_SPEC).await?,
            about: read_bytes(io, MAX_ABOUT).await?,
        },
        3 => Answer::Peers(read_bytes(io, MAX_MESSAGE).await?),
        4 => Answer::NotFound,
        5 => Answer::Busy,
        6 => Answer::OtherRun,
        7 => Answer::Contribution(Contribution::from_bytes(read_array(io).await?)),
        8 => Answer::Bulletin(read_bytes(io, MAX_BULLETIN).await?),
        9 => Answer::CompressedParts {
            image_width: NonZeroU16::new(u16::from_be_bytes(read_array(io).await?))
                .ok_or_else(|| invalid("rows of no pixels"))?,
            parts: read_parts(io).await?,
        },
        other => return Err(invalid(format!("unknown answer {other}"))),
    })
}

pub(crate) async fn write_request<T: AsyncWrite + Unpin>(
    io: &mut T,
    Request { run, kind }: Request,
) -> io::Result<()> {
    let tag = match &kind {
        RequestKind::Blobs(_) => 1,
        RequestKind::Spec => 2,
        RequestKind::Peers => 3,
        RequestKind::Flush => 4,
        RequestKind::Contribution => 5,
        RequestKind::Bulletin => 6,
        RequestKind::Index(_) => 7,
        RequestKind::Missing(_) => 8,
        RequestKind::Presence(_) => 9,
    };

    io.write_all(&[tag]).await?;
    io.write_all(&run.0).await?;
    match kind {
        RequestKind::Presence(bytes) => write_bytes(io, &bytes, MAX_PRESENCE).await,
        RequestKind::Index(file) => {
            io.write_all(&file.hash.0).await?;
            io.write_all(&file.size.to_be_bytes()).await
        }
        RequestKind::Missing(file) => io.write_all(&file.0).await,
        RequestKind::Blobs(parts) => {
            io.write_all(&[count_of(&parts)?]).await?;
            for Part { hash, offset, len } in parts {
                io.write_all(&hash.0).await?;
                io.write_all(&offset.to_be_bytes()).await?;
                io.write_all(&len.to_be_bytes()).await?;
            }
            Ok(())
        }
        RequestKind::Spec
        | RequestKind::Peers
        | RequestKind::Flush
        | RequestKind::Contribution
        | RequestKind::Bulletin => Ok(()),
    }
}

pub(crate) async fn write_answer<T: AsyncWrite + Unpin>(
    io: &mut T,
    answer: Answer,
) -> io::Result<()> {
    let tag = match &answer {
        Answer::Ack => 0,
        Answer::Parts(_) => 1,
        Answer::Spec { .. } => 2,
        Answer::Peers(_) => 3,
        Answer::NotFound => 4,
        Answer::Busy => 5,
        Answer::OtherRun => 6,
        Answer::Contribution(_) => 7,
        Answer::Bulletin(_) => 8,
        Answer::CompressedParts { .. } => 9,
    };

    io.write_all(&[tag]).await?;
    match answer {
        Answer::Parts(parts) => write_parts(io, &parts).await,
        Answer::CompressedParts { image_width, parts } => {
            io.write_all(&image_width.get().to_be_bytes()).await?;
            write_parts(io, &parts).await
        }
        Answer::Spec { spec, about } => {
            write_bytes(io, &spec, MAX_SPEC).await?;
            write_bytes(io, &about, MAX_ABOUT).await
        }
        Answer::Peers(bytes) => write_bytes(io, &bytes, MAX_MESSAGE).await,
        Answer::Contribution(contribution) => io.write_all(&contribution.to_bytes()).await,
        Answer::Bulletin(bytes) => write_bytes(io, &bytes, MAX_BULLETIN).await,
        Answer::Ack | Answer::NotFound | Answer::Busy | Answer::OtherRun => Ok(()),
    }
}

#[cfg(test)]
#[path = "frames_tests.rs"]
mod tests;

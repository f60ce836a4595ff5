//! Reads and unpacks the bytes of a Parquet file, and bounds the work that they may cause.

use std::{
    fs::File,
    io::{self, Read, Seek, SeekFrom},
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use brotli_decompressor::{BrotliResult, brotli_decode};
use bytes::Bytes;
use parking_lot::Mutex;

use crate::{
    limits::{self, memory},
    text::thousands,
};

/// Begins a variant of Brotli that may ask for a gigabyte, and that Parquet does not use.
const LARGE_WINDOW: u8 = 0x11;

pub(super) fn invalid(text: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, text)
}

pub(super) fn damaged() -> io::Error {
    invalid("it is a damaged Parquet file; download or write it again")
}

pub(super) fn ensure(is_sound: bool) -> io::Result<()> {
    if is_sound { Ok(()) } else { Err(damaged()) }
}

/// Refuses more than `most` of something. `way` is advice.
pub(super) fn at_most(count: usize, most: usize, noun: &str, way: &str) -> io::Result<()> {
    if count <= most {
        return Ok(());
    }
    let count = thousands(count as u64);
    let most = thousands(most as u64);
    Err(limits::exceeded(format!("it has {count} {noun}, where the limit is {most}; {way}")))
}

/// The last resort, for damage that passes the checks and makes a library panic.
pub(super) fn guarded<T>(call: impl FnOnce() -> T) -> io::Result<T> {
    catch_unwind(AssertUnwindSafe(call)).map_err(|_| damaged())
}

pub(super) fn zeros(length: usize) -> io::Result<Vec<u8>> {
    memory::require(length as u64)?;
    Ok(vec![0; length])
}

#[derive(Debug)]
pub(super) enum Source {
    File(Mutex<File>, u64),
    Memory(Bytes),
}

impl Source {
    pub(super) fn length(&self) -> u64 {
        match self {
            Self::File(_, length) => *length,
            Self::Memory(bytes) => bytes.len() as u64,
        }
    }

    pub(super) fn read(&self, start: u64, length: usize) -> io::Result<Bytes> {
        ensure(start.saturating_add(length as u64) <= self.length())?;
        match self {
            Self::File(file, _) => {
                let mut bytes = zeros(length)?;
                let mut file = file.lock();
                file.seek(SeekFrom::Start(start))?;
                file.read_exact(&mut bytes)?;
                Ok(bytes.into())
            }
            Self::Memory(bytes) => Ok(bytes.slice(start as usize..start as usize + length)),
        }
    }
}

/// One reading of a file. All its columns share one allowance of unpacked bytes.
pub(super) struct Pass {
    pub(super) source: Arc<Source>,
    unpacked: AtomicU64,
}

impl Pass {
    pub(super) fn new(source: &Arc<Source>) -> Arc<Self> {
        Arc::new(Self { source: Arc::clone(source), unpacked: AtomicU64::new(0) })
    }

    /// Accounts for bytes that are about to be allocated.
    pub(super) fn spend(&self, bytes: usize) -> io::Result<()> {
        let bytes = bytes as u64;
        let total = self.unpacked.fetch_add(bytes, Ordering::Relaxed).saturating_add(bytes);
        if total > limits::max_unpacked(self.source.length()) {
            return Err(limits::unpacks_too_far(self.source.length()));
        }
        Ok(())
    }
}

/// Unpacks a page, never beyond the size that its header gives.
#[derive(Clone, Copy, Debug)]
pub(super) enum Codec {
    Stored,
    Snappy,
    Gzip,
    Zstd,
    Lz4,
    /// The older LZ4, with or without Hadoop's frames.
    FramedLz4,
    Brotli,
}

impl Codec {
    pub(super) fn new(number: usize) -> io::Result<Self> {
        let name = match number {
            0 => return Ok(Self::Stored),
            1 => return Ok(Self::Snappy),
            2 => return Ok(Self::Gzip),
            4 => return Ok(Self::Brotli),
            5 => return Ok(Self::FramedLz4),
            6 => return Ok(Self::Zstd),
            7 => return Ok(Self::Lz4),
            3 => "LZO",
            _ => "an unknown method",
        };
        Err(invalid(&format!("it is compressed with {name}; write it again with Snappy or zstd")))
    }

    /// Gives `size` bytes. The first `stored` ones are not compressed.
    pub(super) fn unpack(self, page: Bytes, stored: usize, size: usize) -> io::Result<Bytes> {
        ensure(stored <= size.min(page.len()))?;
        let unpack: fn(&[u8], &mut [u8]) -> Option<usize> = match self {
            Self::Stored => return Ok(page),
            Self::Snappy => |from, to| snap::raw::Decoder::new().decompress(from, to).ok(),
            Self::Zstd => {
                |from, to| ruzstd::decoding::FrameDecoder::new().decode_all(from, to).ok()
            }
            Self::Lz4 => lz4,
            Self::FramedLz4 => |from, to| framed_lz4(from, to).or_else(|| lz4(from, to)),
            Self::Brotli => |from, to| {
                ensure(from.first() != Some(&LARGE_WINDOW)).ok()?;
                let done = brotli_decode(from, to);
                matches!(done.result, BrotliResult::ResultSuccess).then_some(done.decoded_size)
            },
            Self::Gzip => |from, to| {
                let mut decoder = flate2::bufread::MultiGzDecoder::new(from);
                decoder.read_exact(to).ok()?;
                // Reading on checks the sum.
                Some(to.len() + decoder.read(&mut [0]).ok()?)
            },
        };

        let mut bytes = zeros(size)?;
        let (head, rest) = bytes.split_at_mut(stored);
        head.copy_from_slice(&page[..stored]);
        ensure(rest.is_empty() || unpack(&page[stored..], rest) == Some(rest.len()))?;
        Ok(bytes.into())
    }
}

fn lz4(from: &[u8], to: &mut [u8]) -> Option<usize> {
    lz4_flex::block::decompress_into(from, to).ok()
}

/// Each block follows its unpacked and its packed length.
fn framed_lz4(mut from: &[u8], to: &mut [u8]) -> Option<usize> {
    let mut filled = 0;
    while !from.is_empty() {
        let length = u32::from_be_bytes(*from.split_off(..8)?.last_chunk()?);
        filled += lz4(from.split_off(..length as usize)?, &mut to[filled..])?;
    }
    (filled == to.len()).then_some(filled)
}

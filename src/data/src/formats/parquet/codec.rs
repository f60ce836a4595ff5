//! Unpacks a page, never beyond the size that its header gives.

use std::io::{self, Read};

use bytes::Bytes;

use super::source::{ensure, invalid, zeros};

#[derive(Clone, Copy, Debug)]
pub(super) enum Codec {
    Stored,
    Snappy,
    Gzip,
    Zstd,
    Lz4,
}

impl Codec {
    pub(super) fn new(number: usize) -> io::Result<Self> {
        let name = match number {
            0 => return Ok(Self::Stored),
            1 => return Ok(Self::Snappy),
            2 => return Ok(Self::Gzip),
            6 => return Ok(Self::Zstd),
            7 => return Ok(Self::Lz4),
            3 => "LZO",
            4 => "Brotli",
            5 => "Hadoop's LZ4",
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
            Self::Lz4 => |from, to| lz4_flex::block::decompress_into(from, to).ok(),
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

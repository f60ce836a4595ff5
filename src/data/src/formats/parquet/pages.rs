//! The pages of a column chunk. The library trusts their sizes and counts, so they are checked here.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use bytes::Bytes;
use parquet::basic::{Encoding, Type};
use parquet::column::page::{Page, PageMetadata, PageReader};
use parquet::data_type::ByteArray;
use parquet::errors::ParquetError;

use super::{
    footer::{Chunk, Leaf},
    source::{Codec, Pass, at_most, damaged, ensure, invalid},
    thrift::{Fields, signed, take, unsigned},
};
use crate::limits::memory;

/// Bytes of a page. pyarrow may put a thousand photos into one.
const MAX_PAGE: usize = 1 << 30;

/// Values of a page, and of all pages that one batch of lists reaches into.
const MAX_VALUES: usize = 1 << 25;

/// Bytes in which a page's header is sought. Its statistics may hold long values.
const HEADER_SIZES: [usize; 4] = [256, 16 << 10, 512 << 10, 16 << 20];

/// What an item of a list counts as, when unpacked.
const ITEM_BYTES: usize = 8;

const SMALLER: &str = "write it with smaller row groups";

const DATA: usize = 0;
const DICTIONARY: usize = 2;
const DATA_V2: usize = 3;

pub(super) struct Pages {
    pub(super) pass: Arc<Pass>,
    pub(super) leaf: Leaf,
    /// What is left to read.
    pub(super) chunk: Chunk,
    /// The list items in the pages of this batch. The reader of batches resets it.
    pub(super) items: Arc<AtomicUsize>,
}

impl Pages {
    fn read(&mut self) -> io::Result<Option<Page>> {
        while self.chunk.values > 0 {
            let header = self.header()?;
            let header = Fields::read(&mut &header[..])?;
            let size = header.size(2)?;
            let packed = header.size(3)?;
            at_most(size.max(packed), MAX_PAGE, "bytes in one page", SMALLER)?;
            self.pass.spend(size.max(packed))?;
            let bytes = self.pass.source.read(self.chunk.start, packed)?;
            self.chunk.start += packed as u64;
            ensure(header.number(4).is_none_or(|sum| sum as u32 == crc32fast::hash(&bytes)))?;
            let page = match header.size(1)? {
                DICTIONARY => return self.dictionary(&header.child(7), bytes, size).map(Some),
                DATA => self.version_1(&header.child(5), bytes, size)?,
                DATA_V2 => self.version_2(&header.child(8), bytes, size)?,
                _ => return Err(damaged()),
            };
            // The library would take an empty page for the end.
            if page.num_values() > 0 {
                return Ok(Some(page));
            }
        }
        Ok(None)
    }

    fn header(&mut self) -> io::Result<Bytes> {
        let left = self.pass.source.length().saturating_sub(self.chunk.start);
        for size in HEADER_SIZES {
            let size = left.min(size as u64) as usize;
            self.pass.spend(size)?;
            let bytes = self.pass.source.read(self.chunk.start, size)?;
            let mut rest = &bytes[..];
            if Fields::read(&mut rest).is_ok() {
                self.chunk.start += (size - rest.len()) as u64;
                return Ok(bytes);
            }
        }
        Err(damaged())
    }

    fn dictionary(&self, about: &Fields, bytes: Bytes, size: usize) -> io::Result<Page> {
        let buf = self.chunk.codec.unpack(bytes, 0, size)?;
        let count = about.size(1)?;
        ensure(count <= self.plain_values(&buf))?;
        at_most(count, MAX_VALUES, "values in one dictionary", SMALLER)?;
        self.reserve(count * size_of::<ByteArray>())?;
        let num_values = count as u32;
        Ok(Page::DictionaryPage { buf, num_values, encoding: Encoding::PLAIN, is_sorted: false })
    }

    /// Turns a page of version 1 into one of version 2, which can tell the library how many values it holds.
    fn version_1(&mut self, about: &Fields, bytes: Bytes, size: usize) -> io::Result<Page> {
        let bytes = self.chunk.codec.unpack(bytes, 0, size)?;
        let mut rest = &bytes[..];
        let mut levels = |highest: i16, id| match highest {
            0 => Ok(&[][..]),
            _ if encoding(about.size(id)?)? == Encoding::RLE => {
                prefixed(&mut rest).ok_or_else(damaged)
            }
            _ => Err(damaged()),
        };
        let repetition = levels(self.leaf.descriptor.max_rep_level(), 4)?;
        let definition = levels(self.leaf.descriptor.max_def_level(), 3)?;
        let joined = if repetition.is_empty() {
            bytes.slice(bytes.len() - rest.len() - definition.len()..)
        } else {
            memory::require(bytes.len() as u64)?;
            [repetition, definition, rest].concat().into()
        };
        let levels = [repetition.len(), definition.len()];
        self.data(joined, about.size(1)?, encoding(about.size(2)?)?, levels)
    }

    fn version_2(&mut self, about: &Fields, bytes: Bytes, size: usize) -> io::Result<Page> {
        let levels = [about.size(6)?, about.size(5)?];
        let codec = if about.number(7) == Some(0) { Codec::Stored } else { self.chunk.codec };
        let bytes = codec.unpack(bytes, levels[0].saturating_add(levels[1]), size)?;
        self.data(bytes, about.size(1)?, encoding(about.size(4)?)?, levels)
    }

    /// `levels` are the bytes of repetition and definition levels, with which `buf` begins.
    fn data(
        &mut self,
        mut buf: Bytes,
        count: usize,
        mut encoding: Encoding,
        levels: [usize; 2],
    ) -> io::Result<Page> {
        self.chunk.values = self.chunk.values.checked_sub(count).ok_or_else(damaged)?;
        at_most(count, MAX_VALUES, "values in one page", SMALLER)?;
        if self.leaf.is_list() {
            let items = self.items.fetch_add(count, Ordering::Relaxed) + count;
            at_most(items, MAX_VALUES, "list items in a few rows", "leave that column out")?;
            self.pass.spend(count * ITEM_BYTES)?;
            memory::require((items * size_of::<ByteArray>()) as u64)?;
        }

        let start = levels[0] + levels[1];
        let present = self.most_values(&buf[start..], count, encoding)?.min(count);
        if present == 0 {
            // Not every decoder copes with having no values.
            encoding = Encoding::PLAIN;
            buf.truncate(start);
        }

        Ok(Page::DataPageV2 {
            buf,
            num_values: count as u32,
            encoding,
            num_nulls: (count - present) as u32,
            num_rows: 0,
            def_levels_byte_len: levels[1] as u32,
            rep_levels_byte_len: levels[0] as u32,
            is_compressed: false,
            statistics: None,
        })
    }

    /// How many values can be decoded without reading past the end.
    fn most_values(&self, mut bytes: &[u8], count: usize, encoding: Encoding) -> io::Result<usize> {
        if bytes.is_empty() || matches!(encoding, Encoding::PLAIN | Encoding::BYTE_STREAM_SPLIT) {
            return Ok(self.plain_values(bytes));
        }
        if encoding == Encoding::DELTA_BINARY_PACKED {
            return Ok(Deltas::read(&mut bytes, count)?.count);
        }
        if !matches!(encoding, Encoding::DELTA_BYTE_ARRAY | Encoding::DELTA_LENGTH_BYTE_ARRAY) {
            return Ok(count);
        }

        let lengths = Deltas::read(&mut bytes, count)?;
        self.reserve(lengths.count * ITEM_BYTES)?;
        self.reserve(lengths.sum(&mut bytes)?)?;
        if encoding == Encoding::DELTA_BYTE_ARRAY {
            let suffixes = Deltas::read(&mut bytes, count)?;
            ensure(suffixes.count == lengths.count && suffixes.sum(&mut bytes)? <= bytes.len())?;
        }
        Ok(lengths.count)
    }

    fn plain_values(&self, mut bytes: &[u8]) -> usize {
        if self.leaf.descriptor.physical_type() == Type::BYTE_ARRAY {
            return std::iter::from_fn(|| prefixed(&mut bytes)).count();
        }
        // Booleans take a bit each.
        bytes.len().checked_div(self.leaf.width).unwrap_or(bytes.len().saturating_mul(8))
    }

    /// For what the library will allocate.
    fn reserve(&self, bytes: usize) -> io::Result<()> {
        self.pass.spend(bytes)?;
        memory::require(bytes as u64)
    }
}

fn encoding(number: usize) -> io::Result<Encoding> {
    Ok(match number {
        0 => Encoding::PLAIN,
        2 | 8 => Encoding::RLE_DICTIONARY,
        3 => Encoding::RLE,
        5 => Encoding::DELTA_BINARY_PACKED,
        6 => Encoding::DELTA_LENGTH_BYTE_ARRAY,
        7 => Encoding::DELTA_BYTE_ARRAY,
        9 => Encoding::BYTE_STREAM_SPLIT,
        _ => {
            return Err(invalid(
                "it has an unknown encoding; write it again with pyarrow's defaults",
            ));
        }
    })
}

/// Takes bytes that follow their length.
fn prefixed<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (length, rest) = input.split_first_chunk()?;
    *input = rest;
    input.split_off(..u32::from_le_bytes(*length) as usize)
}

/// The header of numbers that are stored as their differences.
struct Deltas {
    miniblocks: usize,
    per_miniblock: usize,
    count: usize,
    first: i64,
}

impl Deltas {
    fn read(input: &mut &[u8], most: usize) -> io::Result<Self> {
        let block = unsigned(input)? as usize;
        let miniblocks = unsigned(input)? as usize;
        let count = unsigned(input)? as usize;
        ensure(block <= MAX_VALUES && (1..=block).contains(&miniblocks) && count <= most)?;
        Ok(Self { miniblocks, per_miniblock: block / miniblocks, count, first: signed(input)? })
    }

    /// Adds up lengths. Those of shared prefixes can stand for far more than the page holds.
    fn sum(&self, input: &mut &[u8]) -> io::Result<usize> {
        let mut length = self.first as u32;
        let mut sum = if self.count == 0 { 0 } else { length as usize };
        let mut left = self.count.saturating_sub(1);
        while left > 0 {
            let least = signed(input)? as u32;
            let widths = take(input, self.miniblocks)?;
            for &width in widths.iter().take(left.div_ceil(self.per_miniblock)) {
                ensure(u32::from(width) <= u32::BITS)?;
                let width = usize::from(width);
                let bits = take(input, (width * self.per_miniblock).div_ceil(8))?;
                let bit = |at: usize| u32::from(bits[at / 8] >> (at % 8) & 1);
                for index in 0..self.per_miniblock.min(left) {
                    let delta = (0..width).map(|place| bit(index * width + place) << place).sum();
                    length = length.wrapping_add(least).wrapping_add(delta);
                    sum = sum.saturating_add(length as usize);
                }
                left = left.saturating_sub(self.per_miniblock);
            }
        }
        Ok(sum)
    }
}

impl Iterator for Pages {
    type Item = Result<Page, ParquetError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.get_next_page().transpose()
    }
}

impl PageReader for Pages {
    fn get_next_page(&mut self) -> Result<Option<Page>, ParquetError> {
        self.read().map_err(|error| ParquetError::External(Box::new(error)))
    }

    /// Only asked to learn whether a list may go on in the next page.
    fn peek_next_page(&mut self) -> Result<Option<PageMetadata>, ParquetError> {
        let unknown = PageMetadata { num_rows: None, num_levels: None, is_dict: false };
        Ok((self.chunk.values > 0).then_some(unknown))
    }

    fn skip_next_page(&mut self) -> Result<(), ParquetError> {
        self.get_next_page().map(drop)
    }
}

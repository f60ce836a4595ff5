//! The IDX format of MNIST: a header with the dimensions, then plain bytes.

use std::io::{BufRead, Read};

use super::{
    gunzip::MaybeGzip,
    input::{Mismatch, read_exactly},
};
use crate::limits::{self, MAX_SAMPLES};

#[derive(Debug)]
pub(crate) struct Layout {
    /// The name of the content in messages.
    noun: &'static str,
    /// The lengths of one item along each of its axes; empty for single numbers.
    item: &'static [u32],
    /// The bytes of a number: 1, or 4 for big-endian integers.
    width: usize,
}

impl Layout {
    fn item_bytes(&self) -> usize {
        self.item.iter().product::<u32>() as usize * self.width
    }

    fn header_bytes(&self) -> usize {
        8 + 4 * self.item.len()
    }

    /// Where an item begins in the unpacked file.
    pub(crate) fn offset_of(&self, item: usize) -> u64 {
        (self.header_bytes() + item * self.item_bytes()) as u64
    }

    /// The first number of each item.
    pub(crate) fn first_numbers(&self, body: &[u8]) -> Vec<usize> {
        let items = body.chunks_exact(self.item_bytes());
        items.map(|item| big_endian(&item[..self.width]) as usize).collect()
    }
}

pub(crate) const IMAGES: Layout = Layout { noun: "pixels", item: &[28, 28], width: 1 };

pub(crate) const LABELS: Layout = Layout { noun: "labels", item: &[], width: 1 };

/// QMNIST's labels: the class, then the writer and other facts.
pub(crate) const EXTENDED_LABELS: Layout = Layout { noun: "labels", item: &[8], width: 4 };

/// A file's content, checked against its layout.
#[derive(Debug)]
pub(crate) struct Idx {
    /// The content: a whole number of items, at least one.
    pub(crate) body: Vec<u8>,
    pub(crate) has_trailing_bytes: bool,
}

/// Checks the header of a file as [`read`] does, without reading its content.
pub(crate) fn check(input: impl BufRead, length: u64, layout: &Layout) -> Result<(), Mismatch> {
    open(input, length, layout).map(drop)
}

/// An input whose header has been read and checked.
struct Opened<R> {
    input: MaybeGzip<R>,
    /// The offset and the length of the content.
    start: u64,
    total: u64,
}

fn open<R: BufRead>(input: R, length: u64, layout: &Layout) -> Result<Opened<R>, Mismatch> {
    let mut input = MaybeGzip::new(input)
        .map_err(|error| Mismatch::at(0, "a readable file", format!("\"{error}\"")))?;
    let header = read_exactly(&mut input, 0, layout.header_bytes() as u64, "IDX header")?;
    let total = check_header(&header, layout)?;
    if input.is_packed() && total > limits::max_unpacked(length) {
        return Err(Mismatch::beyond(limits::unpacks_too_far(length)));
    }
    Ok(Opened { input, start: header.len() as u64, total })
}

/// Reads a file, gzipped or not. Its `length` limits how much it may unpack to.
pub(crate) fn read(input: impl BufRead, length: u64, layout: &Layout) -> Result<Idx, Mismatch> {
    let Opened { mut input, start, total } = open(input, length, layout)?;
    let body = read_exactly(&mut input, start, total, layout.noun)?;
    let found = match input.read(&mut [0]) {
        Ok(0) => return Ok(Idx { body, has_trailing_bytes: input.has_trailing_bytes() }),
        Ok(_) => "more bytes".to_owned(),
        Err(error) => format!("\"{error}\""),
    };
    Err(Mismatch::at(start + total, "the end of the file", found))
}

/// Checks magic bytes and lengths; gives the number of content bytes.
fn check_header(header: &[u8], layout: &Layout) -> Result<u64, Mismatch> {
    let magic = [0, 0, if layout.width == 1 { 0x08 } else { 0x0c }, 1 + layout.item.len() as u8];
    if header[..4] != magic {
        let expected = format!("the magic bytes {} of {}", hex(&magic), layout.noun);
        return Err(Mismatch::at(0, expected, hex(&header[..4])));
    }

    for (axis, &length) in layout.item.iter().enumerate() {
        let at = 8 + 4 * axis;
        if number(header, at) != length {
            let expected = format!("a side of {length} {}", layout.noun);
            return Err(Mismatch::at(at as u64, expected, number(header, at).to_string()));
        }
    }

    let size = layout.item_bytes();
    let count = number(header, 4);
    if count == 0 {
        return Err(Mismatch::at(4, format!("a count from 1 to {MAX_SAMPLES}"), count));
    }
    limits::check_split(count as usize, size, "samples", "use a part of the set")
        .map_err(Mismatch::beyond)?;
    Ok(u64::from(count) * size as u64)
}

fn number(header: &[u8], at: usize) -> u32 {
    big_endian(&header[at..at + 4])
}

fn big_endian(bytes: &[u8]) -> u32 {
    bytes.iter().fold(0_u32, |sum, &byte| sum << 8 | u32::from(byte))
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::fixtures::gzip;

    fn images(count: u32, body: usize) -> Vec<u8> {
        let mut bytes = vec![0, 0, 8, 3];
        for number in [count, 28, 28] {
            bytes.extend(number.to_be_bytes());
        }
        bytes.extend((0..body).map(|i| (i % 251) as u8));
        bytes
    }

    fn labels(values: &[u8]) -> Vec<u8> {
        let mut bytes = vec![0, 0, 8, 1];
        bytes.extend((values.len() as u32).to_be_bytes());
        bytes.extend(values);
        bytes
    }

    /// Reads without the limit that follows from a file's length.
    fn read(bytes: &[u8], layout: &Layout) -> Result<Idx, Mismatch> {
        super::read(bytes, u64::MAX, layout)
    }

    fn mismatch(bytes: &[u8], layout: &Layout) -> (u64, String, String) {
        let Mismatch { at, expected, found, .. } = read(bytes, layout).unwrap_err();
        (at, expected, found)
    }

    fn says(at: u64, expected: &str, found: &str) -> (u64, String, String) {
        (at, expected.to_owned(), found.to_owned())
    }

    #[test]
    fn plain_and_packed_content_read_the_same() {
        let plain = images(3, 3 * 784);
        for bytes in [plain.clone(), gzip(&plain)] {
            let idx = read(bytes.as_slice(), &IMAGES).unwrap();
            assert_eq!(idx.body, plain[16..]);
        }
        let idx = read(labels(&[0, 9, 4]).as_slice(), &LABELS).unwrap();
        assert_eq!(idx.body, [0, 9, 4]);
    }

    #[test]
    fn truncated_files_report_the_missing_bytes() {
        let cut = images(60_000, 1000);
        assert_eq!(mismatch(&cut, &IMAGES), says(16, "47040000 bytes of pixels", "1000"));
        assert_eq!(mismatch(&gzip(&cut), &IMAGES), says(16, "47040000 bytes of pixels", "1000"));
        assert_eq!(mismatch(&cut[..7], &IMAGES), says(0, "16 bytes of IDX header", "7"));
        assert_eq!(mismatch(&[], &LABELS), says(0, "8 bytes of IDX header", "0"));
    }

    #[test]
    fn a_cut_or_damaged_gzip_stream_is_refused_wherever_it_is_cut() {
        let packed = gzip(&images(2, 2 * 784));
        for length in 2..packed.len() {
            read(&packed[..length], &IMAGES).unwrap_err();
        }
        let mut damaged = packed.clone();
        let checksum = packed.len() - 8;
        damaged[checksum] ^= 1;
        let (at, expected, found) = mismatch(&damaged, &IMAGES);
        assert_eq!((at, expected.as_str()), (16 + 2 * 784, "the end of the file"));
        assert!(found.contains("checksum"), "{found}");
    }

    #[test]
    fn wrong_headers_are_refused_at_their_byte() {
        let one = images(1, 784);
        assert_eq!(
            mismatch(&one, &LABELS),
            says(0, "the magic bytes 00 00 08 01 of labels", "00 00 08 03")
        );
        let mut wide = one.clone();
        wide[15] = 32;
        assert_eq!(mismatch(&wide, &IMAGES), says(12, "a side of 28 pixels", "32"));
        assert_eq!(mismatch(&images(0, 0), &IMAGES), says(4, "a count from 1 to 1000000", "0"));
    }

    #[test]
    fn a_huge_declared_count_is_refused_before_any_content_is_read() {
        for huge in [images(u32::MAX, 10), gzip(&images(1_000_001, 10))] {
            let limit = read(&huge, &IMAGES).unwrap_err().limit.unwrap().to_string();
            assert!(limit.contains("samples in a split, where the limit is 1,000,000"), "{limit}");
        }
        // As many as EMNIST ByClass has.
        let largest = images(697_932, 10);
        assert_eq!(mismatch(&largest, &IMAGES), says(16, "547178688 bytes of pixels", "10"));
    }

    #[test]
    fn a_small_file_may_declare_no_more_than_fits_its_length() {
        let packed = gzip(&images(90_000, 10));
        let mismatch = super::read(packed.as_slice(), packed.len() as u64, &IMAGES).unwrap_err();
        assert!(mismatch.limit.unwrap().to_string().contains("256 times its packed size"));
    }

    #[test]
    fn bytes_after_the_content_are_refused() {
        let long = images(1, 785);
        assert_eq!(mismatch(&long, &IMAGES), says(800, "the end of the file", "more bytes"));
        assert_eq!(mismatch(&gzip(&long), &IMAGES).0, 800);
    }

    #[test]
    fn a_packed_file_may_have_several_members_and_padding() {
        let plain = images(2, 2 * 784);
        let members = [gzip(&plain[..100]), gzip(&plain[100..]), vec![0; 9]].concat();
        let idx = read(members.as_slice(), &IMAGES).unwrap();
        assert!(!idx.has_trailing_bytes);
        assert_eq!(idx.body, plain[16..]);
        let garbage = [&members[..], b"garbage"].concat();
        assert!(read(garbage.as_slice(), &IMAGES).unwrap().has_trailing_bytes);
        let more = [gzip(&plain), gzip(b"more")].concat();
        assert_eq!(
            mismatch(&more, &IMAGES),
            says(16 + 2 * 784, "the end of the file", "more bytes")
        );
    }

    #[test]
    fn no_damage_makes_the_reader_panic() {
        let mut random = crate::digits::Stream::new(4, 0, 0);
        let images = images(2, 2 * 784);
        let labels = labels(&[3, 1, 4, 1, 5]);
        let two = [gzip(&images[..50]), gzip(&images[50..])].concat();
        for (whole, layout) in [(&images, &IMAGES), (&two, &IMAGES), (&labels, &LABELS)] {
            for _ in 0..3000 {
                let mut bytes = whole.clone();
                for _ in 0..=random.below(3) {
                    let most = bytes.len().min([12, 4000][random.below(2)]);
                    bytes[random.below(most)] = random.below(256) as u8;
                }
                bytes.truncate(bytes.len() - random.below(2) * random.below(8));
                if let Ok(Idx { body, .. }) = read(bytes.as_slice(), layout) {
                    let item = layout.item.iter().product::<u32>() as usize;
                    assert_eq!(body.len() % item, 0);
                }
            }
        }
    }

    #[test]
    fn a_gzip_bomb_is_read_only_to_the_declared_length() {
        let flood = gzip(&images(1, 50_000_000));
        assert!(flood.len() < 1_000_000);
        assert_eq!(mismatch(&flood, &IMAGES), says(800, "the end of the file", "more bytes"));
    }
}

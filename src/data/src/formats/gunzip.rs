//! Reads gzip as `gunzip` does: members are concatenated, and padding and other trailing bytes are ignored.

use std::io::{self, BufRead, Read};

use flate2::bufread::GzDecoder;

const MAGIC: [u8; 2] = [0x1f, 0x8b];

pub(super) const TRAILING_BYTES: &str =
    "bytes after the end of the gzip stream were ignored, as gunzip does";

/// An input that is unpacked if it starts like gzip.
#[derive(Debug)]
pub(crate) struct MaybeGzip<R> {
    plain: Option<R>,
    /// The current member; `None` after the last.
    member: Option<GzDecoder<R>>,
    has_trailing_bytes: bool,
}

impl<R: BufRead> MaybeGzip<R> {
    pub(crate) fn new(mut input: R) -> io::Result<Self> {
        let (plain, member) = if input.fill_buf()?.starts_with(&MAGIC) {
            (None, Some(GzDecoder::new(input)))
        } else {
            (Some(input), None)
        };
        Ok(Self { plain, member, has_trailing_bytes: false })
    }

    pub(super) fn is_packed(&self) -> bool {
        self.plain.is_none()
    }

    /// Whether anything but padding followed the last member. Known only at the end.
    pub(super) fn has_trailing_bytes(&self) -> bool {
        self.has_trailing_bytes
    }

    /// Whether another member follows.
    fn follows(&mut self, input: &mut R) -> io::Result<bool> {
        let mut padded = false;
        loop {
            let bytes = input.fill_buf()?;
            let Some(index) = bytes.iter().position(|&byte| byte != 0) else {
                let count = bytes.len();
                if count == 0 {
                    return Ok(false);
                }
                padded = true;
                input.consume(count);
                continue;
            };
            // If only one byte is buffered, the decoder checks the second.
            let rest = &bytes[index..];
            let member = rest.starts_with(&MAGIC) || rest == &MAGIC[..1];
            self.has_trailing_bytes = padded || index > 0 || !member;
            return Ok(!self.has_trailing_bytes);
        }
    }
}

impl<R: BufRead> Read for MaybeGzip<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while let Some(decoder) = &mut self.member {
            let got = decoder.read(buffer)?;
            if got > 0 || buffer.is_empty() {
                return Ok(got);
            }
            if let Some(mut input) = self.member.take().map(GzDecoder::into_inner)
                && self.follows(&mut input)?
            {
                self.member = Some(GzDecoder::new(input));
            }
        }
        self.plain.as_mut().map_or(Ok(0), |input| input.read(buffer))
    }
}

#[cfg(test)]
mod tests {
    use std::io::BufReader;

    use super::*;
    use crate::fixtures::gzip;

    /// The bytes read through a buffer of this size, and whether there was garbage.
    fn gunzip(bytes: &[u8], buffer: usize) -> io::Result<(Vec<u8>, bool)> {
        let mut reader = MaybeGzip::new(BufReader::with_capacity(buffer, bytes))?;
        let mut all = Vec::new();
        reader.read_to_end(&mut all)?;
        Ok((all, reader.has_trailing_bytes()))
    }

    #[test]
    fn members_are_joined_and_padding_is_ignored() {
        let two = [gzip(b"one "), gzip(b""), gzip(b"two")].concat();
        for padding in [0, 1, 5, 70_000] {
            let padded = [&two[..], &vec![0; padding]].concat();
            for buffer in [2, 3, 7, 8192] {
                assert_eq!(gunzip(&padded, buffer).unwrap(), (b"one two".to_vec(), false));
            }
        }
    }

    #[test]
    fn trailing_bytes_are_ignored_and_reported() {
        let one = gzip(b"one");
        for rest in [&b"xx"[..], b"\0\0x", b"\x1fx", &[&[0][..], &one].concat()] {
            let long = [&one[..], rest].concat();
            assert_eq!(gunzip(&long, 8192).unwrap(), (b"one".to_vec(), true), "{rest:?}");
        }
    }

    #[test]
    fn a_member_that_is_cut_or_damaged_is_an_error() {
        let two = [gzip(b"one"), gzip(b"two")].concat();
        for length in gzip(b"one").len() + 1..two.len() {
            gunzip(&two[..length], 8192).unwrap_err();
        }
        for index in [2, two.len() - 8, two.len() - 1] {
            let mut damaged = two.clone();
            damaged[index] ^= 1;
            gunzip(&damaged, 8192).unwrap_err();
        }
    }
}

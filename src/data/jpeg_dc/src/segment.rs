//! The marker segments of a JPEG file.

use memchr::memchr;

/// A segment of a JPEG.
#[derive(Debug)]
pub struct Segment<'a> {
    /// The byte after 0xff.
    pub marker: u8,
    /// The bytes after the length field.
    pub content: &'a [u8],
    /// The offset of its end.
    pub next: usize,
}

/// The next segment at or after `at`, skipping scan data; `None` if the file is truncated.
pub fn segment(bytes: &[u8], mut at: usize) -> Option<Segment<'_>> {
    loop {
        at += memchr(0xff, bytes.get(at..)?)?;
        at += bytes[at..].iter().position(|&byte| byte != 0xff)? + 1;
        match bytes[at - 1] {
            // A stuffed byte, or a marker without a segment.
            0x00 | 0x01 | 0xd0..=0xd8 => {}
            marker @ 0xd9 => return Some(Segment { marker, content: &[], next: at }),
            marker => {
                let length =
                    usize::from(u16::from_be_bytes(*bytes.get(at..)?.first_chunk()?)).max(2);
                let content = bytes.get(at + 2..at + length)?;
                return Some(Segment { marker, content, next: at + length });
            }
        }
    }
}

//! The ending that a file's name needs to count as an image.

use super::{
    container::{JPEG, PNG},
    other_formats, tiff_page,
};
use crate::{contents::names::is_image, file_type};

/// `None` if the name has an image's ending already, or the bytes are no image.
pub fn missing_ending(name: &[u8], bytes: &[u8]) -> Option<&'static str> {
    if is_image(name) {
        None
    } else if bytes.starts_with(PNG) {
        Some("png")
    } else if bytes.starts_with(JPEG) {
        Some("jpg")
    } else if tiff_page::is_tiff(bytes) {
        Some("tif")
    } else if file_type::is_heic(bytes) {
        Some("heic")
    } else {
        other_formats::format(bytes)?.extensions_str().last().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_format_gets_an_ending_that_is_read() {
        let starts: [&[u8]; 7] = [PNG, JPEG, b"II*\0", b"RIFF0000WEBP", b"GIF89a", b"BM", b"P5"];
        let endings = starts.map(|bytes| missing_ending(b"3 scan.v2", bytes).unwrap());
        assert_eq!(endings, ["png", "jpg", "tif", "webp", "gif", "bmp", "pnm"]);
        assert!(endings.iter().all(|ending| is_image(format!("3.{ending}").as_bytes())));
        assert_eq!([missing_ending(b"3.JPG", PNG), missing_ending(b"3", b"text")], [None, None]);
    }
}

//! Which files are images, by their extensions.

/// Extensions that are read; version 0.1.0 read the first [`LEGACY_IMAGES`].
const IMAGES: [&str; 15] = [
    "png", "jpg", "jpeg", "jpe", "jfif", "webp", "gif", "bmp", "tif", "tiff", "pbm", "pgm", "ppm",
    "pnm", "mpo",
];

const LEGACY_IMAGES: usize = 8;

const UNSUPPORTED_IMAGES: [&str; 23] = [
    "apng", "arw", "avif", "cr2", "cr3", "dcm", "dng", "exr", "hdr", "heic", "heif", "hif", "ico",
    "j2k", "jp2", "jxl", "nef", "orf", "psd", "raf", "rw2", "svg", "tga",
];

pub(crate) fn is_image(name: &[u8]) -> bool {
    ending(name, &IMAGES).is_some()
}

/// Whether version 0.1.0 read it.
pub(crate) fn is_legacy_image(name: &[u8]) -> bool {
    ending(name, &IMAGES[..LEGACY_IMAGES]).is_some()
}

/// The ending of an image that is not read; `None` for other files.
pub(crate) fn unsupported_image(name: &[u8]) -> Option<&'static str> {
    ending(name, &UNSUPPORTED_IMAGES)
}

/// A name without the ending of an image, whether that is read or not.
pub(crate) fn without_ending(name: &str) -> &str {
    let has_ending = is_image(name.as_bytes()) || unsupported_image(name.as_bytes()).is_some();
    name.rsplit_once('.').filter(|_| has_ending).map_or(name, |(stem, _)| stem)
}

pub(crate) fn ending(name: &[u8], endings: &[&'static str]) -> Option<&'static str> {
    let lower = name.to_ascii_lowercase();
    let dot = lower.iter().rposition(|&byte| byte == b'.')?;
    endings.iter().copied().find(|known| lower[dot + 1..] == *known.as_bytes())
}

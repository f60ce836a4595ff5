//! Which files are images or texts, by their extensions.

/// Extensions that are read, beginning with the [`BASIC_IMAGES`].
const IMAGES: [&str; 15] = [
    "png", "jpg", "jpeg", "jpe", "jfif", "webp", "gif", "bmp", "tif", "tiff", "pbm", "pgm", "ppm",
    "pnm", "mpo",
];

const BASIC_IMAGES: usize = 8;

/// Read only by builds with the feature.
const HEIC: [&str; 3] = ["heic", "heif", "hif"];

const UNSUPPORTED_IMAGES: [&str; 20] = [
    "apng", "arw", "avif", "cr2", "cr3", "dcm", "dng", "exr", "hdr", "ico", "j2k", "jp2", "jxl",
    "nef", "orf", "psd", "raf", "rw2", "svg", "tga",
];

const TEXTS: [&str; 10] =
    ["txt", "text", "md", "markdown", "rst", "eml", "html", "htm", "tex", "log"];

/// What follows the last dot of a name is no ending if it is longer.
const MAX_ENDING: usize = 8;

/// Whether it is an image in any format. Unread formats count, so that a folder of them gets the advice for photos.
pub(crate) fn is_photo(name: &[u8]) -> bool {
    is_image(name) || unsupported_image(name).is_some()
}

/// Collections of mails and news have no endings, or numbers and hashes in their place.
pub(crate) fn may_be_text(name: &[u8]) -> bool {
    let last = memchr::memrchr(b'.', name).map_or(&[][..], |dot| &name[dot + 1..]);
    ending(name, &TEXTS).is_some()
        || last.iter().all(u8::is_ascii_digit)
        || (last.len() > MAX_ENDING && last.iter().any(|byte| !byte.is_ascii_alphabetic()))
}

pub(crate) fn has_sample_ending(name: &[u8]) -> bool {
    is_image(name) || ending(name, &TEXTS).is_some()
}

pub(crate) fn is_image(name: &[u8]) -> bool {
    ending(name, &IMAGES).is_some() || (cfg!(feature = "heic") && is_heic(name))
}

pub(crate) fn is_heic(name: &[u8]) -> bool {
    ending(name, &HEIC).is_some()
}

/// Whether it is PNG, JPEG, WebP, GIF or BMP, which every version reads.
pub(crate) fn is_basic_image(name: &[u8]) -> bool {
    ending(name, &IMAGES[..BASIC_IMAGES]).is_some()
}

/// The ending of an image that is not read, or not always; `None` for other files.
pub(crate) fn unsupported_image(name: &[u8]) -> Option<&'static str> {
    ending(name, &UNSUPPORTED_IMAGES).or_else(|| ending(name, &HEIC))
}

/// A name without the ending of a text or an image, whether that is read or not.
pub(crate) fn without_ending(name: &str) -> &str {
    let has_ending = has_sample_ending(name.as_bytes()) || is_photo(name.as_bytes());
    match name.rsplit_once('.') {
        Some((stem, _)) if has_ending => stem,
        _ => name,
    }
}

pub(crate) fn ending(name: &[u8], endings: &[&'static str]) -> Option<&'static str> {
    let lower = name.to_ascii_lowercase();
    let dot = lower.iter().rposition(|&byte| byte == b'.')?;
    endings.iter().copied().find(|known| lower[dot + 1..] == *known.as_bytes())
}

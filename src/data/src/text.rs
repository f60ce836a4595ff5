//! Formats numbers and names for display.
//!
//! Rule: untrusted text passes through [`shown`], which escapes everything that could control a terminal.

use std::{
    borrow::Cow,
    collections::HashMap,
    path::{Path, PathBuf},
};

use unicode_normalization::UnicodeNormalization as _;

/// A name in NFC; macOS stores names decomposed.
pub fn composed(name: &str) -> String {
    name.nfc().collect()
}

/// A name for comparison: NFKC, in lower case.
pub fn folded(name: &str) -> String {
    if name.is_ascii() {
        return name.to_ascii_lowercase();
    }
    name.nfkc().flat_map(char::to_lowercase).collect()
}

/// The words of a name, in lower case: `train` and `labels` of `trainLabels_2`.
pub(crate) fn words(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut is_after_small = false;
    for letter in name.chars() {
        if is_after_small && letter.is_uppercase() {
            spaced.push(' ');
        }
        spaced.push(if letter.is_alphabetic() { letter } else { ' ' });
        is_after_small = letter.is_lowercase();
    }
    spaced.split_whitespace().map(folded).collect()
}

/// Scripts without spaces: Thai, Lao, Burmese, Khmer, Japanese and Chinese.
pub(crate) fn is_unspaced(letter: char) -> bool {
    matches!(letter, '\u{e00}'..='\u{109f}' | '\u{1780}'..='\u{17ff}' | '\u{3040}'..='\u{9fff}')
}

/// Whether a list of words, separated by spaces, has this one.
pub(crate) fn has_word(list: &str, word: &str) -> bool {
    list.split(' ').any(|listed| listed == word)
}

/// The index of a name. Without an exact match, case and Unicode form are ignored.
pub fn position(names: &[String], name: &str) -> Option<usize> {
    let exact = names.iter().position(|known| known == name);
    exact.or_else(|| names.iter().position(|known| folded(known) == folded(name)))
}

/// [`position`] for many look-ups.
#[derive(Debug)]
pub struct NameIndex {
    exact: HashMap<String, usize>,
    folded: HashMap<String, usize>,
}

impl NameIndex {
    /// Of equal names, the first counts.
    pub fn new(names: &[String]) -> Self {
        let by = |key: fn(&str) -> String| {
            names.iter().enumerate().rev().map(|(at, name)| (key(name), at)).collect()
        };
        Self { exact: by(str::to_owned), folded: by(folded) }
    }

    /// As [`position`].
    pub fn position(&self, name: &str) -> Option<usize> {
        self.exact.get(name).or_else(|| self.folded.get(&folded(name))).copied()
    }
}

/// A text with each `%2F` and the like replaced by what it stands for.
pub fn percent_decoded(text: &str) -> Cow<'_, str> {
    percent_encoding::percent_decode_str(text).decode_utf8_lossy()
}

/// A shard's label: its layer, and its index if layers are sharded.
pub fn shard_label(layer: usize, index: usize, is_sharded: bool) -> String {
    if is_sharded { format!("{layer}.{index}") } else { layer.to_string() }
}

/// A number with thousands separators.
pub fn thousands(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// A size on the network or on a disk.
pub fn megabytes(bytes: u64) -> String {
    format!("{:.1} MB", bytes as f64 / 1e6)
}

/// A length of time.
pub fn duration(seconds: f64) -> String {
    let minutes = (seconds / 60.0).round() as u64;
    match (seconds, minutes) {
        (..120.0, _) => format!("{} s", (seconds.ceil() as u64).max(1)),
        (_, ..120) => format!("{minutes} min"),
        (_, ..2880) if minutes.is_multiple_of(60) => format!("{} h", minutes / 60),
        (_, ..2880) => format!("{} h {} min", minutes / 60, minutes % 60),
        _ => format!("{} days", thousands((minutes / 720).div_ceil(2))),
    }
}

/// Escapes the characters that act on a terminal.
pub fn shown(text: &str) -> Cow<'_, str> {
    if text.chars().any(acts) { Cow::Owned(escaped(text)) } else { Cow::Borrowed(text) }
}

/// As [`shown`], for a path.
pub fn shown_path(path: &Path) -> String {
    shown_bytes(path.as_os_str().as_encoded_bytes())
}

/// As [`shown`], for a name that need not be UTF-8.
pub fn shown_bytes(name: &[u8]) -> String {
    let mut text = String::with_capacity(name.len());
    for chunk in name.utf8_chunks() {
        text.push_str(&shown(chunk.valid()));
        for byte in chunk.invalid() {
            text.push_str(&format!("\\x{byte:02x}"));
        }
    }
    text
}

#[cfg(unix)]
pub(crate) fn path_from_bytes(name: &[u8]) -> PathBuf {
    <std::ffi::OsStr as std::os::unix::ffi::OsStrExt>::from_bytes(name).into()
}

#[cfg(not(unix))]
pub(crate) fn path_from_bytes(name: &[u8]) -> PathBuf {
    String::from_utf8_lossy(name).into_owned().into()
}

fn escaped(text: &str) -> String {
    let mut safe = String::with_capacity(text.len() + 8);
    for letter in text.chars() {
        if acts(letter) {
            safe.extend(letter.escape_default());
        } else {
            safe.push(letter);
        }
    }
    safe
}

/// Whether a character acts on a terminal or on the text around it: controls, line separators, changes of
/// the direction of writing, tags, and characters without width.
pub fn acts(letter: char) -> bool {
    letter.is_control()
        || matches!(
            letter,
            '\u{61c}'
                | '\u{200b}'
                | '\u{200e}'
                | '\u{200f}'
                | '\u{2028}'..='\u{202e}'
                | '\u{2060}'..='\u{206f}'
                | '\u{feff}'
                | '\u{fff9}'..='\u{fffb}'
                | '\u{e0000}'..='\u{e007f}'
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thousands_are_set_apart() {
        let said = [0, 999, 1_000, 59_999, 4_294_967_295].map(thousands);
        assert_eq!(said, ["0", "999", "1,000", "59,999", "4,294,967,295"]);
    }

    #[test]
    fn times_are_written_as_people_do() {
        for (seconds, said) in [
            (0.0, "1 s"),
            (6.2, "7 s"),
            (119.0, "119 s"),
            (120.0, "2 min"),
            (45.4 * 60.0, "45 min"),
            (7199.0, "2 h"),
            (7800.0, "2 h 10 min"),
            (47.0 * 3600.0, "47 h"),
            (2.9 * 86_400.0, "3 days"),
            (1e9, "11,574 days"),
        ] {
            assert_eq!(duration(seconds), said);
        }
    }

    #[test]
    fn only_control_characters_are_escaped() {
        for (name, says) in [
            ("\x1b[31mred\x07", r"\u{1b}[31mred\u{7}"),
            ("two\nlines\r\t", r"two\nlines\r\t"),
            ("\u{202e}gnp.exe", r"\u{202e}gnp.exe"),
            ("a\u{9b}2J\u{7f}", r"a\u{9b}2J\u{7f}"),
            ("\u{feff}cat\u{2066}\u{200b}", r"\u{feff}cat\u{2066}\u{200b}"),
        ] {
            assert_eq!(shown(name), says);
            assert_eq!(shown(&shown(name)), says, "once is enough");
        }
        for name in ["Käfer 猫 👩\u{200d}🔬", r"C:\data\a'b", "-rf *"] {
            assert!(matches!(shown(name), Cow::Borrowed(_)), "{name}");
        }
    }

    #[test]
    fn invalid_utf8_is_shown_as_bytes() {
        assert_eq!(shown_bytes(b"caf\xe9/\xff\n\xc3\xa9"), "caf\\xe9/\\xff\\n\u{e9}");
    }
}

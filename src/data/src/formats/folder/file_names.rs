//! Which files are read, ignored or left out, judged by their names.
//!
//! Rule: only hidden and system files are dropped silently. Every other unused file is counted, with the reason.

use std::collections::BTreeMap;

use crate::{
    contents::image_names::{ending, unsupported_image},
    file_type::HEIC,
    summary::{counted, listed},
    text::{shown_bytes, thousands},
};

/// Reasons that a message lists.
const MAX_KINDS: usize = 5;

const LIST_WORDS: &str = "label train test val metadata annotation";

/// Folders and files that systems and storage devices make: never part of a set.
const SYSTEM: [&str; 16] = [
    "icon\r",
    "ehthumbs.db",
    "@__thumb",
    "@eadir",
    "@recycle",
    "@sharebin",
    "@tmp",
    "#recycle",
    "#snapshot",
    "$recycle.bin",
    "system volume information",
    "lost+found",
    "__macosx",
    "__pycache__",
    "thumbs.db",
    "desktop.ini",
];

/// Whether this is a hidden or a system file.
pub(super) fn is_ignored(name: &[u8]) -> bool {
    let lower = name.to_ascii_lowercase();
    name.starts_with(b".")
        || lower.ends_with(b"zone.identifier")
        || SYSTEM.iter().any(|system| system.as_bytes() == lower)
}

/// Whether a file may be a list of labels. A competition's form for the answers only looks like one.
pub(super) fn is_list(name: &[u8]) -> bool {
    let lower = String::from_utf8_lossy(name).to_lowercase();
    // Sets for detection have a text for each image, so only some names count.
    let is_named = LIST_WORDS.split(' ').any(|word| lower.contains(word))
        && lower.bytes().filter(u8::is_ascii_digit).count() < 2
        // Label Studio's exports.
        || lower.starts_with("project-");
    !["submi", "predict"].iter().any(|word| lower.contains(word))
        && (ending(name, &["csv", "tsv", "tab", "jsonl", "ndjson", "xlsx"]).is_some()
            || is_named && ending(name, &["txt", "json"]).is_some())
}

/// Files that are left out, counted by the reason.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct LeftOut {
    reasons: BTreeMap<String, usize>,
}

impl LeftOut {
    pub(super) fn count(&mut self, reason: &str) {
        // Reasons never contain file names, so the map stays small.
        *self.reasons.entry(reason.to_owned()).or_default() += 1;
    }

    pub(super) fn count_by_ending(&mut self, name: &[u8]) {
        match unsupported_image(name) {
            Some(known) => self.count(&format!(".{known}")),
            None if name.ends_with(b".features") => self.count("with only the features of a photo"),
            None => self.count("not images"),
        }
    }

    pub(super) fn total(&self) -> usize {
        self.reasons.values().sum()
    }

    /// The number of images in formats that are not read.
    pub(super) fn images(&self) -> usize {
        self.reasons
            .iter()
            .filter(|(reason, _)| reason.starts_with('.'))
            .map(|(_, count)| count)
            .sum()
    }

    /// What to do about such images, if there are any.
    pub(super) fn advice(&self) -> Option<&'static str> {
        let has_heic = [".heic", ".heif", ".hif", ".avif"]
            .iter()
            .any(|ending| self.reasons.contains_key(*ending));
        (self.images() > 0).then_some(if has_heic {
            HEIC.way
        } else {
            "convert such images to JPEG or PNG"
        })
    }

    /// As in "14 files left out: 9 .webp, 5 not images"; `None` if there are none.
    pub(super) fn in_words(&self) -> Option<String> {
        let total = self.total();
        let mut reasons: Vec<_> = self.reasons.iter().collect();
        // The most frequent first; equal ones by name.
        reasons.sort_by_key(|&(reason, count)| (std::cmp::Reverse(count), reason));
        let named = reasons.iter().take(MAX_KINDS);
        let mut parts: Vec<_> = named
            .map(|&(reason, count)| format!("{} {reason}", thousands(*count as u64)))
            .collect();
        let others: usize = reasons.iter().skip(MAX_KINDS).map(|&(_, count)| count).sum();
        if others > 0 {
            parts.push(format!("{} others", thousands(others as u64)));
        }
        (total > 0).then(|| format!("{} left out: {}", counted(total, "file"), parts.join(", ")))
    }
}

/// The content of a folder: its folders by name, its files by number.
pub(super) fn contents(folders: &[&[u8]], files: usize) -> String {
    let names = folders.iter().map(|name| format!("{}/", shown_bytes(name)));
    match (folders.is_empty(), files) {
        (true, 0) => "it is empty".to_owned(),
        (true, files) => format!("there is no folder, but {}", counted(files, "file")),
        (false, 0) => format!("there is {}", listed(names)),
        (false, files) => format!("there is {} and {}", listed(names), counted(files, "file")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unused_files_are_counted_by_reason() {
        let mut left = LeftOut::default();
        assert_eq!(left.in_words(), None);
        for name in ["a.heic", "b.HEIC", "notes.txt", "x.psd", "heic", "c.heic"] {
            left.count_by_ending(name.as_bytes());
        }
        let text = "6 files left out: 3 .heic, 2 not images, 1 .psd";
        assert_eq!(left.in_words().as_deref(), Some(text));
    }

    #[test]
    fn system_files_are_ignored() {
        for name in [".git", "._a.png", "@eaDir", "Thumbs.db", "$RECYCLE.BIN", "__MACOSX"] {
            assert!(is_ignored(name.as_bytes()), "{name}");
        }
        for name in ["cat", "-rf", "@home", "lost", "a.png", "\u{e9}"] {
            assert!(!is_ignored(name.as_bytes()), "{name}");
        }
    }
}

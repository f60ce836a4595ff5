//! Which files are read, ignored or left out, judged by their names.
//!
//! Rule: only hidden and system files are dropped silently. Every other unused file is counted, with the reason.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    contents::names::{Medium, ending, unsupported_image},
    file_type::HEIC,
    summary::{counted, listed},
    text::{shown_bytes, thousands},
};

/// Reasons that a message lists.
const MAX_KINDS: usize = 5;

const NOT_IMAGES: &str = "not images";

const LIST_WORDS: &str = "label train test val metadata annotation";

/// Whether a file may be a list of labels. A competition's form for the answers only looks like one.
pub(super) fn is_list(name: &[u8]) -> bool {
    let lower = String::from_utf8_lossy(name).to_lowercase();
    // Sets for detection have a text for each image, so only some names count.
    let is_named = (LIST_WORDS.split(' ').any(|word| lower.contains(word))
        && lower.bytes().filter(u8::is_ascii_digit).count() < 2)
        // Label Studio's exports.
        || lower.starts_with("project-");
    !["submi", "predict"].iter().any(|word| lower.contains(word))
        && (ending(name, &["csv", "tsv", "tab", "jsonl", "ndjson", "xlsx"]).is_some()
            || (is_named && ending(name, &["txt", "json", "parquet"]).is_some()))
}

/// Files that are left out, counted by the reason.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct UnusedFiles {
    reasons: BTreeMap<String, usize>,
    /// The names of the folders that are not used, by the reason.
    folders: BTreeMap<&'static str, BTreeSet<Vec<u8>>>,
}

impl UnusedFiles {
    pub(crate) fn count(&mut self, reason: &str) {
        // Reasons never contain file names, so the map stays small.
        *self.reasons.entry(reason.to_owned()).or_default() += 1;
    }

    pub(super) fn count_by_ending(&mut self, name: &[u8], medium: Medium) {
        match unsupported_image(name) {
            _ if medium.has_texts() => self.count(if Medium::AllTexts.takes(name) {
                "notes or lists"
            } else {
                "not texts"
            }),
            Some(known) => self.count(&format!(".{known}")),
            None if name.ends_with(b".features") => self.count("with only the features of a photo"),
            None => self.count(NOT_IMAGES),
        }
    }

    /// For files that are no images, but hold some.
    pub(super) fn forget_containers(&mut self, count: usize) {
        self.reasons
            .entry(NOT_IMAGES.to_owned())
            .and_modify(|all| *all = all.saturating_sub(count));
        self.reasons.retain(|_, count| *count > 0);
    }

    pub(super) fn name_folder(&mut self, reason: &'static str, name: &[u8]) {
        self.folders.entry(reason).or_default().insert(name.to_vec());
    }

    pub(super) fn folders(&self) -> impl Iterator<Item = &Vec<u8>> {
        self.folders.values().flatten()
    }

    /// For folders in which a file is used after all.
    pub(super) fn forget_folders_of(&mut self, file: &[u8]) {
        for names in self.folders.values_mut() {
            names.retain(|name| file.split(|byte| *byte == b'/').all(|part| part != name));
        }
    }

    /// Makes the count add up to so many unused files. Those without a reason so far lie where nobody has looked.
    pub(super) fn settle(&mut self, unused: usize) {
        for _ in self.total()..unused {
            self.count("in other folders");
        }
    }

    /// On the files and the folders.
    pub(crate) fn remark(&self) -> Option<String> {
        let folders =
            self.folders.iter().filter(|(_, names)| !names.is_empty()).map(|(reason, names)| {
                format!(
                    "{reason}: {}",
                    listed(names.iter().map(|name| format!("{}/", shown_bytes(name))))
                )
            });
        let parts = Vec::from_iter(
            self.in_words().into_iter().chain(self.advice().map(str::to_owned)).chain(folders),
        );
        (!parts.is_empty()).then(|| parts.join("; "))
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
        let has_heic =
            [".heic", ".heif", ".hif"].iter().any(|ending| self.reasons.contains_key(*ending));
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
    use crate::contents::names::is_ignored;

    #[test]
    fn unused_files_are_counted_by_reason() {
        let mut left = UnusedFiles::default();
        assert_eq!(left.in_words(), None);
        for name in ["a.heic", "b.HEIC", "notes.txt", "x.psd", "heic", "c.heic"] {
            left.count_by_ending(name.as_bytes(), Medium::Images);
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

//! File names for any text, and the folders that stand for the names of classes.
//!
//! Rule: every name that is made here is valid on Linux, macOS and Windows.

use crate::text::{acts, composed, folded};

/// Leaves room for suffixes within the 255 bytes of a file name.
const MAX_BYTES: usize = 150;
/// Device names of Windows, besides the numbered ports.
const DEVICES: [&str; 6] = ["con", "prn", "aux", "nul", "conin$", "conout$"];
/// Names that the readers of data sets skip, besides those that begin with a dot.
const SYSTEM: &str = "@__thumb,@eadir,@recycle,@sharebin,@tmp,ehthumbs.db,#recycle,#snapshot,$recycle.bin,system volume information,lost+found,__macosx,__pycache__,thumbs.db,desktop.ini";
const DOWNLOAD_MARK: &str = "zone.identifier";

fn is_forbidden(letter: char) -> bool {
    acts(letter) || r#"/\:*?"<>|"#.contains(letter)
}

/// Windows ignores the extension and the spaces before it, and reads superscripts as digits.
fn is_device(name: &str) -> bool {
    let stem = folded(name.split('.').next().unwrap_or_default().trim_end());
    let port = stem.strip_prefix("com").or_else(|| stem.strip_prefix("lpt"));
    DEVICES.contains(&stem.as_str())
        || port.is_some_and(|number| matches!(number.as_bytes(), [b'0'..=b'9']))
}

/// Whether the readers of data sets skip a file or folder of this name.
pub(crate) fn is_hidden(name: &str) -> bool {
    name.starts_with('.') || SYSTEM.split(',').any(|hidden| hidden.eq_ignore_ascii_case(name))
}

/// The byte that `%XX` at the start of `text` stands for.
fn escape_at(text: &[u8]) -> Option<u8> {
    let [b'%', high, low, ..] = *text else { return None };
    u8::try_from(char::from(high).to_digit(16)? * 16 + char::from(low).to_digit(16)?).ok()
}

/// The folder for a class. What a folder's name cannot have is percent-encoded; a very long name is cut.
pub(crate) fn class_folder(name: &str) -> String {
    let name = composed(name);
    let is_start_odd = is_hidden(&name) || is_device(&name) || name.starts_with(' ');
    let is_end_odd = name.ends_with(['.', ' ']) || name.to_lowercase().ends_with(DOWNLOAD_MARK);
    let mut folder = String::new();
    for (at, letter) in name.char_indices() {
        let bytes = &name.as_bytes()[at..at + letter.len_utf8()];
        let is_odd = (at == 0 && is_start_odd) || (at + bytes.len() == name.len() && is_end_odd);
        if is_odd || is_forbidden(letter) || escape_at(&name.as_bytes()[at..]).is_some() {
            folder.extend(bytes.iter().map(|byte| format!("%{byte:02X}")));
        } else {
            folder.push(letter);
        }
    }
    if folder.len() <= MAX_BYTES {
        return folder;
    }
    let letters = folder.char_indices().take_while(|(at, _)| *at < MAX_BYTES - 12);
    let start: String = letters.map(|(_, letter)| letter).collect();
    format!("{start}~{}", &blake3::hash(name.as_bytes()).to_hex()[..8])
}

/// The class that an added folder stands for: the reverse of [`class_folder`], or else its own name.
pub(crate) fn class_of_folder(folder: &str) -> String {
    let mut rest = folder.as_bytes();
    let mut bytes = Vec::new();
    while let Some(first) = rest.first() {
        let escape = escape_at(rest);
        bytes.push(escape.unwrap_or(*first));
        rest = &rest[if escape.is_some() { 3 } else { 1 }..];
    }
    let name = String::from_utf8(bytes).ok().filter(|name| class_folder(name) == folder);
    name.unwrap_or_else(|| composed(folder))
}

/// One component of a path, with `_` for forbidden characters. A long name keeps its end, which has the extension.
pub(crate) fn file_name(text: &str) -> String {
    let name = composed(text).replace(is_forbidden, "_");
    let start = name.char_indices().map(|(at, _)| at).find(|at| name.len() - at <= MAX_BYTES);
    let name = name[start.unwrap_or(0)..].trim_start().trim_end_matches(['.', ' ']);
    if is_device(name) { format!("_{name}") } else { name.to_owned() }
}

//! Writes to standard output.
//!
//! Rule: text from a file or a peer reaches a terminal only through [`escaped`]. A failed write makes the command fail when it
//! ends, but a closed pipe is not an error.

use std::{
    borrow::Cow,
    env,
    io::{self, IsTerminal as _, Write},
    sync::OnceLock,
};

use console::Term;

use crate::text::acts;

const MIN_ROWS: u16 = 4;
const MIN_COLUMNS: u16 = 20;

/// The first write that has failed without ending the command, in words.
static FAILED_WRITE: OnceLock<String> = OnceLock::new();

/// Remembers that the output of this `name` is incomplete. A reader that has seen enough, as `head`, is no failure.
pub(crate) fn note_failed_write(name: &str, error: &io::Error) {
    if error.kind() != io::ErrorKind::BrokenPipe {
        FAILED_WRITE.get_or_init(|| {
            format!(
                "{name}: {error}; it is incomplete, so free some space or write to another place"
            )
        });
    }
}

/// What went wrong, if some of the command's output is lost.
pub(crate) fn failed_write() -> Option<&'static str> {
    FAILED_WRITE.get().map(String::as_str)
}

/// Whether standard output is a terminal that can show the board, outside of CI.
pub(crate) fn is_terminal() -> bool {
    is_capable(&Term::stdout())
}

pub(super) fn is_capable(stream: &Term) -> bool {
    let has_escapes = match env::var("TERM").unwrap_or_default().as_str() {
        "dumb" => false,
        // On Windows this call also turns escape sequences on.
        _ if cfg!(windows) => stream.features().colors_supported(),
        name => !name.is_empty(),
    };
    stream.is_term()
        && has_escapes
        && !is_in_notebook()
        && stream
            .size_checked()
            .is_some_and(|(rows, columns)| rows >= MIN_ROWS && columns >= MIN_COLUMNS)
        && matches!(env::var("CI").unwrap_or_default().as_str(), "" | "0" | "false")
}

/// A notebook runs `!ffp2p` in a terminal that can neither move its cursor nor answer a question.
fn is_in_notebook() -> bool {
    // IPython's kernel sets these, whichever program has started it.
    let has = |name, value| env::var_os(name).is_some_and(|own| own == value);
    has("TERM", "xterm-color") && has("GIT_PAGER", "cat") && has("CLICOLOR", "1")
}

/// Whether a person can type an answer.
pub(crate) fn can_ask() -> bool {
    io::stdin().is_terminal() && !is_in_notebook()
}

/// Standard output for a file's content, which is escaped only for a terminal.
pub(crate) struct StandardOutput;

impl Write for StandardOutput {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut out = io::stdout().lock();
        if out.is_terminal() {
            out.write_all(escaped(&String::from_utf8_lossy(bytes)).as_bytes())?;
        } else {
            out.write_all(bytes)?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stdout().flush()
    }
}

/// Prints a line on standard output.
pub(crate) fn line(text: &str) {
    print(&(escaped(text) + "\n"));
}

/// Prints text that is already escaped.
pub(super) fn print(text: &str) {
    if text.is_empty() {
        return;
    }
    let mut out = io::stdout().lock();
    if let Err(error) = out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        note_failed_write("standard output", &error);
    }
}

fn needs_escape(letter: char) -> bool {
    letter != '\n' && acts(letter)
}

/// Escapes control characters other than newlines. It uses JSON's escapes, so JSON keeps its meaning.
pub(super) fn escaped(text: &str) -> Cow<'_, str> {
    if !text.contains(needs_escape) {
        return Cow::Borrowed(text);
    }
    let mut safe = String::with_capacity(text.len() + 16);
    for letter in text.chars() {
        if needs_escape(letter) {
            for unit in letter.encode_utf16(&mut [0; 2]) {
                safe += &format!("\\u{unit:04x}");
            }
        } else {
            safe.push(letter);
        }
    }
    Cow::Owned(safe)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_terminal_gets_no_control_characters() {
        assert_eq!(
            escaped("model written to a/ä 猫.st\nmodel 00"),
            "model written to a/ä 猫.st\nmodel 00"
        );
        let name = "\x1b]0;x\x07\r\t\u{7f}\u{9b}2J\u{202e}gpj.exe\u{e0041}";
        let expected =
            "\\u001b]0;x\\u0007\\u000d\\u0009\\u007f\\u009b2J\\u202egpj.exe\\udb40\\udc41";
        assert_eq!(escaped(name), expected);
        let json = serde_json::to_string(name).unwrap();
        assert!(json.contains('\u{9b}') && !escaped(&json).contains('\u{9b}'));
        assert_eq!(serde_json::from_str::<String>(&escaped(&json)).unwrap(), name);
    }
}

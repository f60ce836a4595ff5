//! A room's code, and the key that follows from it.
//!
//! A recorded handshake allows offline guessing. So a generated code has 60 bits, and the derivation is memory-hard
//! (Argon2id, RFC 9106).

use std::fmt;

use argon2::{Algorithm, Argon2, Params, Version};
use ffp2p_proto::Hash;

use super::RoomError;

/// Minimum length in characters.
const MIN_CODE: usize = 8;

/// Maximum length in bytes.
pub(crate) const MAX_CODE: usize = 1024;

const WRONG_LENGTH: RoomError = RoomError::Length { least: MIN_CODE, most: MAX_CODE };

/// Crockford's base 32, which lacks the letters that look like digits.
const ALPHABET: &[u8; 32] = b"0123456789abcdefghjkmnpqrstvwxyz";

/// A generated code has three groups of four symbols.
const GROUP: usize = 4;
const SYMBOLS: usize = 3 * GROUP;

/// Begins the code of an invitation, which no machine remembers.
const GUEST: &str = "guest-";

/// Memory cost in KiB; with [`PASSES`], OWASP's 2023 minimum.
const MEMORY: u32 = 19 * 1024;

const PASSES: u32 = 2;

/// Fixed, because all nodes must derive the same key without communicating.
const SALT: &[u8] = b"ffp2p secret 1";

/// A generated code, or a secret that a user has chosen. It is never logged.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Code {
    text: String,
    key: Hash,
}

impl Code {
    /// Derives the key, which deliberately takes about 20 ms.
    pub(crate) fn new(typed: &str) -> Result<Self, RoomError> {
        if typed.chars().count() < MIN_CODE || typed.len() > MAX_CODE || typed.contains('\n') {
            return Err(WRONG_LENGTH);
        }

        let text =
            as_generated(typed).or_else(|| as_guest(typed)).unwrap_or_else(|| typed.to_owned());
        let params = Params::new(MEMORY, PASSES, 1, None).map_err(|_| WRONG_LENGTH)?;
        let mut key = [0; 32];
        Argon2::new(Algorithm::Argon2id, Version::V0x13, params)
            .hash_password_into(text.as_bytes(), SALT, &mut key)
            .map_err(|_| WRONG_LENGTH)?;
        Ok(Self { text, key: Hash(key) })
    }

    pub(super) fn generate() -> Result<Self, RoomError> {
        let symbols = random::<SYMBOLS>()?.map(|byte| ALPHABET[usize::from(byte) % ALPHABET.len()]);
        Self::new(&grouped(&symbols))
    }

    pub(super) fn generate_for_guests() -> Result<String, RoomError> {
        Ok(format!("{GUEST}{}", Self::generate()?.text))
    }

    pub(super) fn is_for_guests(&self) -> bool {
        as_guest(&self.text).is_some()
    }

    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    pub(super) fn key(&self) -> Hash {
        self.key
    }
}

impl fmt::Debug for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Code")
    }
}

fn random<const N: usize>() -> Result<[u8; N], RoomError> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(|error| RoomError::NoEntropy(error.to_string()))?;
    Ok(bytes)
}

fn grouped(symbols: &[u8]) -> String {
    Vec::from_iter(symbols.chunks(GROUP).map(String::from_utf8_lossy)).join("-")
}

/// A generated code as it was shown, however it was copied: in capitals, with spaces, or with O for 0.
pub(super) fn as_generated(typed: &str) -> Option<String> {
    let groups = Vec::from_iter(typed.trim().split(['-', ' ']));
    let is_grouped = groups.iter().all(|group| group.len() == GROUP);
    if groups.len() > 1 && !is_grouped {
        return None;
    }

    let mut symbols = groups.concat().to_ascii_lowercase();
    // Without the groups, such letters rather belong to a chosen secret.
    if is_grouped {
        symbols = symbols.replace('o', "0").replace(['i', 'l'], "1");
    }
    let is_code = symbols.len() == SYMBOLS && symbols.bytes().all(|byte| ALPHABET.contains(&byte));
    is_code.then(|| grouped(symbols.as_bytes()))
}

fn as_guest(typed: &str) -> Option<String> {
    let code = as_generated(typed.trim().to_ascii_lowercase().strip_prefix(GUEST)?)?;
    Some(format!("{GUEST}{code}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Versions with different parameters could not name each other.
    #[test]
    fn the_key_of_a_secret_is_pinned() {
        let code = Code::new("correct horse").unwrap();
        let pinned = "d6ff589a1adae7ad4757121ec768fd0c4e80b57e60e6a97553f3172498f983ef";
        assert_eq!(code.key().to_string(), pinned);
        assert_ne!(code, Code::new("correct horsf").unwrap());
        assert_eq!(format!("{code:?}"), "Code");
    }

    #[test]
    fn a_secret_of_the_wrong_length_is_rejected() {
        for wrong in ["", "cats", "sevench", "two\nlines", &"x".repeat(MAX_CODE + 1)] {
            assert!(matches!(Code::new(wrong), Err(RoomError::Length { .. })));
        }
    }

    #[test]
    fn a_generated_code_may_be_copied_loosely() {
        let (one, other) = (Code::generate().unwrap(), Code::generate().unwrap());
        assert_ne!(one, other);
        assert_eq!(as_generated(one.text()).as_deref(), Some(one.text()));

        for typed in ["K7M2-9X0D-4H1P", " k7m2 9xOd 4hlp ", "k7m29x0d4h1p"] {
            assert_eq!(as_generated(typed).as_deref(), Some("k7m2-9x0d-4h1p"), "{typed}");
        }
        for chosen in ["correct horse", "CorrectHorse", "k7m2-9x0d", "k7m-29x0d-4h1p", "äöü-äöü"]
        {
            assert_eq!(as_generated(chosen), None, "{chosen}");
        }
    }
}

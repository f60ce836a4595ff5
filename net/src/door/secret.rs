//! The secret of a swarm: from words that people remember to a key.
//!
//! Rule: a stranger who records a handshake can try one word after the other without asking anybody, so
//! each try costs memory and time (Argon2id, RFC 9106).

use std::fmt;

use argon2::{Algorithm, Argon2, Params, Version};

/// Characters of a secret, at least.
const MIN_SECRET: usize = 8;

/// Bytes of a secret, at most.
const MAX_SECRET: usize = 1024;

/// Memory of one derivation, in KiB; with [`PASSES`] the least that OWASP's list of 2023 advises.
const MEMORY: u32 = 19 * 1024;

/// Passes over that memory.
const PASSES: u32 = 2;

/// The same everywhere: all nodes have to come to the same key without having met.
const SALT: &[u8] = b"ffp2p secret 1";

/// The key that a secret gives. It is never shown.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret([u8; 32]);

/// The reason why a text cannot be a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a secret has {MIN_SECRET} to {MAX_SECRET} characters: choose another one")]
pub struct SecretError;

impl Secret {
    /// The key of a secret; takes some 20 ms on purpose.
    ///
    /// # Errors
    /// If it is too short or too long.
    pub fn derive(text: &str) -> Result<Self, SecretError> {
        if text.chars().count() < MIN_SECRET || text.len() > MAX_SECRET {
            return Err(SecretError);
        }
        let params = Params::new(MEMORY, PASSES, 1, None).map_err(|_| SecretError)?;
        let mut key = [0; 32];
        Argon2::new(Algorithm::Argon2id, Version::V0x13, params)
            .hash_password_into(text.as_bytes(), SALT, &mut key)
            .map_err(|_| SecretError)?;
        Ok(Self(key))
    }

    /// The prologue of a handshake between nodes that have this secret.
    pub(crate) fn prologue(&self) -> Vec<u8> {
        self.0.to_vec()
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two versions of the program with other parameters could not meet.
    #[test]
    fn the_key_of_a_secret_is_pinned() {
        let key = Secret::derive("correct horse").unwrap();
        let digits: String = key.0.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(digits, "d6ff589a1adae7ad4757121ec768fd0c4e80b57e60e6a97553f3172498f983ef");
        assert_ne!(key, Secret::derive("correct horsf").unwrap());
        assert_eq!(format!("{key:?}"), "Secret");
    }

    #[test]
    fn what_is_too_short_to_be_secret_is_refused() {
        for wrong in ["", "cats", "sevench", &"x".repeat(MAX_SECRET + 1)] {
            assert_eq!(Secret::derive(wrong), Err(SecretError));
        }
    }
}

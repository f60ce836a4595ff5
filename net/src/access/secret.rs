//! Derives the swarm's key from a passphrase.
//!
//! A recorded handshake allows offline guessing, so the derivation is memory-hard (Argon2id, RFC 9106).

use std::fmt;

use argon2::{Algorithm, Argon2, Params, Version};

/// Minimum length in characters.
pub(crate) const MIN_SECRET: usize = 8;

/// Maximum length in bytes.
const MAX_SECRET: usize = 1024;

/// Memory cost in KiB; with [`PASSES`], OWASP's 2023 minimum.
const MEMORY: u32 = 19 * 1024;

const PASSES: u32 = 2;

/// Fixed, because all nodes must derive the same key without communicating.
const SALT: &[u8] = b"ffp2p secret 1";

/// The key derived from a secret. It is never printed.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret([u8; 32]);

/// The secret is too short or too long.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a secret has {MIN_SECRET} to {MAX_SECRET} characters: choose another one")]
pub struct SecretError;

impl Secret {
    /// Derives the key, which deliberately takes about 20 ms.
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

    /// The Noise prologue.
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

    /// Versions with different parameters could not connect.
    #[test]
    fn the_key_of_a_secret_is_pinned() {
        let key = Secret::derive("correct horse").unwrap();
        let digits: String = key.0.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(digits, "d6ff589a1adae7ad4757121ec768fd0c4e80b57e60e6a97553f3172498f983ef");
        assert_ne!(key, Secret::derive("correct horsf").unwrap());
        assert_eq!(format!("{key:?}"), "Secret");
    }

    #[test]
    fn a_secret_of_the_wrong_length_is_rejected() {
        for wrong in ["", "cats", "sevench", &"x".repeat(MAX_SECRET + 1)] {
            assert_eq!(Secret::derive(wrong), Err(SecretError));
        }
    }
}

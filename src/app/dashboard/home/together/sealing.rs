//! Encrypts what passes between a guest's page and the host. The page's side is `page/guest/sealing.js`.
//!
//! The link carries the host's public X25519 key, and each page makes a key of its own. A hash of their shared secret
//! is the key of ChaCha20-Poly1305. So neither a listener nor another guest, who knows the link, can read along.
//!
//! Rule: this stops listeners only. Whoever can alter traffic can also alter the page, which comes over plain HTTP.

use std::{fmt, io};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, MAX_TAG_LEN, NONCE_LEN, Nonce, UnboundKey};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use x25519_dalek::{X25519_BASEPOINT_BYTES, x25519};

/// The bytes that sealing adds to a message.
pub(super) const OVERHEAD: usize = NONCE_LEN + MAX_TAG_LEN;

const CONTEXT: &[u8] = b"ffp2p guest 1";

/// The private key of an invitation.
#[derive(Clone, Deserialize, Serialize)]
pub(super) struct HostKey([u8; 32]);

impl fmt::Debug for HostKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("HostKey")
    }
}

/// The part of an exchange. It is authenticated, so that no part can stand in for another.
#[derive(Clone, Copy, Debug)]
pub(super) enum Part {
    Query = 0,
    Body = 1,
    Answer = 2,
}

/// The key that the host shares with one page.
pub(super) struct Channel(LessSafeKey);

fn random<const N: usize>() -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(|error| io::Error::other(error.to_string()))?;
    Ok(bytes)
}

impl HostKey {
    pub(super) fn new() -> io::Result<Self> {
        random().map(Self)
    }

    fn public(&self) -> [u8; 32] {
        x25519(self.0, X25519_BASEPOINT_BYTES)
    }

    /// The public key, as the link has it.
    pub(super) fn public_text(&self) -> String {
        URL_SAFE_NO_PAD.encode(self.public())
    }

    /// Reads a page's public key and its sealed query. `None` if they were not made for this key.
    pub(super) fn accept(&self, envelope: &str) -> Option<(Channel, String)> {
        let bytes = URL_SAFE_NO_PAD.decode(envelope).ok()?;
        let (guest, query) = bytes.split_first_chunk::<32>()?;
        let key =
            Sha256::digest([CONTEXT, &x25519(self.0, *guest), guest, &self.public()].concat());
        let channel = Channel(LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, &key).ok()?));
        let query = String::from_utf8(channel.open(Part::Query, query)?).ok()?;
        Some((channel, query))
    }
}

impl Channel {
    pub(super) fn open(&self, part: Part, sealed: &[u8]) -> Option<Vec<u8>> {
        let (nonce, rest) = sealed.split_first_chunk()?;
        let nonce = Nonce::assume_unique_for_key(*nonce);
        let mut bytes = rest.to_vec();
        let length = self.0.open_in_place(nonce, Aad::from([part as u8]), &mut bytes).ok()?.len();
        bytes.truncate(length);
        Some(bytes)
    }

    pub(super) fn seal(&self, part: Part, plain: &[u8]) -> io::Result<Vec<u8>> {
        let nonce = random()?;
        let mut bytes = plain.to_vec();
        let unique = Nonce::assume_unique_for_key(nonce);
        self.0
            .seal_in_place_append_tag(unique, Aad::from([part as u8]), &mut bytes)
            .map_err(|_| io::Error::other("the answer is too long"))?;
        Ok([&nonce[..], &bytes].concat())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What `page/guest/sealing.js` makes of the query `key=ana` for the host key of 32 sevens.
    const ENVELOPE: &str = "W1hP_jrWUpxBSfX3r0DWRZW_bkn7y3MteASXppIOqXf6DmvGsJ0OFvcsLoeibKeSS8OuCklb3PWTHOKvf6-qL0OByA";

    #[test]
    fn only_the_host_reads_what_its_page_has_sealed() {
        let host = HostKey([7; 32]);
        let (channel, query) = host.accept(ENVELOPE).unwrap();
        assert_eq!(query, "key=ana");
        assert!(HostKey([9; 32]).accept(ENVELOPE).is_none());
        assert!((0..ENVELOPE.len()).all(|end| host.accept(&ENVELOPE[..end]).is_none()));

        let mut sealed = channel.seal(Part::Body, b"photo").unwrap();
        assert_eq!(sealed.len(), 5 + OVERHEAD);
        assert_eq!(channel.open(Part::Body, &sealed).unwrap(), b"photo");
        assert!(channel.open(Part::Answer, &sealed).is_none());
        sealed[NONCE_LEN] ^= 1;
        assert!(channel.open(Part::Body, &sealed).is_none());
    }
}

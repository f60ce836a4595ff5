//! Fuzz targets for the wire decoders. Every decoded value must survive a round trip.

use ffp2p_proto::{BlobRef, Hash, transfer::PIECE};
use futures::{executor::block_on, io::Cursor};

use crate::wire::{
    frames::{direct::Frame, read_answer, read_request, write_answer, write_request},
    greeting::Greeting,
    limits::MAX_MESSAGE,
    messages::{
        decode, decode_about, decode_broadcast, decode_peers, decode_presence, encode,
        encode_about, encode_peers, encode_presence,
    },
};
use crate::{PieceIndex, RunRequests};

/// Messages, lists of peers, descriptions, greetings, requests for runs and indexes of pieces.
///
/// # Panics
/// If a decoder panics, or a round trip changes the value.
pub fn messages(bytes: &[u8]) {
    if let Ok(message) = decode(bytes) {
        let written = encode(&message, MAX_MESSAGE).map(|bytes| decode(&bytes));
        assert_eq!(written, Ok(Ok(message)));
    }
    if let Ok(peers) = decode_peers(bytes) {
        let written = encode_peers(&peers).map(|bytes| decode_peers(&bytes));
        assert_eq!(written, Ok(Ok(peers)));
    }
    if let Ok(about) = decode_about(bytes) {
        let written = encode_about(&about).map(|bytes| decode_about(&bytes));
        assert_eq!(written, Ok(Ok(about)));
    }
    if let Ok(presence) = decode_presence(bytes) {
        let written = encode_presence(&presence).map(|bytes| decode_presence(&bytes));
        assert_eq!(written, Ok(Ok(presence)));
    }
    let run = Hash([1; 32]);
    let [requests, again] = [(); 2].map(|()| RunRequests::default());
    requests.merge(run, bytes);
    again.merge(run, &requests.to_bytes(run));
    assert_eq!(again.to_bytes(run), requests.to_bytes(run));
    let file = BlobRef { hash: run, size: bytes.len() as u64 / 32 * PIECE };
    assert!(!PieceIndex::from_bytes(file, bytes).is_some_and(|index| index.verifies(0, bytes)));
    // Only checks for panics.
    let _ = decode_broadcast(bytes);
    if let Some(greeting) = std::str::from_utf8(bytes).ok().and_then(Greeting::parse) {
        assert_eq!(Greeting::parse(&greeting.to_string()), Some(greeting));
    }
}

/// Requests, answers and direct frames.
///
/// # Panics
/// If a decoder panics, or a round trip changes the value.
pub fn frames(bytes: &[u8]) {
    let mut written = Vec::new();
    if let Ok(frame) = block_on(Frame::read(&mut Cursor::new(bytes))) {
        frame.append_to(&mut written);
        assert!(bytes.starts_with(&written));
    }
    written.clear();
    if let Ok(request) = block_on(read_request(&mut Cursor::new(bytes))) {
        let sent = request.clone();
        assert!(block_on(write_request(&mut written, sent)).is_ok());
        let again = block_on(read_request(&mut Cursor::new(&written)));
        assert_eq!(again.ok(), Some(request));
    }
    written.clear();
    if let Ok(answer) = block_on(read_answer(&mut Cursor::new(bytes))) {
        let _ = answer.parts();
        let sent = answer.clone();
        assert!(block_on(write_answer(&mut written, sent)).is_ok());
        let again = block_on(read_answer(&mut Cursor::new(&written)));
        assert_eq!(again.ok(), Some(answer));
    }
}

#[cfg(test)]
#[path = "../../../tests/fuzz/replay.rs"]
mod corpus;

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn replay(name: &str, reader: fn(&[u8])) {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/fuzz/corpus").join(name);
        corpus::replay(&folder, reader);
    }

    #[test]
    fn the_fuzz_corpus_passes() {
        replay("messages", messages);
        replay("frames", frames);
    }
}

//! Converts network events to state machine inputs.
//!
//! Rule: a fetched blob is stored before the state machine learns of it.

use ffp2p_net::{Event, FetchError};
use ffp2p_proto::Input;

use super::blobs::BlobStore;

/// Returns the event as the error if it does not concern the state machine.
#[expect(clippy::wildcard_enum_match_arm, reason = "the caller handles all other events")]
pub(crate) fn input_of(event: Event, store: &BlobStore) -> Result<Input, Box<Event>> {
    Ok(match event {
        Event::Connected(peer) => Input::Connected(peer),
        Event::Disconnected(peer) => Input::Disconnected(peer),
        Event::Received { from, message } => Input::Received { from, message },
        Event::Fetched { blob, bytes } => {
            store.insert(blob.hash, bytes);
            Input::Fetched { hash: blob.hash }
        }
        Event::FetchFailed { hash, from, reason } => {
            Input::FetchFailed { hash, from, lied: reason == FetchError::WrongBytes }
        }
        _ => return Err(Box::new(event)),
    })
}

//! Access control: the proof of the room's code, and machine identities.
//!
//! Rule: a rejected peer learns nothing about a run, not even its name. No protocol starts before
//! both sides have accepted the `handshake`.

pub(crate) mod aborted_handshakes;
pub(crate) mod handshake;
pub(crate) mod machine;
pub(crate) mod refusal;

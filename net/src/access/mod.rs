//! Access control: the swarm's secret, machine identities and the allow list.
//!
//! Rule: a rejected peer learns nothing about a run, not even its name. No protocol starts before
//! both sides have accepted the `handshake`.

pub(crate) mod aborted_handshakes;
pub(crate) mod allow_list;
pub(crate) mod handshake;
pub(crate) mod machine;
pub(crate) mod refusal;
pub(crate) mod secret;

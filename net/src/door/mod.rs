//! Access control: the swarm's secret, machine identities and the allow list.
//!
//! Rule: a rejected peer learns nothing about a run, not even its name. No protocol starts before
//! both sides have accepted the `handshake`.

pub(crate) mod allowed;
mod attempts;
pub(crate) mod dropped;
pub(crate) mod kept_out;
pub(crate) mod machine;
pub(crate) mod refusal;
pub(crate) mod secret;
pub(crate) mod siblings;
pub(crate) mod upgrade;
